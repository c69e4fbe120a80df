package lib

import (
	"math"

	"kvstore/server/lua/vm"
)

// The first bytes of MessagePack values. A family has one for each width, in ascending order.
const (
	packFixMap   = 0x80
	packFixArray = 0x90
	packFixStr   = 0xa0
	packNil      = 0xc0
	packFalse    = 0xc2
	packTrue     = 0xc3
	packFloat32  = 0xca
	packFloat64  = 0xcb
	packUint8    = 0xcc
	packInt8     = 0xd0
	packStr8     = 0xd9
	packArray16  = 0xdc
	packMap16    = 0xde
	packNegative = 0xe0

	// maxPackDepth is the depth at which cmsgpack writes nil for a table, which ends cycles.
	maxPackDepth = 16
)

func msgpackLibrary(s *vm.State) *vm.Table {
	return Functions{
		"pack":         packMessages,
		"unpack":       func(s *vm.State) int { return unpackMessages(s, 0, 0) },
		"unpack_one":   func(s *vm.State) int { return unpackMessages(s, 1, s.IntArgOr(2, 0)) },
		"unpack_limit": func(s *vm.State) int { return unpackMessages(s, s.IntArg(2), s.IntArgOr(3, 0)) },
	}.Table(s)
}

type packer struct {
	vm.Buffer
	s *vm.State
}

func packMessages(s *vm.State) int {
	s.Check(s.Top() > 0, 0, "MessagePack pack needs input.")
	p := packer{s.Buffer(nil), s}
	for i := 1; i <= s.Top(); i++ {
		p.value(s.Arg(i), 0)
	}
	return s.Return(p.Value())
}

func (p *packer) value(v vm.Value, depth int) {
	switch kind := v.Kind(); {
	case kind == vm.KindBool && v.Truth():
		p.AddBytes(packTrue)
	case kind == vm.KindBool:
		p.AddBytes(packFalse)
	case kind == vm.KindNumber:
		p.number(v.Num())
	case kind == vm.KindString:
		p.header(len(v.Str()), packFixStr, 32, packStr8, 1)
		p.Add(v.Str())
	case kind == vm.KindTable && depth < maxPackDepth:
		p.table(v.Table(), depth+1)
	default:
		p.AddBytes(packNil)
	}
}

func (p *packer) table(t *vm.Table, depth int) {
	n, last := countKeys(p.s, t)
	if n == last {
		p.header(n, packFixArray, 16, packArray16, 2)
		for i := range n {
			p.value(t.Get(p.s, vm.Int(i+1)), depth)
		}
		return
	}
	p.header(n, packFixMap, 16, packMap16, 2)
	for key, v := range t.All(p.s) {
		p.value(key, depth)
		p.value(v, depth)
	}
}

func (p *packer) number(f float64) {
	switch n := vm.Truncate(f); {
	case float64(n) != f && float64(float32(f)) == f:
		p.smallest(packFloat32, 4, uint64(math.Float32bits(float32(f))), 0)
	case float64(n) != f:
		p.smallest(packFloat64, 8, math.Float64bits(f), 0)
	case -32 <= n && n < 128:
		p.AddBytes(byte(n))
	case n > 0:
		p.smallest(packUint8, 1, uint64(n), uint64(n))
	default:
		p.smallest(packInt8, 1, uint64(n), uint64(^n)<<1)
	}
}

// header writes a length: within the byte fixed if it is below limit, or else after a family's byte.
func (p *packer) header(n int, fixed byte, limit int, family byte, width int) {
	if n < limit {
		p.AddBytes(fixed | byte(n))
	} else {
		p.smallest(family, width, uint64(n), uint64(n))
	}
}

// smallest writes n in the first format of a family that is wide enough for the given magnitude.
func (p *packer) smallest(family byte, width int, n, magnitude uint64) {
	for magnitude>>(8*width) != 0 {
		family, width = family+1, 2*width
	}
	p.AddBytes(family)
	bigEndian.add(&p.Buffer, n, width)
}

type unpacker struct {
	s    *vm.State
	rest string
}

// unpackMessages returns the next offset and up to limit values. With two zeros it returns all
// values and no offset.
func unpackMessages(s *vm.State, limit, offset int) int {
	text, all := s.StringArg(1), limit == 0 && offset == 0
	if offset < 0 || limit < 0 {
		s.Fail("Invalid request to unpack with offset of %d and limit of %d.", offset, len(text))
	} else if offset > len(text) {
		s.Fail("Start offset %d greater than input length %d.", offset, len(text))
	}
	s.SetTop(1)
	u := unpacker{s, text[offset:]}
	for n := 0; u.rest != "" && (all || n < limit); n++ {
		u.value()
	}
	if offset = len(text) - len(u.rest); u.rest == "" {
		offset = -1
	}
	if !all {
		s.Insert(2, vm.Int(offset))
	}
	return s.Top() - 1
}

func (u *unpacker) take(n uint64) (part string) {
	if n > uint64(len(u.rest)) {
		u.s.Fail("Missing bytes in input.")
	}
	part, u.rest = u.rest[:n], u.rest[n:]
	return part
}

func (u *unpacker) unsigned(width uint64) uint64 { return bigEndian.unsigned(u.take(width)) }

// value pushes the next value. The limit of the stack bounds the recursion.
func (u *unpacker) value() {
	checkStack(u.s, 1, "too many return values at once; use unpack_one or unpack_limit instead.")
	var v vm.Value
	switch c := u.unsigned(1); {
	case c < packFixMap || c >= packNegative:
		v = vm.Int(int(int8(c)))
	case c < packFixStr:
		v = u.table(c%16, c < packFixArray)
	case c < packNil:
		v = u.s.Copy(u.take(c - packFixStr))
	case c == packNil:
	case c == packFalse, c == packTrue:
		v = vm.Bool(c == packTrue)
	case c == packFloat32, c == packFloat64:
		v = vm.Number(bigEndian.float(u.take(4 << (c - packFloat32))))
	case c-packUint8 < 4:
		v = vm.Number(float64(int64(u.unsigned(1 << (c - packUint8))))) // wraps as in Redis
	case c-packInt8 < 4:
		v = vm.Number(float64(bigEndian.signed(u.take(1 << (c - packInt8)))))
	case c-packStr8 < 3:
		v = u.s.Copy(u.take(u.unsigned(1 << (c - packStr8))))
	case c >= packArray16:
		v = u.table(u.unsigned(2<<(c%2)), c >= packMap16)
	default:
		u.s.Fail("Bad data format in input.")
	}
	u.s.Push(v)
}

func (u *unpacker) table(n uint64, isMap bool) vm.Value {
	t := u.s.NewTable(0, 0)
	u.s.Push(t.Value())
	for i := range n {
		if isMap {
			u.value()
		} else {
			u.s.Push(vm.Int(int(i) + 1))
		}
		u.value()
		u.s.PopPair(t)
	}
	return u.s.Pop()
}
