package command

import (
	"math"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
	"kvstore/storage/pieces"
)

const (
	textNotFloat    = "ERR value is not a valid float"
	textNotPositive = "ERR value is out of range, must be positive"
	textNotNegated  = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"
)

// elementCall is a call of a command of an elementFamily. The command parses its
// arguments and then opens the key. The first error becomes the reply, and open returns nil after it.
// So errors come in the order of Redis.
type elementCall struct {
	*op.Call
	kind op.Type
}

func (c elementCall) failed() bool { return len(c.Out) > 0 }

// require fails the call with an error unless ok is true. It returns ok.
func (c elementCall) require(ok bool, text string) bool {
	if !ok && !c.failed() {
		replyError(c.Call, text)
	}
	return ok
}

func (c elementCall) syntax(ok bool) bool { return c.require(ok, resp.ErrTextSyntax) }

func (c elementCall) arity(ok bool, name string) {
	if !ok {
		c.require(false, "ERR wrong number of arguments for '"+name+"' command")
	}
}

func (c elementCall) integer(arg []byte) int {
	return c.atLeast(math.MinInt, arg, resp.ErrTextNotInteger)
}

func (c elementCall) atLeast(least int, arg []byte, text string) int {
	n, ok := resp.ParseInt64(arg)
	c.require(ok && n >= int64(least), text)
	return int(n)
}

func (c elementCall) float(arg []byte, text string) float64 {
	f, ok := resp.ParseDouble(arg)
	c.require(ok, text)
	return f
}

// either parses one of two keywords, and reports whether it is the first.
func (c elementCall) either(arg []byte, first, second string) bool {
	c.syntax(equalFold(arg, first) || equalFold(arg, second))
	return equalFold(arg, first)
}

// open returns the elements of the key, or nil if the call has failed or the key has another type.
func (c elementCall) open() *collection.Copy {
	if !c.failed() && c.Exists && c.Type() != c.kind {
		replyWrongType(c.Call)
	}
	if c.failed() {
		return nil
	}
	return c.Collection(c.kind)
}

// text is open for a string. A missing key is the empty string.
func (c elementCall) text() (value []byte, ok bool) {
	if c.failed() || refusesType(c.Call) {
		return nil, false
	}
	return c.Text(), true
}

// notify names the keyspace event of the call, if it has edited the collection.
func (c elementCall) notify(event string) {
	if col := c.Collection(c.kind); col.Edited() {
		if c.Notify(typeOf(c.kind).events, event); col.Len() == 0 {
			c.Notify(op.EventGeneric, "del")
		}
	}
}

func (c elementCall) number(n int)    { replyInt(c.Call, int64(n)) }
func (c elementCall) ok()             { c.Out = redcon.AppendOK(c.Out) }
func (c elementCall) array(n int)     { c.Out = redcon.AppendArray(c.Out, n) }
func (c elementCall) bulk(b []byte)   { c.Out = resp.AppendBulk(c.Out, b) }
func (c elementCall) score(f float64) { c.Out = resp.AppendDouble(c.Out, c.Proto, f) }
func (c elementCall) null()           { c.Out = resp.AppendNull(c.Out, c.Proto) }
func (c elementCall) nullArray()      { c.Out = resp.AppendNullArray(c.Out, c.Proto) }

// replyTooLong replaces a reply that has outgrown the limit by an error, and reports whether it did.
// Commands that can repeat an element need it, because the collection does not bound their reply.
func (c elementCall) replyTooLong() bool {
	const framing = 1 << 10                                            // so that the longest value fits
	if len(c.Out) > op.Large && cap(c.Out)-len(c.Out) < len(c.Out)/8 { // it would soon grow unseen
		c.ReserveReply(len(c.Out))
		c.Out = pieces.Grow(c.Out, len(c.Out)/2)
	}
	if len(c.Out) <= op.DefaultMaxValue+framing {
		return false
	}
	c.Out = nil
	replyError(c.Call, "ERR the reply is larger than 512 MiB")
	return true
}

// format appends an element to a reply.
type format = func(out []byte, e collection.Element) []byte

func asName(out []byte, e collection.Element) []byte  { return resp.AppendBulk(out, e.Name) }
func asValue(out []byte, e collection.Element) []byte { return resp.AppendBulk(out, e.Value) }
func asField(out []byte, e collection.Element) []byte { return asValue(asName(out, e), e) }

// asScored has the score as a string.
func asScored(out []byte, e collection.Element) []byte {
	return resp.AppendDouble(asName(out, e), 2, e.Score)
}

// beginNames begins an array of n names, and returns their format. With pairs, each has its value or
// score: in an array of its own in RESP3.
func (c elementCall) beginNames(n int, pairs bool) format {
	if pairs && c.Proto < 3 {
		n *= 2
	}
	c.array(n)
	return c.namesFormat(pairs)
}

func (c elementCall) namesFormat(pairs bool) format {
	switch {
	case !pairs:
		return asName
	case typeOf(c.kind).valued && c.Proto < 3:
		return asField
	case typeOf(c.kind).valued:
		return func(out []byte, e collection.Element) []byte { return asField(redcon.AppendArray(out, 2), e) }
	case c.Proto < 3:
		return asScored
	}
	return func(out []byte, e collection.Element) []byte {
		return resp.AppendDouble(asName(redcon.AppendArray(out, 2), e), 3, e.Score)
	}
}

// indexRange returns the elements from start to stop. Negative indexes count from the end.
func indexRange(start, stop, length int) (from, n int) {
	if start < 0 {
		start = max(start+length, 0)
	}
	if stop < 0 {
		stop += length
	}
	if stop = min(stop, length-1); start > stop {
		return 0, 0
	}
	return start, stop - start + 1
}

// endRange returns up to count elements at the start of a collection, or at its end.
func endRange(col *collection.Copy, count int, last bool) (from, n int) {
	if n = min(count, col.Len()); last {
		from = col.Len() - n
	}
	return from, n
}

func runLength(c elementCall) {
	if col := c.open(); col != nil {
		c.number(col.Len())
	}
}

// lookUpOne returns a command that replies about one name, lookUpEach one with an array for several.
func lookUpOne(reply func(elementCall, *collection.Copy, []byte)) func(elementCall) {
	return func(c elementCall) {
		if col := c.open(); col != nil {
			reply(c, col, c.Args[2])
		}
	}
}

func lookUpEach(reply func(elementCall, *collection.Copy, []byte)) func(elementCall) {
	return func(c elementCall) {
		if col := c.open(); col != nil {
			c.array(len(c.Args) - 2)
			for _, name := range c.Args[2:] {
				if reply(c, col, name); c.replyTooLong() {
					return
				}
			}
		}
	}
}

func replyHasName(c elementCall, col *collection.Copy, name []byte) {
	_, ok := col.Get(name)
	replyBool(c.Call, ok)
}

// removeNames returns HDEL, SREM or ZREM.
func removeNames(event string) func(elementCall) {
	return func(c elementCall) {
		if col := c.open(); col != nil {
			before := col.Len()
			for _, name := range c.Args[2:] {
				col.Remove(name)
			}
			c.number(before - col.Len())
			c.notify(event)
		}
	}
}
