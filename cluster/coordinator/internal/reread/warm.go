package reread

import (
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// readAhead is how many keys a reader on a goroutine brings into memory at a time, once it has needed the disk.
const readAhead = 64

// prefetchKeys is how many keys have their memory fetched together. Each would wait for several cache lines in turn.
const prefetchKeys = 16

// prefetchSteps announces the loads for the first of some steps.
func (r *copyReader) prefetchSteps(steps []op.Step) {
	tokens := r.tokens[:0]
	for i := range steps[:min(len(steps), prefetchKeys)] {
		if t := ring.TokenOf(steps[i].DB, steps[i].Key); r.v.Local[r.v.Ring.PartitionOf(t)] >= 0 {
			tokens = append(tokens, uint64(t))
		}
	}
	r.c.node.Options.Replica.Prefetch(tokens)
}

// prefetchEntries announces the next loads for a question.
func (r *copyReader) prefetchEntries(entries codec.Reader) {
	tokens := r.tokens[:0]
	for entries.More() && len(tokens) < prefetchKeys {
		_, k, _ := message.ReadEntry(&entries)
		tokens = append(tokens, uint64(k.Token))
	}
	r.c.node.Options.Replica.Prefetch(tokens)
}

// isWarmingDue reports whether the next keys should be read ahead. The caller asks before each key.
func (r *copyReader) isWarmingDue() bool {
	if r.warmed--; r.warmed > 0 || !r.metDisk {
		return false
	}
	r.warmed = readAhead
	return true
}

// warmSteps reads ahead for some steps.
func (r *copyReader) warmSteps(steps []op.Step) {
	var keys []replica.Wanted
	for _, s := range steps[:min(len(steps), readAhead)] {
		if k := (replica.Key{Token: ring.TokenOf(s.DB, s.Key), DB: s.DB, Name: s.Key}); r.position(k.Token) >= 0 {
			keys = append(keys, replica.Wanted{Key: k, Whole: true})
		}
	}
	r.c.node.Options.Replica.Warm(keys)
}

// warmEntries reads ahead for the rest of a question.
func (r *copyReader) warmEntries(entries codec.Reader) {
	var keys []replica.Wanted
	for entries.More() && len(keys) < readAhead {
		_, k, _ := message.ReadEntry(&entries)
		keys = append(keys, replica.Wanted{Key: k, Whole: true})
	}
	r.c.node.Options.Replica.Warm(keys)
}
