package document

import (
	"bytes"
	"regexp"
	"regexp/syntax"
	"strings"
)

const (
	// maxPattern bounds the bytes of a regular expression.
	maxPattern = 1 << 10
	// The steps to compile a byte of a pattern, which may name a class of Unicode, and an instruction. They are
	// also about the bytes of memory.
	patternSteps, instructionSteps = 4 << 10, 256
)

// The dialects convert a pattern to the syntax of Go.
func asWritten(pattern string) string { return pattern }
func wholly(pattern string) string    { return `^(?:` + anywhere(pattern) + `)$` }

// anywhere converts a pattern of RFC 9485, whose dot matches neither of the two line breaks.
func anywhere(pattern string) string {
	var out strings.Builder
	escaped, inClass := false, false
	for _, r := range pattern {
		switch {
		case escaped || r == '\\':
			escaped = !escaped
		case r == '[' || r == ']':
			inClass = r == '['
		case r == '.' && !inClass:
			out.WriteString(`[^\n\r]`)
			continue
		}
		out.WriteRune(r)
	}
	return out.String()
}

// matcher tests whether a text matches a pattern. An invalid pattern matches nothing, as the RFC demands.
func (w *Work) matcher(dialect func(string) string) func(text, pattern []byte) bool {
	var last []byte
	var compiled *regexp.Regexp
	var size int
	isString := func(value []byte) bool { return value != nil && KindOf(value) == String }
	return func(t, p []byte) bool {
		if !isString(t) || !isString(p) {
			return false
		}
		if len(p) > maxPattern {
			Abort("a regular expression may have 1 KiB")
		}
		if !bytes.Equal(p, last) {
			compiled, size = w.compile(dialect(string(Unquote(p))))
			last = p
		}
		w.spend(size * len(t))
		return compiled != nil && compiled.Match(Unquote(t))
	}
}

// compile returns a regular expression, or nil, and about the number of its instructions.
func (w *Work) compile(pattern string) (_ *regexp.Regexp, size int) {
	w.spend(patternSteps * len(pattern))
	w.reserve(patternSteps * len(pattern))
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, 0
	}
	size = instructions(tree)
	w.asked += size
	w.spend(instructionSteps * size)
	w.reserve(instructionSteps * size)
	compiled, _ := regexp.Compile(pattern)
	return compiled, size
}

func instructions(tree *syntax.Regexp) int {
	n := 1
	if tree.Op == syntax.OpLiteral {
		n = len(tree.Rune)
	}
	for _, sub := range tree.Sub {
		n += instructions(sub)
	}
	if tree.Op == syntax.OpRepeat {
		n *= max(tree.Min, tree.Max, 1)
	}
	return n
}
