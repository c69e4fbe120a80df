package vclock

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/pieces"
)

// An object begins with a tag byte: its form, the kind of the sibling in it, and whether that
// sibling has a deadline. Integers are big endian. Lengths and counts are unsigned varints in their
// shortest form. An object is:
//
//	plain   tag | sibling                    one sibling, whose dot is the context
//	full    tag | floor 8 | entry count | entries | sibling count | siblings
//	dotted  tag | floor 8 | entry count | entries | dot count | dots | sibling count | siblings
//	entry   node 8 | time 8, as is a dot
//	sibling node 8 | time 8 | [deadline 8] | [notes] | payload
//	payload value (plain: to the end; full: length, bytes) | delta 8 | nothing
//
// The dotted form is the full form of a context with exact dots. In both, the tag carries no kind,
// and each sibling begins with a byte that has the kind and the deadline bit. SET k v without
// expiry, in 18 bytes:
//
//	11 | 00000000000000a1 | 018bcfe568000007 | 76
//	form 1, String; node a1; 1700000000000.7; "v"
//
// Every object has exactly one encoding: equal objects have equal bytes. The form of collections is
// in collection_codec.go, that of strict keys in strict.go, notes are in notes_codec.go, and renewals in
// renewal_codec.go.
const (
	formMask    = 0xf0
	formPlain   = 0x10
	formFull    = 0x20
	formDotted  = 0x30
	deadlineBit = 0x08
	kindMask    = 0x07
)

const (
	dotSize   = 16
	plainSize = 1 + dotSize // before the deadline

	// MaxDecodeSiblings and MaxDecodeEntries bound what a decoder accepts. Both are far above what
	// clients can create, because Merge is not bounded.
	MaxDecodeSiblings = 10000
	MaxDecodeEntries  = 4096
)

// ErrCorrupt is wrapped by every decoding error except ErrNewer.
var ErrCorrupt = errors.New("corrupt object")

// ErrNewer means that an object has a form or a kind of sibling that a newer release defines. The
// object is not damaged, since the checksums of the engine and of messages find damage. So it must
// not be replaced by another replica's object.
var ErrNewer = errors.New("the object was written by a newer kvstore")

// unknownForm returns the error for a first byte of an unknown form. 00 and f0 will never be forms,
// because erased memory looks like them.
func unknownForm(tag byte) error {
	if form := tag & formMask; form == 0 || form == formMask {
		return corrupt("form")
	}
	return ErrNewer
}

func corrupt(what string) error { return fmt.Errorf("%w: %s", ErrCorrupt, what) }

// plain reports whether o is encoded in the plain form.
func (o *Object) plain() bool {
	return len(o.Siblings) == 1 && len(o.Context.Entries) == 1 && o.Context.Floor == 0 &&
		len(o.Context.Dots) == 0 && o.Context.Entries[0] == o.Siblings[0].Dot && o.Siblings[0].mayBePlain()
}

func (s *Sibling) mayBePlain() bool {
	return s.Kind != Tombstone || s.Notes == Notes{}
}

// Append appends o's encoding to dst.
func (o *Object) Append(dst []byte) []byte {
	if o.Omitted != 0 {
		panic("vclock: an outline is encoded")
	}
	if o.Collection.Used {
		return o.appendCollection(dst)
	}
	return o.appendSiblings(dst)
}

// appendSiblings appends o without its collection.
func (o *Object) appendSiblings(dst []byte) []byte {
	if o.Term != 0 {
		dst = o.appendPrefix(dst)
	}
	if o.plain() {
		s := &o.Siblings[0]
		if dst = s.appendHead(append(dst, formPlain|s.tag())); s.Kind == Counter {
			return dst // its value is among its notes
		}
		return pieces.Append(dst, s.Value)
	}
	form := byte(formFull)
	if len(o.Context.Dots) > 0 {
		form = formDotted
	}
	dst = o.Context.append(append(dst, form))
	dst = binary.AppendUvarint(dst, uint64(len(o.Siblings)))
	for i := range o.Siblings {
		s := &o.Siblings[i]
		dst = s.appendHead(append(dst, s.tag()))
		if s.Kind.hasValue() {
			dst = binary.AppendUvarint(dst, uint64(len(s.Value)))
			dst = pieces.Append(dst, s.Value)
		}
	}
	return dst
}

