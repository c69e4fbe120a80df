package command

import (
	"bytes"
	"math"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
)

// fieldAction is what a step of BITFIELD does, and overflowRule how it treats a result that does not fit.
type (
	fieldAction  int
	overflowRule int
)

const (
	getField fieldAction = iota
	setField
	addToField
)

const (
	overflowWraps overflowRule = iota
	overflowSaturates
	overflowFails
)

// fieldStep is a GET, SET or INCRBY of BITFIELD.
type fieldStep struct {
	action   fieldAction
	overflow overflowRule
	signed   bool
	width    int
	at       int64
	operand  int64
}

// parseFieldSteps returns the steps, and the number of bits that their writes need.
func parseFieldSteps(c elementCall) (steps []fieldStep, written int64) {
	var s fieldStep
	for args := c.Args[2:]; len(args) > 0 && !c.failed(); {
		if equalFold(args[0], "overflow") && len(args) > 1 {
			s.overflow, args = overflowRule(keywordIndex(args[1], "wrap", "sat", "fail")), args[2:]
			c.require(s.overflow >= 0, "ERR Invalid OVERFLOW type specified")
			continue
		}
		words := 4
		if s.action = fieldAction(keywordIndex(args[0], "get", "set", "incrby")); s.action == getField {
			words = 3
		}
		if !c.syntax(s.action >= 0 && len(args) >= words) || !s.parsePlace(c, args[1], args[2]) {
			break
		}
		if s.action != getField {
			s.operand, written = int64(c.integer(args[3])), max(written, s.at+int64(s.width))
		}
		steps, args = append(steps, s), args[words:]
	}
	return steps, written
}

// parsePlace parses a type such as u8, and an offset in bits or, after #, in fields.
func (s *fieldStep) parsePlace(c elementCall, encoding, offset []byte) bool {
	s.signed = bytes.HasPrefix(encoding, []byte("i"))
	width, ok := resp.ParseInt64(encoding[min(len(encoding), 1):])
	if ok = ok && width > 0 && (s.signed && width <= 64 || encoding[0] == 'u' && width < 64); !ok {
		return c.require(false, "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
	}
	s.width = int(width)
	offset, inFields := bytes.CutPrefix(offset, []byte("#"))
	if !inFields {
		width = 1
	}
	s.at = c.bitOffset(offset, width)
	return !c.failed()
}

// wrap returns the number that the field shows for the lowest bits of n.
func (s *fieldStep) wrap(n int64) int64 {
	spare := 64 - s.width
	if s.signed {
		return n << spare >> spare
	}
	return int64(uint64(n) << spare >> spare)
}

// result returns the new value of the field. ok is false if the step fails.
func (s *fieldStep) result(old int64) (n int64, ok bool) {
	if s.action == setField {
		old = 0
	}
	n = old + s.operand
	if !overflows(old, s.operand) && s.wrap(n) == n || s.overflow == overflowWraps {
		return s.wrap(n), true
	}
	least, most := int64(0), int64(math.MaxInt64>>(63-min(s.width, 63)))
	if s.signed {
		most = math.MaxInt64 >> (64 - s.width)
		least = -most - 1
	}
	// For Redis a negative value of an unsigned field is a very large one.
	if n = least; s.operand > 0 || s.action == setField && !s.signed {
		n = most
	}
	return n, s.overflow == overflowSaturates
}

// bitFields returns BITFIELD or BITFIELD_RO.
func bitFields(mayWrite bool) func(elementCall) {
	return func(c elementCall) {
		steps, written := parseFieldSteps(c)
		c.require(mayWrite || written == 0, "ERR BITFIELD_RO only supports the GET subcommand")
		b, ok := c.bits(written)
		if !ok {
			return
		}
		c.array(len(steps))
		for _, s := range steps {
			s.run(c, &b)
		}
		if written > 8*int64(b.size) { // a write that fails extends the string too
			b.set(written-1, 1, 0, collection.Bytes)
		}
		b.notify()
	}
}

// run runs the step, and appends its reply.
func (s *fieldStep) run(c elementCall, b *bitText) {
	old := s.wrap(int64(b.get(s.at, s.width)))
	if s.action == getField {
		replyInt(c.Call, old)
		return
	}
	n, ok := s.result(old)
	switch {
	case !ok:
		c.null()
		return
	case s.action == setField:
		replyInt(c.Call, old)
	default:
		replyInt(c.Call, n)
	}
	b.set(s.at, s.width, uint64(n), collection.Bytes)
}

// bitFieldKeyUse lets a user who may only read a key call BITFIELD with GET.
func bitFieldKeyUse(args [][]byte) KeyUse {
	c := elementCall{Call: &op.Call{Args: args}}
	if _, written := parseFieldSteps(c); written > 0 || c.failed() {
		return keyUpdated | KeyAccess
	}
	return keyRead
}

// keywordIndex returns the position of a word among keywords in lower case, or -1.
func keywordIndex(word []byte, keywords ...string) int {
	return slices.IndexFunc(keywords, func(keyword string) bool { return equalFold(word, keyword) })
}
