package vclock

import (
	"bytes"
	"math"
	"math/bits"
	"strconv"

	"kvstore/cluster/vclock/hll"
)

// Value is the result of a plain GET.
type Value struct {
	Exists   bool
	Data     []byte
	Deadline int64 // Unix milliseconds, 0 for none
	Counter  bool  // Data is a sum
	Int      int64 // that sum, if it is an integer
}

// Value returns the result of a plain GET at the given Unix time in milliseconds: the value that
// was written last. Counters are added to it, if it is an integer or a tombstone. If it is another
// string, it is returned without the counters. The package comment says which deadline holds.
//
// Data is a sibling's value, or the digits of a counter appended to buf[:0]. A sum beyond 64 bits
// is clamped to the range; only increments on both sides of a network partition can make one.
func (o *Object) Value(nowMillis int64, buf []byte) Value {
	newest := o.newestOfType()
	if newest == nil || newest.Kind == Edit {
		return Value{}
	}
	if len(o.Siblings) == 1 && newest.Kind != Counter {
		if Expired(newest.Deadline, nowMillis) {
			return Value{}
		}
		return newest.value(newest.Deadline)
	}
	r := o.read()
	switch {
	case Expired(r.expiry.At, nowMillis):
		return Value{}
	case !r.counts:
		return r.base.value(r.expiry.At)
	}
	if o.HasFractions() {
		return o.fractionalValue(&r, buf)
	}
	sum := o.count(&r)
	if r.base != nil && r.base.Kind == String {
		n, ok := ParseInt(r.base.Value)
		if !ok {
			return r.base.value(r.expiry.At)
		}
		sum.add(n)
	}
	v := Value{Exists: true, Counter: true, Int: sum.clamp(), Deadline: r.expiry.At}
	v.Data = strconv.AppendInt(buf[:0], v.Int, 10)
	return v
}

// fractionalValue is Value for counters with fractions, which count from any decimal number.
func (o *Object) fractionalValue(r *reading, buf []byte) Value {
	n, ok := o.Number()
	if !ok {
		return r.base.value(r.expiry.At)
	}
	v := Value{Exists: true, Counter: true, Data: n.Append(buf[:0]), Deadline: r.expiry.At}
	v.Int, _ = ParseInt(v.Data)
	return v
}

// Joined returns the value that clients see, given the Data of Value. That is the same string, unless it
// is a HyperLogLog and has siblings that are too. Their union then has the additions of all of them.
//
// Every operation must see the union: PFADD, for one, replaces all siblings by the value that it sees.
func (o *Object) Joined(newest []byte) []byte {
	if !hll.Looks(newest) {
		return newest
	}
	union, joined := new(hll.Sketch), 0
	if union.Merge(newest) != nil {
		return newest
	}
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.Kind == String && !bytes.Equal(s.Value, newest) && union.Merge(s.Value) == nil {
			joined++
		}
	}
	if joined == 0 {
		return newest
	}
	return union.Append(nil)
}

// value returns the value of a single sibling that is not a counter.
func (s *Sibling) value(deadline int64) Value {
	if s.Kind != String {
		return Value{}
	}
	return Value{Exists: true, Data: s.Value, Deadline: deadline}
}

// Expired reports whether a deadline has passed at the given Unix time in milliseconds.
func Expired(deadline, nowMillis int64) bool { return deadline != 0 && deadline <= nowMillis }

// ParseInt parses a decimal integer by the rules of Redis: an optional minus, no plus, no leading
// zeros, no spaces.
func ParseInt(b []byte) (n int64, ok bool) {
	digits, limit, negative := b, uint64(math.MaxInt64), false
	if len(b) > 0 && b[0] == '-' {
		digits, limit, negative = b[1:], limit+1, true
	}
	if len(digits) == 0 || len(digits) > 19 || (digits[0] == '0' && len(b) > 1) {
		return 0, false
	}
	var u uint64
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		u = u*10 + uint64(c-'0')
	}
	if u > limit {
		return 0, false
	}
	if negative {
		return -int64(u), true
	}
	return int64(u), true
}

// int128 adds up counters without overflow on the way, so their order does not matter.
type int128 struct{ hi, lo uint64 }

func (s *int128) add(n int64) {
	var carry uint64
	s.lo, carry = bits.Add64(s.lo, uint64(n), 0)
	s.hi, _ = bits.Add64(s.hi, uint64(n>>63), carry)
}

// clamp returns the nearest 64-bit integer.
func (s *int128) clamp() int64 {
	switch {
	case s.hi == uint64(int64(s.lo)>>63):
		return int64(s.lo)
	case int64(s.hi) < 0:
		return math.MinInt64
	}
	return math.MaxInt64
}
