package command

import (
	"math"
	"strconv"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/resp"
)

func runIncr(c *op.Call) { count(c, 1) }
func runDecr(c *op.Call) { count(c, -1) }

func runIncrBy(c *op.Call) {
	delta, ok := resp.ParseInt64(c.Args[2])
	if !ok {
		replyError(c, resp.ErrTextNotInteger)
		return
	}
	count(c, delta)
}

func runDecrBy(c *op.Call) {
	delta, ok := resp.ParseInt64(c.Args[2])
	switch {
	case !ok:
		replyError(c, resp.ErrTextNotInteger)
	case delta == math.MinInt64: // -MinInt64 does not fit in 64 bits
		replyError(c, resp.ErrTextDecrOverflow)
	default:
		count(c, -delta)
	}
}

// count adds delta to the key as a counter, so that concurrent increments on other nodes are kept.
// The reply is the sum that this replica sees.
func count(c *op.Call, delta int64) {
	if refusesType(c) {
		return
	}
	var value int64
	if c.Exists {
		var ok bool
		if value, ok = resp.ParseInt64(numberText(c)); !ok {
			replyError(c, resp.ErrTextNotInteger)
			return
		}
	}
	if overflows(value, delta) {
		replyError(c, resp.ErrTextOverflow)
		return
	}
	addTo(c, value, delta)
	replyInt(c, value+delta)
}

// addTo is the effect of an increment of the key's value.
func addTo(c *op.Call, value, delta int64) {
	if c.Chunked() == nil && fitsCounter(c.Object, delta) {
		c.Add(delta)
	} else {
		c.Buf = strconv.AppendInt(c.Buf[:0], value+delta, 10)
		c.Alter(c.Buf)
	}
	c.Notify(op.EventString, "incrby")
}

// numberText returns the key's string, or nothing if it is chunked and too long for a number.
func numberText(c *op.Call) []byte {
	if c.Chunked() != nil && textOf(c).size > mostRewritten {
		return nil
	}
	return c.Text()
}

// fitsCounter reports whether delta fits the sum of increments of each node. Such a sum can be
// close to overflow while the key's value, the total of all sums, is not. In that case count writes
// the value as a plain string, and the sums start again from zero.
func fitsCounter(o *vclock.Object, delta int64) bool {
	for i := range o.Siblings {
		s := &o.Siblings[i]
		if s.Kind == vclock.Counter && overflows(s.Delta, delta) {
			return false
		}
	}
	return true
}

func overflows(a, b int64) bool {
	return b < 0 && a < math.MinInt64-b || b > 0 && a > math.MaxInt64-b
}

func numberOrZero(c *op.Call) []byte {
	if c.Exists {
		return numberText(c)
	}
	return []byte("0")
}

func runIncrByFloat(c *op.Call) {
	value := numberOrZero(c)
	sum, err := resp.AddFloat(c.Buf[:0], value, c.Args[2])
	if err != nil {
		replyError(c, "ERR "+err.Error())
		return
	}
	c.Buf = sum
	addUpTo(c, value, sum)
	c.Out = redcon.AppendBulk(c.Out, sum)
}

// addUpTo is addTo for any numbers.
func addUpTo(c *op.Call, value, sum []byte) {
	if delta, ok := wholeStep(value, sum); ok && c.Chunked() == nil && fitsCounter(c.Object, delta) {
		c.Add(delta)
	} else {
		c.AddUpTo(sum)
	}
	c.Notify(op.EventString, "incrbyfloat")
}

// wholeStep returns the difference of two numbers, if both are integers. Every release can store such an increment
// as a counter.
func wholeStep(from, to []byte) (delta int64, ok bool) {
	a, isWhole := resp.ParseInt64(from)
	b, staysWhole := resp.ParseInt64(to)
	fits := a != math.MinInt64 && !overflows(b, -a)
	return b - a, isWhole && staysWhole && fits
}
