package command

import (
	"crypto/subtle"
	"slices"

	"kvstore/cluster/op"
	"kvstore/resp"
	"kvstore/storage/pieces"
)

// bitCommands returns Redis's bitmap family. A bitmap is a plain string.
func bitCommands() []*Command {
	const (
		whole  = "O(N) in the length of the value"
		get    = "GET encoding offset"
		change = "OVERFLOW WRAP|SAT|FAIL | SET encoding offset value | INCRBY encoding offset increment"
	)
	f := elementFamily{kind: op.String, group: GroupBitmap, category: CatBitmap, complexity: whole, protocol: 9}
	fields := f.op("bitfield key ["+get+" | "+change+"] ...", "3.2.0", grows, keyUpdated|KeyAccess|KeyVariable, bitFields(true),
		"Reads and changes integers of any width in a string, which may grow to 16 MiB.")
	fields.KeyNote, fields.keyUseOf = "Only SET and INCRBY change the key.", bitFieldKeyUse
	combine := f.atomic("bitop AND|OR|XOR|NOT destination key ...", "2.6.0", grows, []KeySpec{keyAt(2, keyReplaced), keysFrom(3, keyRead)}, runBitOp,
		"Combines strings bit by bit, and stores the result.")
	return []*Command{
		f.op("setbit key offset value", "2.2.0", grows, keyUpdated|KeyAccess, runSetBit, "Changes a bit, and returns its old value. The string may grow to 16 MiB."),
		f.op("getbit key offset", "2.2.0", fastRead, keyRead, runGetBit, "Returns a bit."),
		f.op("bitcount key [start end [BYTE|BIT]]", "2.6.0", ReadOnly, keyRead, runBitCount, "Counts the bits that are 1."),
		f.op("bitpos key bit [start [end [BYTE|BIT]]]", "2.8.7", ReadOnly, keyRead, runBitPos, "Finds the first bit that is 0, or 1."),
		f.op("bitfield_ro key ["+get+"] ...", "6.0.0", fastRead, keyRead, bitFields(false), "Is `BITFIELD` with only `GET`."),
		fields, combine,
	}
}

const (
	// maxBitmap is the length up to which a bit command extends a string. Each write stores and sends the
	// whole value, so one small command could otherwise cost seconds and gigabytes.
	maxBitmap         = 16 << 20
	textBitmapTooLong = "ERR bit offset is out of range: SETBIT and BITFIELD extend a string to at most 16 MiB"
	textBitOffset     = "ERR bit offset is not an integer or out of range"
)

// bitOffset parses the position of a bit, or a position in units of some bits.
func (c elementCall) bitOffset(arg []byte, unit int64) int64 {
	n, ok := resp.ParseInt64(arg)
	c.require(ok && n >= 0 && n <= (8*op.DefaultMaxValue-1)/unit, textBitOffset)
	return n * unit
}

// editBits returns a copy of the key's string that has at least so many bits, or nil after an error.
func (c elementCall) editBits(bits int64) bitmap {
	value, ok := c.text()
	size := max(int((bits+7)/8), len(value))
	if !ok || size > len(value) && !(c.require(size <= c.MaxValue, textBitOffset) && c.require(size <= maxBitmap, textBitmapTooLong)) {
		return nil
	}
	c.Buf = append(pieces.Append(slices.Grow(c.Buf[:0], size), value), make([]byte, size-len(value))...)
	return c.Buf
}

// putBits stores the result of editBits, if that has grown or changed.
func (c elementCall) putBits(b bitmap, changed bool) {
	if changed || !c.Exists || len(b) > len(c.Value) {
		c.Put(b, currentDeadline(c.Call))
		c.Notify(op.EventString, "setbit")
	}
}

func runSetBit(c elementCall) {
	at := c.bitOffset(c.Args[2], 1)
	c.require(string(c.Args[3]) == "0" || string(c.Args[3]) == "1", "ERR bit is not an integer or out of range")
	if b := c.editBits(at + 1); b != nil {
		old, bit := b.read(at, 1), uint64(c.Args[3][0]-'0')
		b.write(at, 1, bit)
		c.putBits(b, bit != old)
		c.number(int(old))
	}
}

func runGetBit(c elementCall) {
	at := c.bitOffset(c.Args[2], 1)
	if value, ok := c.text(); ok {
		c.number(int(bitmap(value).read(at, 1)))
	}
}

// bitUnit parses BYTE or BIT, if there is an argument at a position, and returns the bits of that unit.
func (c elementCall) bitUnit(at int) int64 {
	if len(c.Args) > at && c.either(c.Args[at], "bit", "byte") {
		return 1
	}
	return 8
}

func runBitCount(c elementCall) {
	value, ok := c.text()
	b, start, end := bitmap(value), 0, -1
	if !ok {
		return
	}
	if c.Exists && len(c.Args) > 2 && c.syntax(len(c.Args) == 4 || len(c.Args) == 5) {
		start, end = c.integer(c.Args[2]), c.integer(c.Args[3])
	}
	count := int64(0)
	if c.Exists && (end >= 0 || start <= end || start >= 0) {
		count = b.count(b.span(int64(start), int64(end), c.bitUnit(4)))
	}
	if !c.failed() {
		replyInt(c.Call, count)
	}
}

func runBitPos(c elementCall) {
	bit := c.integer(c.Args[2])
	c.require(bit == 0 || bit == 1, "ERR The bit argument must be 1 or 0.")
	value, ok := c.text()
	if !ok {
		return
	}
	if !c.Exists {
		c.number(-bit) // all bits are 0
		return
	}
	start, end := 0, -1
	if c.syntax(len(c.Args) <= 6) && len(c.Args) > 3 {
		start = c.integer(c.Args[3])
	}
	unit, ends := c.bitUnit(5), len(c.Args) > 4
	if ends {
		end = c.integer(c.Args[4])
	}
	if c.failed() {
		return
	}
	from, to := bitmap(value).span(int64(start), int64(end), unit)
	at := bitmap(value).find(uint64(bit), from, to)
	if endless := bit == 0 && !ends; from >= to || at == to && !endless {
		at = -1
	}
	replyInt(c.Call, at)
}

func runBitOp(c *keysCall) {
	how := keywordIndex(c.Args[1], "and", "or", "xor", "not")
	const and, or, xor, not = 0, 1, 2, 3
	c.syntax(how >= 0)
	c.require(how != not || len(c.Args) == 4, "ERR BITOP NOT must be called with a single source key.")
	result, _ := c.get(c.Args[3])
	for _, key := range c.Args[4:] {
		other, _ := c.get(key)
		if len(other) > len(result) {
			result, other = other, result
		}
		switch how {
		case and:
			for i, b := range other {
				result[i] &= b
			}
			clear(result[len(other):])
		case or:
			for i, b := range other {
				result[i] |= b
			}
		case xor:
			subtle.XORBytes(result, result, other)
		}
	}
	for i := 0; how == not && i < len(result); i++ {
		result[i] = ^result[i]
	}
	if len(result) == 0 {
		c.command("del", c.Args[2])
	} else {
		c.command("set", c.Args[2], result)
	}
	if !c.failed() {
		c.number(len(result))
	}
}
