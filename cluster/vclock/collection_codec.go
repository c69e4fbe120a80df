package vclock

import (
	"cmp"
	"encoding/binary"
	"math"

	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/pieces"
)

// An object with a collection has this form. Fields without a size are unsigned varints.
//
//	object   40 | length of the head 4 | head | length of the tree | tree | elements
//	head     shown type 1 | shown deadline | length 4, siblings and context in another form |
//	         cleared | expiry | replaced | summary
//	cleared  floor 8 | entry count | entries
//	expiry   time | node | deadline
//	summary  4 counts | bytes | oldest | living digest 8 | digest 8 | removed 4
//
// Replicas with equal elements have equal heads, whether or not they keep the elements in pages. So
// they compare heads only. Reads also leave out the last two fields, because replicas collect
// removed elements at different times. The first byte has voidBit if the expiry is void.
const (
	formCollection = 0x40
	voidBit        = 0x02
	headStart      = 1 + 4
	removalsSize   = 8 + 4
)

// countedTypes are the types whose counts the summary has. The others need formExtended.
var countedTypes = [...]Type{TypeHash, TypeSet, TypeSortedSet, TypeList}

// HasCollection reports whether an encoded object has a collection.
func HasCollection(b []byte) bool {
	return len(b) > 0 && (b[0]&^voidBit == formCollection || b[0]&^voidBit == formExtended)
}

// Head returns the bytes of an encoded object that are equal at replicas with equal data.
func Head(b []byte) []byte {
	if HasCollection(b) && len(b) >= headStart {
		if end := headStart + uint64(binary.BigEndian.Uint32(b[1:])); end <= uint64(len(b)) {
			return b[:end]
		}
	}
	return b
}

// Visible returns the bytes of an encoded object that are equal at replicas that give equal answers.
func Visible(b []byte) []byte {
	if !HasCollection(b) {
		return b
	}
	head := Head(b)
	return head[:max(len(head)-removalsSize, 1)]
}

// PeekTree returns Collection.Tree of an encoded object.
func PeekTree(b []byte) []byte {
	if !HasCollection(b) {
		return nil
	}
	f := fields{rest: b[len(Head(b)):]}
	return f.take(f.uvarint())
}

// IsPaged is Object.Paged for an encoded object.
func IsPaged(b []byte) bool { return HasCollection(b) && len(PeekTree(b)) > 0 }

// PeekRemoved returns Summary.Removed of an encoded object.
func PeekRemoved(b []byte) uint32 {
	if head := Head(b); HasCollection(b) && len(head) >= headStart+removalsSize {
		return binary.BigEndian.Uint32(head[len(head)-4:])
	}
	return 0
}

// PeekType returns the type that clients see of an encoded object for which PeekNewest reports no tombstone.
func PeekType(b []byte) Type {
	if HasCollection(b) && len(b) > headStart {
		return Type(b[headStart]).Seen()
	}
	return TypeString
}

// peekCollection is PeekNewest for an object with a collection.
func peekCollection(b []byte) (dot Dot, kind Kind, deadline int64, err error) {
	f := fields{rest: b}
	t, deadline, siblings := f.front()
	if f.err != nil {
		return Dot{}, 0, 0, f.err
	}
	dot, kind, _, err = PeekNewest(siblings)
	if t == TypeNone {
		kind = Tombstone
	} else if t.IsCollection() {
		kind = Edit
	}
	return dot, kind, deadline, err
}

func (o *Object) appendHead(dst []byte) []byte {
	c, s := &o.Collection, &o.Collection.Summary
	t, deadline := o.Shown()
	head := len(dst) + headStart
	dst = binary.AppendUvarint(append(dst, formCollection, 0, 0, 0, 0, byte(t)), uint64(deadline))
	siblings := len(dst) + 4
	dst = o.appendSiblings(append(dst, 0, 0, 0, 0))
	binary.BigEndian.PutUint32(dst[siblings-4:], uint32(len(dst)-siblings))
	dst = c.Cleared.append(dst)
	for _, v := range [...]uint64{uint64(c.Expiry.Time), uint64(c.Expiry.Node), uint64(c.Expiry.At), uint64(c.Replaced)} {
		dst = binary.AppendUvarint(dst, v)
	}
	if c.Extended {
		dst[head-headStart] = formExtended
		dst = c.appendExtension(dst)
	} else {
		for _, t := range countedTypes {
			dst = binary.AppendUvarint(dst, uint64(s.Counts[t]))
		}
	}
	if c.Expiry.Void {
		dst[head-headStart] |= voidBit
	}
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(s.Bytes)), uint64(s.Oldest))
	dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, s.Living), s.Digest)
	dst = binary.BigEndian.AppendUint32(dst, s.Removed)
	binary.BigEndian.PutUint32(dst[head-4:], uint32(len(dst)-head))
	return dst
}

