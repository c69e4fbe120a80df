package vclock

import (
	"encoding/binary"
	"slices"
)

// The head of an extended collection has the form 41. It differs from the form 40 only in the 4 counts
// of its summary, in whose place it has
//
//	counts   number of pairs | pairs of type 1 and count, by type, without counts of 0
//	options  for each option that is not empty, by tag: tag 1 | length | bytes; then a zero byte
//
// A further type or option needs only the next number. An unknown one decodes as ErrNewer.
const formExtended = 0x41

// The tags of the options.
const (
	endOfOptions    = iota
	optionTrimmed   // Collection.Trimmed, in the layout of cleared
	optionDeadlines // Summary.Deadlines: count | first | last minus first
	optionAcked     // Collection.Acked, in the layout of cleared
	options
)

// appendOption appends the bytes of an option, or nothing if it is empty.
func (c *Collection) appendOption(dst []byte, tag byte) []byte {
	if context := c.contextOf(tag); context != nil && !context.Empty() {
		return context.append(dst)
	}
	if tag == optionDeadlines && c.Summary.Deadlines.Count > 0 {
		return c.Summary.Deadlines.append(dst)
	}
	return dst
}

// decodeOption reads the output of appendOption.
func (c *Collection) decodeOption(f *fields, tag byte) {
	if context := c.contextOf(tag); context != nil {
		if f.rest, f.err = context.decode(f.rest, false); f.err == nil && context.Empty() {
			f.fail("empty option")
		}
	}
	if tag == optionDeadlines {
		c.Summary.Deadlines.decode(f)
	}
}

// contextOf returns the context that an option holds, or nil.
func (c *Collection) contextOf(tag byte) *Context {
	switch tag {
	case optionTrimmed:
		return &c.Trimmed
	case optionAcked:
		return &c.Acked
	}
	return nil
}

// IsExtended reports whether elements of the type need Collection.Extended.
func (t Type) IsExtended() bool { return t > TypeList }

// IsExtended reports whether some of the living elements need Collection.Extended.
func (s *Summary) IsExtended() bool {
	return s.Deadlines.Count > 0 || slices.Max(s.Counts[TypeList+1:]) > 0
}

// appendExtension appends counts and options.
func (c *Collection) appendExtension(dst []byte) []byte {
	pairs := len(dst)
	dst = append(dst, 0)
	for t, n := range c.Summary.Counts {
		if n > 0 {
			dst[pairs]++
			dst = binary.AppendUvarint(append(dst, byte(t)), uint64(n))
		}
	}
	var stack [128]byte
	for tag := byte(endOfOptions + 1); tag < options; tag++ {
		if b := c.appendOption(stack[:0], tag); len(b) > 0 {
			dst = append(binary.AppendUvarint(append(dst, tag), uint64(len(b))), b...)
		}
	}
	return append(dst, endOfOptions)
}

// decodeExtension reads the output of appendExtension.
func (c *Collection) decodeExtension(f *fields) {
	for pairs, last := f.fixed(1), TypeString; pairs > 0 && f.err == nil; pairs-- {
		switch t, n := Type(f.fixed(1)), f.size(); {
		case t <= last || n == 0:
			f.fail("counts of a collection")
		case t >= types:
			f.rest, f.err = nil, ErrNewer
		default:
			c.Summary.Counts[t], last = int(n), t
		}
	}
	for last := byte(endOfOptions); f.err == nil; {
		tag := byte(f.fixed(1))
		if tag == endOfOptions {
			return
		}
		option := fields{rest: f.take(f.uvarint())}
		switch {
		case f.err != nil:
		case tag >= options:
			f.rest, f.err = nil, ErrNewer
		default:
			if c.decodeOption(&option, tag); tag <= last || option.err != nil || len(option.rest) > 0 {
				f.fail("option of a collection")
			}
		}
		last = tag
	}
}
