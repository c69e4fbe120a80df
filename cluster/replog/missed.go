package replog

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// A replica that was away for longer than the tail has to jump. It then needs the keys of the skipped entries, and no others.
// So from the first entry that leaves the tail while another replica may lack it, each replica remembers the keys of all that
// leave. It forgets them once all others are whole again, at its own jump or restart, and at Limits.Missed.
//
// A key is remembered as its bucket, the high bits of its token. Numbers are uvarints.
//
//	question  askMissed ‖ partition (2, big endian) ‖ after ‖ up to ‖ the first bucket
//	answer    nothing if the keys of those entries are forgotten; else 1 if no further page follows, or 0 ‖ the distance of each bucket from the one before

const (
	bucketWidth = ring.TokenEnd >> 32
	// bucketSize is the memory for a bucket in a bitmap that grows.
	bucketSize = 4
	// pageBuckets bounds an answer.
	pageBuckets = 1 << 14
)

var errForgotten = errors.New("the other replica does not remember the skipped entries")

// trimmed is what has left the tail since the keys are remembered. Log.mu guards it.
type trimmed struct {
	isKept bool
	// serial changes whenever the keys so far are to be forgotten.
	serial uint64
	// The keys are those of the entries behind after. lacked is the last of them that a replica may have lacked.
	after, lacked raft.Index
	// undigested has the entries whose keys are not in missedKeys yet.
	undigested [][]raft.Entry
}

// missedKeys has the keys of trimmed. Its mutex comes before Log.mu, and no turn takes it.
type missedKeys struct {
	mu      sync.Mutex
	serial  uint64
	buckets roaring.Bitmap
	bytes   int64
	// ahead is the last entry of the tail whose keys were added for an answer.
	ahead raft.Index
}

// noteTrimmed takes all entries that leave the tail. The caller holds mu.
func (l *Log) noteTrimmed(entries []raft.Entry) {
	if len(entries) == 0 {
		return
	}
	t, last := &l.trimmed, entries[len(entries)-1].Index
	if l.node.IsLacked(last) {
		l.keepMissed(entries[0].Index-1, last)
	}
	if t.isKept {
		t.undigested = append(t.undigested, entries)
		signal(l.applier.wake)
	}
}

// keepMissed notes that a replica may lack an entry. The keys are remembered from behind after, unless they are already. The caller
// holds mu.
func (l *Log) keepMissed(after, lacked raft.Index) {
	t := &l.trimmed
	if !t.isKept {
		t.isKept, t.after = true, after
		signal(l.wakeMender)
	}
	t.lacked = max(t.lacked, lacked)
}

// digestTrimmed turns the trimmed entries into their keys, and so frees their memory.
func (l *Log) digestTrimmed() {
	l.missed.mu.Lock()
	defer l.missed.mu.Unlock()
	l.digest(0, 0)
}

// digest is digestTrimmed that also adds the entries of the tail up to an index. It reports whether the keys then cover all entries
// from behind after up to there. The caller holds missed.mu.
func (l *Log) digest(after, upTo raft.Index) (covers bool) {
	t, m := &l.trimmed, &l.missed
	l.mu.Lock()
	if base, _ := l.node.Tail(); upTo != 0 {
		l.keepMissed(base, upTo)
	}
	if m.serial != t.serial {
		l.set.missedBytes.Add(-m.bytes)
		m.serial, m.buckets, m.bytes, m.ahead = t.serial, roaring.Bitmap{}, 0, 0
	}
	parts := t.undigested
	if t.undigested, covers = nil, t.after <= after && upTo <= l.node.Commit(); covers && upTo > m.ahead {
		tail, _ := l.node.Since(m.ahead)
		end, _ := slices.BinarySearchFunc(tail, upTo+1, func(e raft.Entry, i raft.Index) int { return int(e.Index) - int(i) })
		parts, m.ahead = append(parts, tail[:end]), upTo
	}
	l.mu.Unlock()
	if added := m.add(parts); added == 0 || l.set.missedBytes.Add(added) <= l.o.Limits.Missed {
		return covers
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetMissed()
	return false
}

// add returns the memory for the new keys of some entries.
func (m *missedKeys) add(parts [][]raft.Entry) (added int64) {
	for _, part := range parts {
		for _, e := range part {
			run, _ := parseEntry(&e, e.Data) // it was checked when it came
			for token := range replica.TokensOf(run.payload) {
				if m.buckets.CheckedAdd(uint32(token / bucketWidth)) {
					added += bucketSize
				}
			}
		}
	}
	m.bytes += added
	return added
}

// forgetMissed has the applier drop the keys. The caller holds mu.
func (l *Log) forgetMissed() {
	l.trimmed = trimmed{serial: l.trimmed.serial + 1}
	signal(l.applier.wake)
}

// reviewMissed forgets the keys if no replica needs them. It reports whether they are still kept.
func (l *Log) reviewMissed(ctx context.Context) (isKept bool) {
	l.mu.Lock()
	was, others := l.trimmed, l.node.Others()
	l.mu.Unlock()
	if isAway := func(id ring.NodeID) bool { return !l.o.Transport.Reaches(id) }; !was.isKept || slices.ContainsFunc(others, isAway) {
		return was.isKept
	}
	copies := l.survey(ctx, 0)
	l.mu.Lock()
	defer l.mu.Unlock()
	needsThem := func(c raft.Copy) bool { return c.Hole != 0 || c.Applied < l.trimmed.lacked }
	if len(copies) == len(others) && !slices.ContainsFunc(copies, needsThem) {
		l.forgetMissed()
	}
	return l.trimmed.isKept
}

// serveMissed answers askMissed.
func (l *Log) serveMissed(in *codec.Reader) (answer []byte, err error) {
	after, upTo, last := raft.Index(in.Uvarint()), raft.Index(readAtMost(in, math.MaxInt64-1)), readUint32(in)
	if in.Failed() || in.More() || upTo == 0 {
		return nil, errMessage
	}
	l.missed.mu.Lock()
	defer l.missed.mu.Unlock()
	if !l.digest(after, upTo) {
		return nil, nil
	}
	buckets := l.missed.buckets.Iterator()
	buckets.AdvanceIfNeeded(last)
	answer = []byte{0}
	for n := 0; n < pageBuckets && buckets.HasNext(); n++ {
		next := buckets.Next()
		answer, last = appendNumbers(answer, uint64(next-last)), next
	}
	answer[0] = bit(!buckets.HasNext(), 1)
	return answer, nil
}

// fetchMissed gives the store the keys that a comparison needs of its one source. It may fail with errForgotten.
func (l *Log) fetchMissed(ctx context.Context, c raft.Comparison) error {
	source := c.Sources[0].ID
	for first, isLast := uint64(0), false; !isLast; {
		answer, err := l.o.Stores.Ask(ctx, source, appendNumbers(l.question(askMissed), uint64(c.After), uint64(c.Hole), first))
		if err != nil {
			return err
		}
		if len(answer) == 0 {
			return errForgotten
		}
		in, tokens := codec.NewReader(answer), []ring.Token(nil)
		for isLast = in.Byte() != 0; in.More(); {
			first += uint64(readUint32(&in))
			tokens = append(tokens, ring.Token(first)*bucketWidth)
		}
		if in.Failed() || first > math.MaxUint32 {
			return errMessage
		}
		if err := l.o.Stores.CompareTokens(ctx, l.o.Partition, source, tokens, bucketWidth); err != nil {
			return err
		}
		first++
	}
	return nil
}
