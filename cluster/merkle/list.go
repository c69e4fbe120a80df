package merkle

import (
	"bytes"
	"cmp"
	"context"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// maxTidy bounds the number of flushed records that one walk cleans up.
const maxTidy = 1024

// walk calls fn with the records of a span as readers see them, without dead ones. It starts at the
// key from, if that is not empty. Hidden reports whether records were skipped.
func (k *Keeper) walk(s span, from []byte, below hlc.Timestamp, fn func(t ring.Token, key, value []byte) bool) (hidden bool, err error) {
	lower, upper := s.bounds()
	if bytes.Compare(from, lower) > 0 {
		lower = from
	}
	if bytes.Compare(lower, upper) >= 0 {
		return false, nil
	}
	var untidy [][]byte
	var o vclock.Object
	err = k.o.Store.Scan(lower, upper, func(name, value []byte) bool {
		token, _, _, err := key.ParseUser(name)
		if err != nil {
			return true
		}
		seen, ok := k.o.Store.Seen(name, value)
		if !ok || len(seen) != len(value) || !bytes.Equal(seen, value) {
			hidden = true
			if len(untidy) < maxTidy {
				untidy = append(untidy, bytes.Clone(name))
			}
		}
		if !ok {
			return true
		}
		if dead(&o, seen, below) {
			hidden = true
			return true
		}
		return fn(ring.Token(token), name, seen)
	})
	for _, name := range untidy {
		if err == nil {
			err = k.o.Store.CleanUp(name)
		}
	}
	return hidden, err
}

// walkSums is walk for the sums of the records. It reads only the values that may be flushed or dead.
func (k *Keeper) walkSums(s span, from []byte, below hlc.Timestamp, fn func(t ring.Token, key []byte, sum uint64) bool) (hidden bool, err error) {
	var q replica.HeadScan
	if q.Lower, q.Upper = s.bounds(); bytes.Compare(from, q.Lower) > 0 {
		q.Lower = from
	}
	if bytes.Compare(q.Lower, q.Upper) >= 0 {
		return false, nil
	}
	var unread error
	var walked uint64
	err = k.o.Store.Heads(&q, func(name []byte, h *replica.Head) bool {
		t := h.Key.Token
		walked++
		if h.Oldest > k.o.Store.Horizon(h.Key.DB) && !mayBeDead(h, below) {
			return fn(t, name, h.Sum)
		}
		more, hid := true, false
		hid, unread = k.walk(span{t, t + 1}, name, below, func(_ ring.Token, found, value []byte) bool {
			more = !bytes.Equal(found, name) || fn(t, name, replica.Sum(name, value))
			return false
		})
		hidden = hidden || hid
		return more && unread == nil
	})
	k.Metrics.Walked.Add(walked)
	return hidden, cmp.Or(err, unread)
}

// mayBeDead is false for a head if dead is false for its record.
func mayBeDead(h *replica.Head, below hlc.Timestamp) bool {
	mayHaveExpired := h.Deadline != 0 && (h.Collection || vclock.Expired(h.Deadline, below.Millis()))
	return h.Newest.Time <= below && (h.Deleted || mayHaveExpired)
}

// dead reports whether a record counts as absent at a horizon. o is reusable memory.
func dead(o *vclock.Object, value []byte, below hlc.Timestamp) bool {
	if below == 0 {
		return false
	}
	dot, kind, deadline, err := vclock.PeekNewest(value)
	if err != nil || dot.Time > below || kind != vclock.Tombstone && deadline == 0 {
		return false
	}
	return o.Decode(value) == nil && replica.Dead(o, below)
}

// list returns the records of spans from one key up to, but not including, another; an empty key
// means no bound. If it reaches the limit, next is the key to continue from.
func (k *Keeper) list(ctx context.Context, spans []span, from, upTo []byte, below hlc.Timestamp, limit int) (entries []entry, next []byte, hidden bool, err error) {
	task := k.o.Pacer.Begin(ctx)
	defer task.Rest()
	for _, s := range spans {
		over := false
		hid, err := k.walkSums(s, from, below, func(t ring.Token, name []byte, sum uint64) bool {
			if len(upTo) > 0 && bytes.Compare(name, upTo) >= 0 {
				over = true
				return false
			}
			if len(entries) >= limit {
				next, over = bytes.Clone(name), true
				return false
			}
			entries = append(entries, entry{t, sum})
			task.Step()
			return true
		})
		hidden = hidden || hid
		if err != nil || over {
			return entries, next, hidden, err
		}
	}
	return entries, nil, hidden, nil
}

// sums returns the sums of the equal parts of a span, computed from its records.
func (k *Keeper) sums(s span, parts int, below hlc.Timestamp) ([]uint64, error) {
	pieces := s.split(parts)
	out := make([]uint64, len(pieces))
	i := 0
	_, err := k.walkSums(s, nil, below, func(t ring.Token, _ []byte, sum uint64) bool {
		for t >= pieces[i].hi {
			i++
		}
		out[i] ^= sum
		return true
	})
	return out, err
}

// page collects records up to pageBytes.
type page struct {
	out  []byte
	full bool
}

// add appends a record. It returns false if the page has no room for it.
func (p *page) add(name, value []byte) bool {
	if len(p.out) > 0 && len(p.out)+len(name)+len(value) > pageBytes {
		p.full = true
		return false
	}
	p.out = appendRecord(p.out, name, value)
	return true
}
