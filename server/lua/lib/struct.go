package lib

import (
	"math"
	"math/bits"
	"strings"

	"kvstore/server/lua/vm"
)

func structLibrary(s *vm.State) *vm.Table {
	return Functions{"pack": packStruct, "unpack": unpackStruct, "size": structSize}.Table(s)
}

// layout reads the fields of a format one by one.
type layout struct {
	s     *vm.State
	rest  string
	order byteOrder
	align int

	// The current field. The size of a string is 0 if it varies.
	kind byte
	size int
}

var fieldSizes = map[byte]int{'b': 1, 'B': 1, 'x': 1, 'h': 2, 'H': 2, 'f': 4, 'l': 8, 'L': 8, 'T': 8, 'd': 8, 's': 0}

func layoutArg(s *vm.State) layout { return layout{s: s, rest: s.StringArg(1), align: 1} }

// next moves to the next field, and reports whether there is one.
func (l *layout) next() (found bool) {
	const widestInteger = 32
	for !found && l.rest != "" {
		l.s.Spend(1)
		switch l.kind, l.rest = l.rest[0], l.rest[1:]; l.kind {
		case ' ':
		case '<':
			l.order = littleEndian
		case '>':
			l.order = bigEndian
		case '!':
			if l.align = l.number(8); bits.OnesCount(uint(l.align)) != 1 {
				l.s.Fail("alignment %d is not a power of 2", l.align)
			}
		case 'c':
			l.size, found = l.number(1), true
		case 'i', 'I':
			if l.size, found = l.number(4), true; l.size > widestInteger {
				l.s.Fail("integral size %d is larger than limit of %d", l.size, widestInteger)
			}
		default:
			if l.size, found = fieldSizes[l.kind]; !found {
				l.s.Check(false, 1, "invalid format option '"+string(l.kind)+"'")
			}
		}
	}
	return found
}

func (l *layout) number(otherwise int) (n int) {
	if !isDigit(byteAt(l.rest, 0)) {
		return otherwise
	}
	for ; isDigit(byteAt(l.rest, 0)); l.rest = l.rest[1:] {
		l.s.Spend(1)
		if n = 10*n + int(l.rest[0]-'0'); n > math.MaxInt32 {
			l.s.Fail("integral size overflow")
		}
	}
	return n
}

// padding returns the number of bytes between an offset and the current field.
func (l *layout) padding(offset int) int {
	if l.size == 0 || l.kind == 'c' {
		return 0
	}
	unit := min(l.size, l.align)
	return (unit - offset&(unit-1)) & (unit - 1)
}

func packStruct(s *vm.State) int {
	l, b := layoutArg(s), s.Buffer(nil)
	s.Push(vm.Value{}) // the error for a missing argument calls it nil
	for arg := 2; l.next(); arg++ {
		l.order.add(&b, 0, l.padding(len(b.Bytes())))
		switch l.kind {
		case 'x':
			b.AddBytes(0)
			arg--
		case 'f':
			l.order.add(&b, uint64(math.Float32bits(float32(s.NumberArg(arg)))), l.size)
		case 'd':
			l.order.add(&b, math.Float64bits(s.NumberArg(arg)), l.size)
		case 's':
			b.Add(s.StringArg(arg))
			b.AddBytes(0)
		case 'c':
			text := s.StringArg(arg)
			if s.Check(len(text) >= l.size, arg+1, "string too short"); l.size > 0 {
				text = text[:l.size]
			}
			b.Add(text)
		default:
			l.order.add(&b, toUnsigned(s.NumberArg(arg)), l.size)
		}
	}
	return s.Return(b.Value())
}

func unpackStruct(s *vm.State) int {
	l, data, at, args := layoutArg(s), s.StringArg(2), s.IntArgOr(3, 1)-1, s.Top()
	s.Check(at != -1, 3, "offset must be 1 or greater")
	s.Check(l.rest == "" || at >= 0 && at <= len(data), 2, "data string too short")
	for ; l.next(); at += l.size {
		checkStack(s, 2, "too many results")
		if at += l.padding(at); l.kind == 'c' && l.size == 0 {
			size, ok := s.ToNumber(s.Pop())
			if !ok || s.Top() < args {
				s.Fail("format 'c0' needs a previous size")
			}
			l.size = int(vm.Truncate(size))
		}
		s.Check(l.size >= 0 && l.size <= len(data)-at, 2, "data string too short")
		switch field := data[at : at+l.size]; l.kind {
		case 'x':
		case 'f', 'd':
			s.Push(vm.Number(l.order.float(field)))
		case 'b', 'h', 'i', 'l':
			s.Push(vm.Number(float64(l.order.signed(field))))
		case 'c':
			s.Push(s.Copy(field))
		case 's':
			text, _, found := strings.Cut(data[at:], "\x00")
			if s.Push(s.Copy(text)); !found {
				s.Fail("unfinished string in data")
			}
			l.size = len(text) + 1
		default:
			s.Push(vm.Number(float64(l.order.unsigned(field))))
		}
	}
	s.Push(vm.Int(at + 1))
	return s.Top() - args
}

func structSize(s *vm.State) int {
	size := 0
	for l := layoutArg(s); l.next(); size += l.padding(size) + l.size {
		s.Check(l.kind != 's', 1, "option 's' has no fixed size")
		s.Check(l.kind != 'c' || l.size > 0, 1, "option 'c0' has no fixed size")
	}
	return s.Return(vm.Int(size))
}
