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
