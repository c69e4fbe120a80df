package lag

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// marks has the marks of the members for one data centre. A missing one is not known.
type marks map[ring.NodeID]time.Time

func (m marks) raise(id ring.NodeID, to time.Time) {
	if to.After(m[id]) {
		m[id] = to
	}
}

// maxAge bounds the age in a message, so that no sum overflows.
const maxAge = 100 * 365 * 24 * time.Hour

// report is a mark in a message. A message is a list of
//
//	data centre (bytes) ‖ count (uvarint) ‖ for each: member (8) ‖ 1 if it has left, else 0 (1) ‖ age in ms (uvarint)
type report struct {
	dc      string
	member  ring.NodeID
	hasLeft bool
	age     time.Duration
}

func encode(all map[string]marks, hasLeft func(ring.NodeID) bool, now time.Time) (b []byte) {
	for _, dc := range slices.Sorted(maps.Keys(all)) {
		b = append(binary.AppendUvarint(b, uint64(len(dc))), dc...)
		b = binary.AppendUvarint(b, uint64(len(all[dc])))
		for _, id := range slices.Sorted(maps.Keys(all[dc])) {
			left := byte(0)
			if hasLeft(id) {
				left = 1
			}
			b = append(binary.BigEndian.AppendUint64(b, uint64(id)), left)
			b = binary.AppendUvarint(b, uint64(now.Sub(all[dc][id]).Milliseconds()+1))
		}
	}
	return b
}

func decode(b []byte) (all []report, err error) {
	in := codec.NewReader(b)
	for in.More() {
		dc := string(in.Bytes())
		for n := in.Uvarint(); n > 0 && !in.Failed(); n-- {
			id, hasLeft, ms := ring.NodeID(in.Uint64()), in.Byte() != 0, in.Uvarint()
			all = append(all, report{dc, id, hasLeft, time.Duration(min(ms, uint64(maxAge.Milliseconds()))) * time.Millisecond})
		}
	}
	if in.Failed() {
		return nil, call.ErrMalformed
	}
	return all, nil
}

// candidate is a mark that holds once the hints which existed at a time are delivered.
type candidate struct{ mark, at time.Time }

// propose returns the next candidate for a data centre, and the time for candidates.take. A write moves from the outbox
// to hints, and from there to doubts. In this order it is seen in one of them.
func propose(dc string, oldest, delivered func(dc string) time.Time) (candidate, time.Time) {
	next := candidate{mark: oldest(dc)}
	next.at = time.Now()
	return next, delivered(dc)
}

// candidates are in the order of their times.
type candidates []candidate

// maxCandidates bounds them during a long cut. With fewer, a mark only rises later.
const maxCandidates = 128

func (c *candidates) add(next candidate) {
	if len(*c) == maxCandidates {
		for i := range maxCandidates / 2 {
			(*c)[i] = (*c)[2*i]
		}
		*c = (*c)[:maxCandidates/2]
	}
	*c = append(*c, next)
}

// take removes the candidates that hold, and returns the last mark, or the zero time.
func (c *candidates) take(delivered time.Time) (mark time.Time) {
	for ; len(*c) > 0 && !(*c)[0].at.After(delivered); *c = (*c)[1:] {
		mark = (*c)[0].mark
	}
	return mark
}
