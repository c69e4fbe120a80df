package command

import (
	"math"
	"math/big"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/resp"
)

func incrExCommand() *Command {
	const synopsis = "increx key [BYFLOAT amount | BYINT increment] [SATURATE] [LBOUND lowerbound] [UBOUND upperbound] " +
		"[EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST] [ENX]"
	f := newStrings("O(1)")
	return f.op(synopsis, "8.8.0", fastGrows, keyUpdated|KeyAccess, runIncrEx,
		"Increments a number within bounds, and sets its TTL. Returns the value and the applied increment. From Redis 8.8.")
}

// boundedStep is the arithmetic of INCREX. Its numbers are long doubles, in which the sum of two integers is exact too.
type boundedStep struct {
	by, least, most    *big.Float
	isFloat, saturates bool
}

// parse returns nil unless a text is a number of the step's kind.
func (s *boundedStep) parse(text []byte) *big.Float {
	if s.isFloat {
		x, _ := resp.ParseLongDouble(text) // each caller has its own error
		return x
	}
	if n, ok := resp.ParseInt64(text); ok {
		return longDouble(n)
	}
	return nil
}

func longDouble(n int64) *big.Float { return new(big.Float).SetInt64(n) }

// limits returns the range of the step's kind.
func (s *boundedStep) limits() (least, most *big.Float) {
	if s.isFloat {
		most = resp.MaxLongDouble()
		return new(big.Float).Neg(most), most
	}
	return longDouble(math.MinInt64), longDouble(math.MaxInt64)
}

func (s *boundedStep) fits(x *big.Float) bool {
	least, most := s.limits()
	return x.Cmp(least) >= 0 && x.Cmp(most) <= 0
}

// from returns the value that follows another one, or nil if the bounds forbid the step.
func (s *boundedStep) from(value *big.Float) *big.Float {
	sum := new(big.Float).Add(value, s.by)
	switch isLow, isHigh := sum.Cmp(s.least) < 0, sum.Cmp(s.most) > 0; {
	case !isLow && !isHigh:
		return sum
	case !s.saturates:
		return nil
	case isLow:
		return s.least
	}
	return s.most
}

// wording chooses the text of an error by the step's kind.
func (s *boundedStep) wording(ofInteger, ofFloat string) string {
	if s.isFloat {
		return ofFloat
	}
	return ofInteger
}

func (s *boundedStep) textOfBad(what string) string {
	return "ERR " + what + s.wording(" is not an integer or out of range", " is not a valid float")
}

func (s *boundedStep) reply(c *op.Call, value, applied *big.Float) {
	c.Out = redcon.AppendArray(c.Out, 2)
	for _, x := range [...]*big.Float{value, applied} {
		if s.isFloat {
			c.Out = resp.AppendLongDouble(c.Out, c.Proto, x)
		} else {
			replyInt(c, wholePart(x))
		}
	}
}

func wholePart(x *big.Float) int64 {
	n, _ := x.Int64()
	return n
}

func runIncrEx(call elementCall) {
	var o incrExOptions
	c := call.Call
	if !o.parseAll(c) || refusesType(c) {
		return
	}
	switch value := o.parse(numberOrZero(c)); {
	case value == nil:
		replyError(c, o.textOfBad("value"))
	case value.IsInf():
		replyError(c, "ERR value cannot be Infinity")
	default:
		o.apply(c, value)
	}
}

// apply increments the key's value, and replies.
func (o *incrExOptions) apply(c *op.Call, value *big.Float) {
	next := o.from(value)
	if next == nil {
		o.reply(c, value, longDouble(0))
		return
	}
	applied := new(big.Float).Sub(next, value)
	if !o.fits(applied) {
		replyError(c, o.wording("ERR applied increment would overflow", "ERR applied increment would be Infinity"))
		return
	}
	o.reply(c, next, applied)
	hasDeadline := c.Exists && c.Deadline != 0
	expires := o.deadline != 0 && !(o.keepsDeadline && hasDeadline)
	switch {
	case expires && o.deadline <= c.Now:
		if c.Exists {
			deleteKey(c)
		}
		return
	case o.isFloat:
		c.Buf = resp.FormatLongDouble(c.Buf[:0], next)
		addUpTo(c, numberOrZero(c), c.Buf)
	default:
		addTo(c, wholePart(value), wholePart(applied))
	}
	if expires {
		c.AlsoExpire(o.deadline)
		c.Notify(op.EventGeneric, "expire")
	} else if o.timing == optPersist && hasDeadline {
		c.AlsoExpire(0)
		c.Notify(op.EventGeneric, "persist")
	}
}
