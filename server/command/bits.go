package command

import (
	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
)

// bitCommands returns Redis's bitmap family. Its writes make a string chunked.
func bitCommands() []*Command {
	const (
		few    = "O(log N) for each bit or field"
		all    = "O(N) in the bytes that are not zero"
		get    = "GET encoding offset"
		change = "OVERFLOW WRAP|SAT|FAIL | SET encoding offset value | INCRBY encoding offset increment"
	)
	f := elementFamily{kind: op.String, group: GroupBitmap, category: CatBitmap, complexity: few}
	ranges := f
	ranges.complexity = all
	fields := f.op("bitfield key ["+get+" | "+change+"] ...", "3.2.0", grows, keyUpdated|KeyAccess|KeyVariable, bitFields(true),
		"Reads and changes integers of any width in a string.")
	fields.KeyNote, fields.keyUseOf = "Only SET and INCRBY change the key.", bitFieldKeyUse
	combine := ranges.atomic("bitop AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE destination key ...", "2.6.0", grows, []KeySpec{keyAt(2, keyReplaced), keysFrom(3, keyRead)}, runBitOp,
		"Combines strings bit by bit, and stores the result.")
	combine.WaitOps = []*op.Op{opPackBits, opStoreBits}
	commands := []*Command{
		f.op("setbit key offset value", "2.2.0", grows, keyUpdated|KeyAccess, runSetBit, "Changes a bit, and returns its old value. Bits that are set concurrently all hold."),
		f.op("getbit key offset", "2.2.0", fastRead, keyRead, runGetBit, "Returns a bit."),
		ranges.op("bitcount key [start end [BYTE|BIT]]", "2.6.0", ReadOnly, keyRead, runBitCount, "Counts the bits that are 1."),
		ranges.op("bitpos key bit [start [end [BYTE|BIT]]]", "2.8.7", ReadOnly, keyRead, runBitPos, "Finds the first bit that is 0, or 1."),
		f.op("bitfield_ro key ["+get+"] ...", "6.0.0", fastRead, keyRead, bitFields(false), "Is `BITFIELD` with only `GET`."),
		fields, combine,
	}
	for _, c := range commands {
		if !c.Writes() {
			c.Op.Outline = true
		}
	}
	return commands
}

const textBitOffset = "ERR bit offset is not an integer or out of range"

// bitOffset parses the position of a bit, or a position in units of some bits.
func (c elementCall) bitOffset(arg []byte, unit int64) int64 {
	n, ok := resp.ParseInt64(arg)
	c.require(ok && n >= 0 && n <= (8*op.DefaultMaxValue-1)/unit, textBitOffset)
	return n * unit
}

// bits returns the key's string, of which so many bits are to be written. ok is false after an error.
func (c elementCall) bits(written int64) (b bitText, ok bool) {
	if c.failed() || refusesType(c.Call) {
		return b, false
	}
	b.text = textOf(c.Call)
	size := int((written + 7) / 8)
	return b, c.require(size <= max(b.size, c.MaxValue), textBitOffset)
}

func runSetBit(c elementCall) {
	at := c.bitOffset(c.Args[2], 1)
	c.require(string(c.Args[3]) == "0" || string(c.Args[3]) == "1", "ERR bit is not an integer or out of range")
	if b, ok := c.bits(at + 1); ok {
		c.number(int(b.get(at, 1)))
		b.set(at, 1, uint64(c.Args[3][0]-'0'), collection.Bits)
		b.notify()
	}
}

func runGetBit(c elementCall) {
	at := c.bitOffset(c.Args[2], 1)
	if b, ok := c.bits(0); ok {
		c.number(int(b.get(at, 1)))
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
	b, ok := c.bits(0)
	start, end := 0, -1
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
	b, ok := c.bits(0)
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
	from, to := b.span(int64(start), int64(end), unit)
	at := b.find(uint64(bit), from, to)
	if endless := bit == 0 && !ends; from >= to || at == to && !endless {
		at = -1
	}
	replyInt(c.Call, at)
}