// tag returns the kind and the deadline bit of a sibling.
func (s *Sibling) tag() byte {
	tag := byte(s.Kind)
	if s.isRenewal() {
		tag = kindRenewed
	} else if s.Notes != (Notes{}) {
		tag = kindNoted
	}
	if s.Deadline != 0 {
		tag |= deadlineBit
	}
	return tag
}

// appendHead appends a sibling without its tag and value.
func (s *Sibling) appendHead(dst []byte) []byte {
	if dst = AppendDot(dst, s.Dot); s.isRenewal() {
		return s.appendRenewal(dst)
	}
	if s.Deadline != 0 {
		dst = binary.BigEndian.AppendUint64(dst, uint64(s.Deadline))
	}
	if s.Notes != (Notes{}) {
		dst = s.appendNotes(dst)
	}
	if s.Kind == Counter {
		dst = binary.BigEndian.AppendUint64(dst, uint64(s.Delta))
	}
	return dst
}

// append appends c in the layout of the full form, or of the dotted one if it has exact dots.
func (c *Context) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(c.Floor))
	dst = appendDots(dst, c.Entries)
	if len(c.Dots) > 0 {
		dst = appendDots(dst, c.Dots)
	}
	return dst
}

func appendDots(dst []byte, dots []Dot) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(dots)))
	for _, d := range dots {
		dst = AppendDot(dst, d)
	}
	return dst
}

// AppendDot appends a dot in 16 bytes.
func AppendDot(dst []byte, d Dot) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(d.Node))
	return binary.BigEndian.AppendUint64(dst, uint64(d.Time))
}

// Decode decodes b into o. Values share the memory of b. Decode checks all invariants of Object.
// After an error o is empty.
func (o *Object) Decode(b []byte) error {
	o.Reset()
	if err := o.decode(b); err != nil {
		o.Reset()
		return err
	}
	return nil
}

func (o *Object) decode(b []byte) error {
	if len(b) == 0 {
		return corrupt("no bytes")
	}
	switch b[0] & formMask {
	case formPlain:
		return o.decodePlain(b)
	case formFull, formDotted:
		if b[0]&^formMask != 0 {
			return corrupt("tag")
		}
		return o.decodeFull(b[1:], b[0] == formDotted)
	case formCollection:
		return o.decodeCollection(b)
	case formStrict:
		strict, rest, err := cutStrict(b)
		if err != nil {
			return err
		}
		o.Strict = strict
		return o.decode(rest)
	}
	return unknownForm(b[0])
}

func (o *Object) decodePlain(b []byte) error {
	var s Sibling
	rest, err := s.decodeHead(b[0]&^formMask, b[1:])
	if err != nil {
		return err
	}
	if s.Kind.hasValue() {
		s.Value = rest
	} else if len(rest) > 0 || !s.mayBePlain() {
		return corrupt("bytes after the sibling")
	}
	o.Context.Entries = append(o.Context.Entries, s.Dot)
	o.Siblings = append(o.Siblings, s)
	return nil
}

func (o *Object) decodeFull(b []byte, dotted bool) error {
	b, err := o.Context.decode(b, dotted)
	if err != nil {
		return err
	}
	count, b, err := decodeCount(b, MaxDecodeSiblings, plainSize)
	if err != nil {
		return err
	}
	o.Siblings = slices.Grow(o.Siblings, count)
	for range count {
		var s Sibling
		if b, err = s.decode(b); err != nil {
			return err
		}
		if newest := o.Newest(); newest != nil && newest.Dot.Compare(s.Dot) >= 0 {
			return corrupt("siblings out of order")
		}
		if !o.Context.vectorCovers(s.Dot) {
			return corrupt("sibling outside the context")
		}
		o.Siblings = append(o.Siblings, s)
	}
	if len(b) > 0 {
		return corrupt("bytes after the siblings")
	}
	if o.plain() {
		return corrupt("full form of a plain object")
	}
	return nil
}

// decode reads a sibling of the full form, and returns the bytes after it.
func (s *Sibling) decode(b []byte) (rest []byte, err error) {
	if len(b) == 0 {
		return nil, corrupt("sibling cut short")
	}
	if b, err = s.decodeHead(b[0], b[1:]); err != nil || !s.Kind.hasValue() {
		return b, err
	}
	size, b, err := decodeUvarint(b)
	if err != nil {
		return nil, err
	}
	if size > uint64(len(b)) {
		return nil, corrupt("value cut short")
	}
	s.Value = b[:size:size]
	return b[size:], nil
}

