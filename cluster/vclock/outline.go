package vclock

import (
	"cmp"
	"errors"

	"kvstore/cluster/vclock/hlc"
	"kvstore/cluster/vclock/hll"
)

// ErrOutline ends a write that has found an outline, and needs the value after all.
var ErrOutline = errors.New("the write needs the value that it has not read")

// minOutlined is the length from which a string has a bare outline. No number is that long.
const minOutlined = 128

// BareOutline returns the bytes of an encoded object before its value, if that is one long string whose content does
// not matter to the write that replaces it. Otherwise it returns nil.
func BareOutline(b []byte) []byte {
	rest, err := b, error(nil)
	if len(b) < minOutlined {
		return nil
	}
	if b[0]&formMask == formStrict {
		if _, rest, err = cutStrict(b); err != nil || len(rest) == 0 {
			return nil
		}
	}
	var s Sibling
	switch tag := rest[0]; {
	case tag&formMask == formPlain:
		s.Value, err = s.decodeHead(tag&^formMask, rest[1:])
	case tag == formFull, tag == formDotted:
		if count, siblings, bad := skipContext(rest[1:], tag == formDotted); bad == nil && count == 1 {
			if rest, err = s.decode(siblings); len(rest) > 0 {
				return nil
			}
		}
	}
	isLongString := err == nil && s.Kind == String && len(s.Value) >= minOutlined
	if !isLongString || hll.Looks(s.Value) {
		return nil
	}
	return b[:len(b)-len(s.Value)]
}

// IsPlainOutline reports whether AppendPlainOutline can stand in for a bare outline. A write that replaces a
// renewal does not need its origin.
func IsPlainOutline(outline []byte) bool {
	if len(outline) == 0 || outline[0]&formMask != formPlain {
		return false
	}
	var s Sibling
	_, err := s.decodeHead(outline[0]&^formMask, outline[1:])
	return err == nil && s.Notes == Notes{Origin: s.Origin}
}

// AppendPlainOutline appends the bare outline of an object that has nothing but a string with a dot and a deadline.
func AppendPlainOutline(dst []byte, dot Dot, deadline int64) []byte {
	s := Sibling{Dot: dot, Kind: String, Deadline: deadline}
	return s.appendHead(append(dst, formPlain|s.tag()))
}

// Replaces reports whether merging o into an outline leaves nothing of that one's value.
func (o *Object) Replaces(outline *Object) bool {
	if o.Term|outline.Term != 0 {
		return !o.Collection.Used && o.Follows(outline)
	}
	return !o.Collection.Used && o.Covers(outline) && !o.Has(outline.NewestDot())
}

// DecodeOutline decodes the first bytes of an encoded object of some length into o, and reports whether that
// is one string or one document. A string then has the beginning of its value, and Omitted counts the rest. A document
// has only its head.
func (o *Object) DecodeOutline(first []byte, length int) bool {
	var ok bool
	if o.Reset(); HasCollection(first) {
		ok = len(first) < length && o.decodeUnchecked(first) == nil && o.isOneDocument()
		o.Collection.Elements = nil
	} else {
		ok = o.decodeOutline(first) == nil && o.Siblings[0].Kind == String
	}
	if !ok {
		o.Reset()
		return false
	}
	o.Omitted = length - len(first)
	return true
}

// isOneDocument reports whether the head of a collection proves that the key has a document, and nothing else.
func (o *Object) isOneDocument() bool {
	t, _ := o.Shown()
	isWhole := len(o.Siblings) > 0 && !o.Paged() && !o.Outlives()
	return t == TypeJSON && o.Collection.Summary.Len() == 1 && isWhole
}

// Oldest returns the earliest time among the siblings, the deadline and the living elements. It needs a sibling.
func (o *Object) Oldest() hlc.Timestamp {
	oldest := o.Siblings[0].Time
	return min(oldest, cmp.Or(o.Collection.Expiry.Time, oldest), cmp.Or(o.Collection.Summary.Oldest, oldest))
}

func (o *Object) decodeOutline(b []byte) (err error) {
	if len(b) > 0 && b[0]&formMask == formStrict {
		if o.Strict, b, err = cutStrict(b); err != nil {
			return err
		}
	}
	switch {
	case len(b) > 0 && b[0]&formMask == formPlain:
		return o.decodePlain(b)
	case len(b) == 0 || b[0] != formFull && b[0] != formDotted:
		return corrupt("no string")
	}
	if b, err = o.Context.decode(b[1:], b[0] == formDotted); err != nil {
		return err
	}
	if len(b) < 2 || b[0] != 1 {
		return corrupt("not one sibling")
	}
	var s Sibling
	if b, err = s.decodeHead(b[1], b[2:]); err == nil {
		_, s.Value, err = decodeUvarint(b)
	}
	o.Siblings = append(o.Siblings, s)
	return err
}
