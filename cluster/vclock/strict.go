package vclock

import (
	"cmp"
	"encoding/binary"
	"math"

	"kvstore/cluster/vclock/hlc"
)

// Term numbers the leaders of a partition; see package term. 0 stands for the default mode.
type Term uint32

// Strict is what an object has beside its siblings once a strict command has written it. Such an
// object is the value of a register: it replaces another one whole, or is replaced whole.
type Strict struct {
	Term Term
	// Inherited says that the deadline was set in an earlier term, and so maybe by another clock.
	Inherited bool
	// Incidental says that the key is strict only because a transaction has written it with a strict one.
	Incidental bool
	// Carried is the time at which a leader wrote the object again without an event, or 0.
	Carried hlc.Timestamp
	// Barred is the time up to which writes were given up by their clients' nodes, and must not run; or 0.
	Barred hlc.Timestamp
}

// Blank is the incarnation of a tombstone that has removed nothing. It lets an absent key have a term.
const Blank Incarnation = math.MaxUint64

// Contested is the incarnation of the tombstones by which a cache evicts the keys that its data centres disagree about.
const Contested = Blank - 1

// HasValueUpTo reports whether the object is not deleted, and has a part from at or before a horizon.
func (o *Object) HasValueUpTo(horizon hlc.Timestamp) bool {
	shown, _ := o.Shown()
	return shown != TypeNone && o.Oldest() <= horizon
}

// Contest deletes the object by a Contested tombstone. It is after a horizon, but as early as it can be, so that later
// writes hold.
func (o *Object) Contest(horizon hlc.Timestamp) error {
	dot := Dot{Node: Contested, Time: max(horizon, o.Context.Newest()) + 1}
	rules := Rules{Sums: true, Distant: true, KeepsDeadlines: true}
	_, err := rules.Put(o, dot, nil, Sibling{Kind: Tombstone}, false)
	return err
}

// Time returns when the object was last written.
func (o *Object) Time() hlc.Timestamp { return max(o.Carried, o.Context.Newest()) }

// Follows reports whether o replaces p, where at least one of them is strict.
func (o *Object) Follows(p *Object) bool {
	return cmp.Or(cmp.Compare(o.Term, p.Term), cmp.Compare(o.Time(), p.Time())) > 0
}

// The strict form is a prefix of the plain, the full or the dotted form. In an object with a
// collection, it is a prefix of the siblings.
//
//	strict  tag | term, a varint | [carried 8] | [barred 8] | siblings and context in another form
const (
	formStrict    = 0x50
	carriedBit    = 0x01
	inheritedBit  = 0x02
	incidentalBit = 0x04
	barredBit     = 0x08
)

func (s *Strict) appendPrefix(dst []byte) []byte {
	tag := len(dst)
	dst = binary.AppendUvarint(append(dst, formStrict), uint64(s.Term))
	if s.Inherited {
		dst[tag] |= inheritedBit
	}
	if s.Incidental {
		dst[tag] |= incidentalBit
	}
	if s.Carried != 0 {
		dst[tag] |= carriedBit
		dst = binary.BigEndian.AppendUint64(dst, uint64(s.Carried))
	}
	if s.Barred != 0 {
		dst[tag] |= barredBit
		dst = binary.BigEndian.AppendUint64(dst, uint64(s.Barred))
	}
	return dst
}

// cutStrict splits the strict form into its prefix and the form that follows.
func cutStrict(b []byte) (s Strict, rest []byte, err error) {
	tag := b[0]
	term, rest, err := decodeUvarint(b[1:])
	s = Strict{Term: Term(term), Inherited: tag&inheritedBit != 0, Incidental: tag&incidentalBit != 0}
	carried := tag&carriedBit != 0
	if carried && len(rest) >= 8 {
		s.Carried, rest = hlc.Timestamp(binary.BigEndian.Uint64(rest)), rest[8:]
	}
	barred := tag&barredBit != 0
	if barred && len(rest) >= 8 {
		s.Barred, rest = hlc.Timestamp(binary.BigEndian.Uint64(rest)), rest[8:]
	}
	switch {
	case err != nil, term == 0, term > math.MaxUint32, carried && s.Carried == 0, barred && s.Barred == 0, len(rest) == 0, rest[0] >= formCollection:
		return s, nil, corrupt("strict prefix")
	}
	return s, rest, nil
}
