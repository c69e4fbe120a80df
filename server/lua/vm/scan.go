package vm

import (
	"fmt"
	"strings"
)

// The kinds of tokens besides keywords and symbols, whose kind is their text.
const (
	tokenName   = "<name>"
	tokenNumber = "<number>"
	tokenString = "<string>"
	tokenEnd    = "<eof>"
)

type token struct {
	kind  string
	text  string // as written
	value Value  // of a number or string
}

// scanner splits the text of a program into tokens. A copy of a scanner looks ahead.
type scanner struct {
	token    // the current one
	program  *Program
	rest     string
	line     int
	lastLine int // of the previous token
}

// Tokens returns the tokens of a text that compiles, as they are written.
func Tokens(text string) (all []string) {
	sc := scanner{rest: text}
	for sc.scan(); sc.kind != tokenEnd; sc.scan() {
		all = append(all, sc.text)
	}
	return all
}

// syntaxError is the panic that ends a compilation.
type syntaxError struct{ error }

func (sc *scanner) fail(format string, args ...any) {
	panic(syntaxError{fmt.Errorf("%s:%d: %s", sc.program.shortName(), sc.line, fmt.Sprintf(format, args...))})
}

func (sc *scanner) failNear(problem, near string) {
	if len(near) == 1 && (near[0] < ' ' || near[0] == 0x7f) {
		near = fmt.Sprintf("char(%d)", near[0])
	}
	sc.fail("%s near '%.200s'", problem, near)
}

func isDigit(c byte) bool    { return c-'0' < 10 }
func isNamePart(c byte) bool { return c|0x20-'a' < 26 || c == '_' || isDigit(c) }
func isNewline(c byte) bool  { return c == '\n' || c == '\r' }

// at returns byte i of the rest, or 0 after the end.
func (sc *scanner) at(i int) byte {
	if i < len(sc.rest) {
		return sc.rest[i]
	}
	return 0
}

func (sc *scanner) take(n int) (text string) {
	text, sc.rest = sc.rest[:n], sc.rest[n:]
	return text
}

// span returns the first position from i on whose byte is not accepted.
func (sc *scanner) span(i int, accept func(byte) bool) int {
	for i < len(sc.rest) && accept(sc.rest[i]) {
		i++
	}
	return i
}

// char takes one character. Each form of a line break is "\n".
func (sc *scanner) char() byte {
	c := sc.take(1)[0]
	if !isNewline(c) {
		return c
	}
	if isNewline(sc.at(0)) && sc.at(0) != c {
		sc.take(1)
	}
	sc.line++
	return '\n'
}

// scan reads the next token.
func (sc *scanner) scan() {
	sc.lastLine = sc.line
	sc.skipSpace()
	start := sc.rest
	switch c := sc.at(0); {
	case sc.rest == "":
		sc.token = token{kind: tokenEnd, text: tokenEnd}
		return
	case isDigit(c) || c == '.' && isDigit(sc.at(1)):
		sc.kind, sc.value = tokenNumber, Number(sc.number())
	case isNamePart(c):
		sc.kind = wordKind(sc.take(sc.span(0, isNamePart)))
	case c == '"' || c == '\'':
		sc.kind, sc.value = tokenString, Key(sc.quoted())
	case c == '[' && (sc.at(1) == '[' || sc.at(1) == '='):
		sc.kind, sc.value = tokenString, Key(sc.long("string"))
	case strings.HasPrefix(sc.rest, "..."):
		sc.kind = sc.take(3)
	case c == '.' && sc.at(1) == '.', sc.at(1) == '=' && strings.IndexByte("=~<>", c) >= 0:
		sc.kind = sc.take(2)
	default:
		sc.kind = sc.take(1)
	}
	sc.text = start[:len(start)-len(sc.rest)]
}

func wordKind(word string) string {
	switch word {
	case "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in",
		"local", "nil", "not", "or", "repeat", "return", "then", "true", "until", "while":
		return word
	}
	return tokenName
}

func (sc *scanner) skipSpace() {
	for {
		switch {
		case strings.IndexByte(Spaces, sc.at(0)) >= 0:
			sc.char()
		case strings.HasPrefix(sc.rest, "--"):
			if sc.take(2); sc.at(0) == '[' && sc.at(sc.bracket()) == '[' {
				sc.long("comment")
			} else {
				sc.take(sc.span(0, func(c byte) bool { return !isNewline(c) }))
			}
		default:
			return
		}
	}
}

func (sc *scanner) number() float64 {
	n := sc.span(0, func(c byte) bool { return isDigit(c) || c == '.' })
	if sc.at(n)|0x20 == 'e' && (sc.at(n+1) == '+' || sc.at(n+1) == '-') {
		n += 2
	}
	text := sc.take(sc.span(n, isNamePart))
	f, ok := ParseNumber(text)
	if !ok {
		sc.failNear("malformed number", text)
	}
	return f
}

func (sc *scanner) quoted() string {
	b := []byte{sc.char()} // error messages show the quote
	for {
		if sc.rest == "" {
			sc.failNear("unfinished string", tokenEnd)
		} else if isNewline(sc.at(0)) {
			sc.failNear("unfinished string", string(b))
		}
		c := sc.char()
		if c == b[0] {
			return string(b[1:])
		}
		if c == '\\' && sc.rest != "" {
			c = sc.escape(b)
		}
		b = append(b, c)
	}
}

func (sc *scanner) escape(before []byte) byte {
	c := sc.char()
	if i := strings.IndexByte("abfnrtv", c); i >= 0 {
		return "\a\b\f\n\r\t\v"[i]
	}
	if !isDigit(c) {
		return c
	}
	n := int(c - '0')
	for i := 0; i < 2 && isDigit(sc.at(0)); i++ {
		n = 10*n + int(sc.char()-'0')
	}
	if n > 0xff {
		sc.failNear("escape sequence too large", string(before))
	}
	return byte(n)
}

// bracket returns the length of a bracket with the equal signs after it.
func (sc *scanner) bracket() int { return sc.span(1, func(c byte) bool { return c == '=' }) }

// long reads a string or comment in long brackets.
func (sc *scanner) long(what string) string {
	n := sc.bracket()
	if sc.at(n) != '[' {
		sc.failNear("invalid long string delimiter", sc.take(n))
	}
	if sc.take(n + 1); isNewline(sc.at(0)) {
		sc.char()
	}
	var b []byte
	for sc.at(0) != ']' || sc.bracket() != n || sc.at(n) != ']' {
		if sc.rest == "" {
			sc.failNear("unfinished long "+what, tokenEnd)
		}
		b = append(b, sc.char())
	}
	sc.take(n + 1)
	return string(b)
}