func (o *Object) appendCollection(dst []byte) []byte {
	c := &o.Collection
	dst = binary.AppendUvarint(o.appendHead(dst), uint64(len(c.Tree)))
	return pieces.Append(append(dst, c.Tree...), c.Elements)
}

// AppendPart appends a part of o to dst: its head with some of its elements. The part decodes to a
// paged object, whose tree is a single zero.
func (o *Object) AppendPart(dst []byte, some Elements) []byte {
	return pieces.Append(append(o.appendHead(dst), 1, 0), some)
}

func (o *Object) decodeCollection(b []byte) error {
	if err := o.decodeUnchecked(b); err != nil {
		return err
	}
	return o.Collection.Elements.check()
}

// decodeUnchecked is decodeCollection without a look at the elements.
func (o *Object) decodeUnchecked(b []byte) (err error) {
	c, s, f := &o.Collection, &o.Collection.Summary, fields{rest: b}
	c.Used = true
	t, deadline, siblings := f.front()
	if f.err != nil {
		return f.err
	}
	if err := o.decode(siblings); err != nil {
		return err
	}
	if f.rest, err = c.Cleared.decode(f.rest, false); err != nil {
		return err
	}
	c.Expiry.Time, c.Expiry.Node, c.Expiry.At = hlc.Timestamp(f.uvarint()), Incarnation(f.uvarint()), f.size()
	if c.Expiry.Void = b[0]&voidBit != 0; c.Expiry.Void && c.Expiry.At != 0 {
		f.fail("void deadline")
	}
	c.Replaced = hlc.Timestamp(f.uvarint())
	if c.Extended = b[0]&^voidBit == formExtended; c.Extended {
		c.decodeExtension(&f)
	} else {
		for _, t := range countedTypes {
			s.Counts[t] = int(f.size())
		}
	}
	s.Bytes, s.Oldest = int(f.size()), hlc.Timestamp(f.uvarint())
	s.Living, s.Digest, s.Removed = f.fixed(8), f.fixed(8), uint32(f.fixed(4))
	head := len(b) - len(f.rest)
	c.Tree = f.take(f.uvarint())
	c.Elements = f.rest
	if f.err != nil {
		return f.err
	}
	if shown, until := o.Shown(); head != len(Head(b)) || shown != t || until != deadline {
		return corrupt("head of a collection")
	}
	return nil
}

// fields reads the fields of an encoding. After the first error all results are zero.
type fields struct {
	rest []byte
	err  error
}

func (f *fields) fail(what string) { f.rest, f.err = nil, cmp.Or(f.err, corrupt(what)) }

func (f *fields) take(n uint64) (b []byte) {
	if n > uint64(len(f.rest)) {
		f.fail("collection cut short")
		return nil
	}
	b, f.rest = f.rest[:n:n], f.rest[n:]
	return b
}

func (f *fields) fixed(size uint64) (v uint64) {
	for _, b := range f.take(size) {
		v = v<<8 | uint64(b)
	}
	return v
}

func (f *fields) uvarint() (v uint64) {
	if f.err == nil {
		v, f.rest, f.err = decodeUvarint(f.rest)
	}
	return v
}

// size reads a varint that fits a signed integer.
func (f *fields) size() int64 {
	v := f.uvarint()
	if v > math.MaxInt64 {
		f.fail("number out of range")
		return 0
	}
	return int64(v)
}

// front reads an object with a collection up to its siblings, which it returns encoded.
func (f *fields) front() (shown Type, deadline int64, siblings []byte) {
	if !HasCollection(f.take(1)) {
		f.rest, f.err = nil, ErrNewer
		return 0, 0, nil
	}
	f.take(4)
	shown, deadline, siblings = Type(f.fixed(1)), f.size(), f.take(f.fixed(4))
	if len(siblings) > 0 && siblings[0]&formMask == formCollection {
		f.fail("collection within a collection")
	}
	return shown, deadline, siblings
}
