package lib

import (
	"strings"

	"kvstore/server/lua/vm"
)

// capture returns capture i of the match from start to end. Without captures, the match is the first.
func (m *matcher) capture(i, start, end int) vm.Value {
	if i < m.n {
		start, end = m.captures[i].start, m.captures[i].end
	} else if i > 0 {
		m.s.Fail("invalid capture index")
	}
	switch end {
	case openCapture:
		m.s.Fail("unfinished capture")
	case positionCapture:
		return vm.Int(start + 1)
	}
	return m.s.Copy(m.text[start:end])
}

// push pushes the first n captures and returns n.
func (m *matcher) push(n, start, end int) int {
	for i := range n {
		m.s.Push(m.capture(i, start, end))
	}
	return n
}

// searchArgs returns the arguments of find and match. at counts from 0.
func searchArgs(s *vm.State) (text, pattern string, at int) {
	text, pattern = s.StringArg(1), s.StringArg(2)
	return text, pattern, min(max(position(text, s.IntArgOr(3, 1))-1, 0), len(text))
}

func find(s *vm.State) int {
	text, pattern, at := searchArgs(s)
	s.SpendBytes(len(pattern))
	m := matcher{s: s, text: text}
	var start, end int
	if s.Arg(4).Truth() || !strings.ContainsAny(pattern, "^$*+?.([%-") {
		start, end = m.searchPlain(at, pattern)
	} else {
		pattern, anchored := strings.CutPrefix(pattern, "^")
		start, end = m.search(at, pattern, anchored)
	}
	if end == noMatch {
		return s.Return(vm.Value{})
	}
	return s.Return(vm.Int(start+1), vm.Int(end)) + m.push(m.n, start, end)
}

// searchPlain searches in windows, because strings.Index can take quadratic time and cannot be
// interrupted.
func (m *matcher) searchPlain(at int, part string) (start, end int) {
	const window = 64
	for ; at+len(part) <= len(m.text); at += window {
		m.s.Spend(1 + len(part))
		if i := strings.Index(m.text[at:min(at+window+len(part), len(m.text))], part); i >= 0 {
			return at + i, at + i + len(part)
		}
	}
	return at, noMatch
}

func match(s *vm.State) int {
	text, pattern, at := searchArgs(s)
	pattern, anchored := strings.CutPrefix(pattern, "^")
	m := matcher{s: s, text: text}
	start, end := m.search(at, pattern, anchored)
	if end == noMatch {
		return s.Return(vm.Value{})
	}
	return m.push(max(m.n, 1), start, end)
}

func gmatch(s *vm.State) int {
	text, pattern, at := s.StringArg(1), s.StringArg(2), 0
	return s.Return(s.NewNative(func(s *vm.State) int {
		m := matcher{s: s, text: text}
		start, end := m.search(at, pattern, false)
		if end == noMatch {
			return 0
		}
		at = max(end, start+1)
		return m.push(max(m.n, 1), start, end)
	}, s.Arg(1), s.Arg(2)))
}

func gsub(s *vm.State) int {
	m := matcher{s: s, text: s.StringArg(1)}
	pattern, anchored := strings.CutPrefix(s.StringArg(2), "^")
	with, most := s.Arg(3), s.IntArgOr(4, len(m.text)+1)
	s.Check(with.IsText() || with.Kind() == vm.KindTable || with.Kind() == vm.KindFunction, 3, "string/function/table expected")
	if anchored {
		most = min(most, 1)
	}
	b, copied, n := s.Buffer(nil), 0, 0
	for at := 0; n < most; n++ {
		start, end := m.search(at, pattern, anchored)
		if end == noMatch {
			break
		}
		if b.Add(m.text[copied:start]); with.IsText() {
			m.expand(&b, with.String(), start, end)
		} else {
			b.Add(m.lookUp(with, start, end))
		}
		copied, at = end, max(end, start+1)
	}
	b.Add(m.text[copied:])
	return s.Return(b.Value(), vm.Int(n))
}

// expand adds a replacement in which %0 to %9 stand for the match and its captures.
func (m *matcher) expand(b *vm.Buffer, template string, start, end int) {
	for {
		literal, rest, found := strings.Cut(template, "%")
		if b.Add(literal); !found {
			return
		}
		switch c := byteAt(rest, 0); {
		case c == '0':
			b.Add(m.text[start:end])
		case isDigit(c):
			b.Add(m.capture(int(c-'1'), start, end).String())
		default:
			b.AddBytes(c)
		}
		template = rest[min(len(rest), 1):]
	}
}

// lookUp returns the replacement that a table or a function has for the match.
func (m *matcher) lookUp(with vm.Value, start, end int) string {
	var v vm.Value
	if with.Kind() == vm.KindTable {
		v = m.s.Index(with, m.capture(0, start, end))
	} else {
		m.s.Push(with)
		v = m.s.CallPushed(m.push(max(m.n, 1), start, end))
	}
	if !v.Truth() {
		return m.text[start:end]
	}
	if !v.IsText() {
		m.s.Fail("invalid replacement value (a %s)", v.Kind())
	}
	return v.String()
}
