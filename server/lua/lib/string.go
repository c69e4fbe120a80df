package lib

import (
	"slices"
	"strings"

	"kvstore/server/lua/vm"
)

func stringLibrary(s *vm.State) *vm.Table {
	return Functions{
		"byte": codes, "char": char, "rep": rep, "format": format,
		"find": find, "match": match, "gmatch": gmatch, "gfind": gmatch, "gsub": gsub,
		"reverse": edit(slices.Reverse), "lower": edit(flipCase('A')), "upper": edit(flipCase('a')),
		"len": func(s *vm.State) int { return s.Return(vm.Int(len(s.StringArg(1)))) },
		"sub": func(s *vm.State) int { return s.Return(s.Copy(slice(s.StringArg(1), s.IntArg(2), s.IntArgOr(3, -1)))) },
	}.Table(s)
}

// position turns a position that counts from the end of text into one that counts from 1.
func position(text string, i int) int {
	if i < 0 {
		return max(len(text)+1+i, 0)
	}
	return i
}

func slice(text string, first, last int) string {
	first, last = max(position(text, first), 1), min(position(text, last), len(text))
	return text[min(first-1, last):last]
}

func codes(s *vm.State) int {
	text, first := s.StringArg(1), s.IntArgOr(2, 1)
	text = slice(text, first, s.IntArgOr(3, first))
	checkStack(s, len(text), "string slice too long")
	for i := range len(text) {
		s.Push(vm.Int(int(text[i])))
	}
	return len(text)
}

func char(s *vm.State) int {
	b := s.Buffer(nil)
	for i := 1; i <= s.Top(); i++ {
		c := s.IntArg(i)
		s.Check(uint(c) <= 0xff, i, "invalid value")
		b.AddBytes(byte(c))
	}
	return s.Return(b.Value())
}

func rep(s *vm.State) int {
	text, n := s.StringArg(1), max(s.IntArg(2), 0)
	s.Alloc(int(min(float64(len(text))*float64(n), 1<<48))) // the product may overflow an integer
	return s.Return(vm.String(strings.Repeat(text, n)))
}

// edit returns a function that changes a copy of its argument.
func edit(change func([]byte)) vm.Native {
	return func(s *vm.State) int {
		text := s.StringArg(1)
		s.Alloc(len(text))
		b := []byte(text)
		change(b)
		return s.Return(vm.Borrow(b))
	}
}

// flipCase changes the case of the letters from a on.
func flipCase(a byte) func([]byte) {
	return func(b []byte) {
		for i, c := range b {
			if c-a < 26 {
				b[i] ^= 0x20
			}
		}
	}
}
