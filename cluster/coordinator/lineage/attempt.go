package lineage

import (
	"encoding/binary"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Attempt says whether a write is the first attempt of a client's command, or the second. The zero Attempt is the
// only one.
//
//	first    name
//	second   12 zeros ‖ op.Rerun.After (8) ‖ context
//	context  floor (8) ‖ count ‖ incarnation (8) and time (8) of each entry
type Attempt struct {
	Name  Name
	Rerun *op.Rerun
}

// Append appends the encoded attempt, which is empty for the zero Attempt.
func (a Attempt) Append(dst []byte) []byte {
	if a == (Attempt{}) {
		return dst
	}
	if dst = stamp(a.Name).append(dst); a.Rerun == nil {
		return dst
	}
	return appendContext(binary.BigEndian.AppendUint64(dst, uint64(a.Rerun.After)), &a.Rerun.Seen)
}

// ReadAttempt decodes an attempt.
func ReadAttempt(b []byte) (a Attempt) {
	r := codec.NewReader(b)
	if a.Name = Name(readStamp(&r)); r.More() {
		a.Rerun = &op.Rerun{After: hlc.Timestamp(r.Uint64()), Seen: readContext(&r)}
	}
	return a
}

// MayRunOn reports whether the attempt may take effect on an object.
//
// A first attempt may not once an inquiry has barred it. A second one may not if the object has got an event that
// could be the first: another client may have seen that, and replaced it.
func (a Attempt) MayRunOn(o *vclock.Object) bool {
	if a.Rerun == nil || o.Term != 0 {
		return !a.Name.IsSet() || a.Name.Time > o.Barred
	}
	after, seen := a.Rerun.After, &a.Rerun.Seen
	if o.Context.Floor == after { // a write of the same inquiry has passed this test, and has hidden them all
		return true
	}
	for _, e := range o.Context.Entries {
		if e.Time > after && o.RenewsSeen(e, seen) { // such as one of the same inquiry, which has hidden nothing
			continue
		}
		if e.Time = min(e.Time, after); !seen.Covers(e) {
			return false
		}
	}
	return min(o.Context.Floor, after) <= seen.Floor
}

func appendContext(dst []byte, c *vclock.Context) []byte {
	dst = binary.AppendUvarint(binary.BigEndian.AppendUint64(dst, uint64(c.Floor)), uint64(len(c.Entries)))
	for _, e := range c.Entries {
		dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(e.Node)), uint64(e.Time))
	}
	return dst
}

func readContext(r *codec.Reader) (c vclock.Context) {
	c.Floor = hlc.Timestamp(r.Uint64())
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		c.Add(vclock.Dot{Node: vclock.Incarnation(r.Uint64()), Time: hlc.Timestamp(r.Uint64())})
	}
	return c
}
