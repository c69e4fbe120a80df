package lib

import (
	"strings"

	"kvstore/server/lua/vm"
)

const (
	maxCaptures = 32
	// maxChoices bounds the recursion: the repetitions and captures that one pattern may have.
	maxChoices = 1000

	noMatch = -1
	// Ends of captures that hold no text.
	openCapture     = -1
	positionCapture = -2
)

// matcher matches Lua's patterns by backtracking. That can take exponential time, so each
// comparison is a step.
type matcher struct {
	s        *vm.State
	text     string
	depth    int
	n        int // captures
	captures [maxCaptures]struct{ start, end int }
}

// search returns the first match from position at on. end is noMatch if there is none.
func (m *matcher) search(at int, pattern string, anchored bool) (start, end int) {
	for ; at <= len(m.text); at++ {
		m.n = 0
		if end = m.try(at, pattern); end != noMatch || anchored {
			return at, end
		}
	}
	return at, noMatch
}

// try returns the end of a match of the pattern that begins at a position, or noMatch.
func (m *matcher) try(at int, pattern string) int {
	if m.depth++; m.depth > maxChoices {
		m.s.Fail("pattern too complex")
	}
	for at != noMatch && pattern != "" {
		m.s.Spend(1)
		at, pattern = m.advance(at, pattern)
	}
	m.depth--
	return at
}

// advance matches the first item of the pattern. An item that may backtrack matches the rest too.
func (m *matcher) advance(at int, pattern string) (end int, rest string) {
	switch first, second := pattern[0], byteAt(pattern, 1); {
	case first == '(' && second == ')':
		return m.open(at, pattern[2:], positionCapture), ""
	case first == '(':
		return m.open(at, pattern[1:], openCapture), ""
	case first == ')':
		return m.close(at, pattern[1:]), ""
	case pattern == "$":
		return endIf(at == len(m.text), at), ""
	case first == '%' && second == 'b':
		if len(pattern) < 4 {
			m.s.Fail("unbalanced pattern")
		}
		return m.balanced(at, pattern[2], pattern[3]), pattern[4:]
	case first == '%' && second == 'f':
		if byteAt(pattern, 2) != '[' {
			m.s.Fail("missing '[' after '%%f' in pattern")
		}
		set, rest := m.cutClass(pattern[2:])
		return endIf(!inClass(set, byteAt(m.text, at-1)) && inClass(set, byteAt(m.text, at)), at), rest
	case first == '%' && isDigit(second):
		return m.backReference(at, int(second)-'1'), pattern[2:]
	}
	class, rest := m.cutClass(pattern)
	switch byteAt(rest, 0) {
	case '?':
		return m.longest(at, class, 0, 1, rest[1:]), ""
	case '*':
		return m.longest(at, class, 0, len(m.text), rest[1:]), ""
	case '+':
		return m.longest(at, class, 1, len(m.text), rest[1:]), ""
	case '-':
		return m.shortest(at, class, rest[1:]), ""
	}
	return endIf(m.has(at, class), at+1), rest
}

func endIf(ok bool, end int) int {
	if ok {
		return end
	}
	return noMatch
}

func (m *matcher) has(at int, class string) bool {
	m.s.Spend(len(class))
	return at < len(m.text) && inClass(class, m.text[at])
}

func (m *matcher) longest(at int, class string, least, most int, rest string) int {
	n := 0
	for n < most && m.has(at+n, class) {
		n++
	}
	for ; n >= least; n-- {
		if end := m.try(at+n, rest); end != noMatch {
			return end
		}
	}
	return noMatch
}

func (m *matcher) shortest(at int, class, rest string) int {
	for ; ; at++ {
		if end := m.try(at, rest); end != noMatch || !m.has(at, class) {
			return end
		}
	}
}

func (m *matcher) open(at int, rest string, kind int) int {
	if m.n == maxCaptures {
		m.s.Fail("too many captures")
	}
	m.captures[m.n].start, m.captures[m.n].end = at, kind
	m.n++
	end := m.try(at, rest)
	if end == noMatch {
		m.n--
	}
	return end
}

func (m *matcher) close(at int, rest string) int {
	i := m.n - 1
	for i >= 0 && m.captures[i].end != openCapture {
		i--
	}
	if i < 0 {
		m.s.Fail("invalid pattern capture")
	}
	m.captures[i].end = at
	end := m.try(at, rest)
	if end == noMatch {
		m.captures[i].end = openCapture
	}
	return end
}

func (m *matcher) backReference(at, i int) int {
	if i < 0 || i >= m.n || m.captures[i].end == openCapture {
		m.s.Fail("invalid capture index")
	}
	c := m.captures[i]
	if c.end == positionCapture {
		return noMatch
	}
	m.s.SpendBytes(c.end - c.start)
	return endIf(strings.HasPrefix(m.text[at:], m.text[c.start:c.end]), at+c.end-c.start)
}

func (m *matcher) balanced(at int, opening, closing byte) int {
	for depth := 0; at < len(m.text); at++ {
		m.s.Spend(1)
		switch c := m.text[at]; {
		case c == closing && depth == 1:
			return at + 1
		case c == closing && depth > 1:
			depth--
		case c == opening:
			depth++
		case depth == 0:
			return noMatch
		}
	}
	return noMatch
}

// cutClass splits off the first character, escape or set of a pattern.
func (m *matcher) cutClass(pattern string) (class, rest string) {
	n := 1
	switch pattern[0] {
	case '%':
		if n++; len(pattern) < n {
			m.s.Fail("malformed pattern (ends with '%%')")
		}
	case '[':
		if byteAt(pattern, n) == '^' {
			n++
		}
		for first := n; n == first || byteAt(pattern, n) != ']'; n++ {
			if m.s.Spend(1); n >= len(pattern) {
				m.s.Fail("malformed pattern (missing ']')")
			}
			if pattern[n] == '%' {
				n++
			}
		}
		n++
	}
	return pattern[:n], pattern[n:]
}

func inClass(class string, c byte) bool {
	switch class[0] {
	case '%':
		return inEscape(class[1], c)
	case '[':
		set, negated := strings.CutPrefix(class[1:len(class)-1], "^")
		return inSet(set, c) != negated
	}
	return class[0] == c || class[0] == '.'
}

func inSet(set string, c byte) (found bool) {
	for !found && set != "" {
		switch {
		case len(set) > 1 && set[0] == '%':
			found, set = inEscape(set[1], c), set[2:]
		case len(set) > 2 && set[1] == '-':
			found, set = set[0] <= c && c <= set[2], set[3:]
		default:
			found, set = set[0] == c, set[1:]
		}
	}
	return found
}

// inEscape reports whether c matches a percent sign with the given character after it.
func inEscape(name, c byte) (found bool) {
	letter := c|0x20-'a' < 26
	switch name | 0x20 {
	case 'a':
		found = letter
	case 'c':
		found = c < ' ' || c == 0x7f
	case 'd':
		found = isDigit(c)
	case 'l':
		found = c-'a' < 26
	case 'p':
		found = c > ' ' && c < 0x7f && !letter && !isDigit(c)
	case 's':
		found = c == ' ' || '\t' <= c && c <= '\r'
	case 'u':
		found = c-'A' < 26
	case 'w':
		found = letter || isDigit(c)
	case 'x':
		found = isDigit(c) || c|0x20-'a' < 6
	case 'z':
		found = c == 0
	default:
		return name == c
	}
	return found == (name >= 'a')
}