// decodeHead reads the output of appendHead.
func (s *Sibling) decodeHead(tag byte, b []byte) (rest []byte, err error) {
	s.Kind = Kind(tag & kindMask)
	if tag&^(kindMask|deadlineBit) != 0 || s.Kind < String {
		return nil, corrupt("kind")
	}
	if s.Kind > kindRenewed {
		return nil, ErrNewer
	}
	if len(b) < dotSize {
		return nil, corrupt("dot cut short")
	}
	s.Dot = DecodeDot(b)
	if s.Time == 0 {
		return nil, corrupt("dot without a time")
	}
	if b = b[dotSize:]; s.Kind == kindRenewed {
		return s.decodeRenewal(b, tag&deadlineBit != 0)
	}
	if tag&deadlineBit != 0 {
		if len(b) < 8 {
			return nil, corrupt("deadline cut short")
		}
		s.Deadline = int64(binary.BigEndian.Uint64(b))
		b = b[8:]
	}
	if s.Kind == kindNoted {
		if b, err = s.decodeNotes(b); err != nil {
			return nil, err
		}
	}
	if tag&deadlineBit != 0 && (s.Deadline <= 0 || s.Kind == Tombstone) {
		return nil, corrupt("deadline")
	}
	if s.Kind == Counter {
		if len(b) < 8 {
			return nil, corrupt("counter cut short")
		}
		s.Delta = int64(binary.BigEndian.Uint64(b))
		b = b[8:]
	}
	return b, nil
}

// decode reads the output of append. Dotted tells whether it includes exact dots.
func (c *Context) decode(b []byte, dotted bool) (rest []byte, err error) {
	if len(b) < 8 {
		return nil, corrupt("context cut short")
	}
	c.Floor = hlc.Timestamp(binary.BigEndian.Uint64(b))
	count, b, err := decodeCount(b[8:], MaxDecodeEntries, dotSize)
	if err != nil {
		return nil, err
	}
	c.Entries = slices.Grow(c.Entries[:0], count)
	for i := range count {
		e := DecodeDot(b[i*dotSize:])
		if i > 0 && c.Entries[i-1].Node >= e.Node {
			return nil, corrupt("context out of order")
		}
		if e.Time <= c.Floor {
			return nil, corrupt("context entry at or below the floor")
		}
		c.Entries = append(c.Entries, e)
	}
	c.Dots = c.Dots[:0]
	if !dotted {
		return b[count*dotSize:], nil
	}
	return c.decodeDots(b[count*dotSize:])
}

// decodeDots reads the exact dots, of which there must be at least one.
func (c *Context) decodeDots(b []byte) (rest []byte, err error) {
	count, b, err := decodeCount(b, MaxDecodeEntries, dotSize)
	if err != nil {
		return nil, err
	}
	if count == 0 {
		return nil, corrupt("dotted form without dots")
	}
	c.Dots = slices.Grow(c.Dots, count)
	for i := range count {
		d := DecodeDot(b[i*dotSize:])
		if i > 0 && c.Dots[i-1].Compare(d) >= 0 {
			return nil, corrupt("dots out of order")
		}
		if c.vectorCovers(d) {
			return nil, corrupt("dot within the vector")
		}
		c.Dots = append(c.Dots, d)
	}
	return b[count*dotSize:], nil
}

// DecodeDot decodes the first 16 bytes of b.
func DecodeDot(b []byte) Dot {
	return Dot{
		Node: Incarnation(binary.BigEndian.Uint64(b)),
		Time: hlc.Timestamp(binary.BigEndian.Uint64(b[8:])),
	}
}

// decodeCount reads a count of elements that take at least size bytes each.
func decodeCount(b []byte, limit, size int) (count int, rest []byte, err error) {
	n, b, err := decodeUvarint(b)
	if err != nil {
		return 0, nil, err
	}
	if n > uint64(limit) {
		return 0, nil, corrupt("count over the limit")
	}
	if int(n)*size > len(b) {
		return 0, nil, corrupt("fewer bytes than the count needs")
	}
	return int(n), b, nil
}

// decodeUvarint reads a varint, and refuses one that is not in its shortest form.
func decodeUvarint(b []byte) (v uint64, rest []byte, err error) {
	v, n := binary.Uvarint(b)
	if n <= 0 || (n > 1 && b[n-1] == 0) {
		return 0, nil, corrupt("varint")
	}
	return v, b[n:], nil
}
