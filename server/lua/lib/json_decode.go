package lib

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"kvstore/server/lua/vm"
)

// jsonDecoder reads JSON as cjson does, which differs from encoding/json: strings are bytes, and
// numbers are those of C.
type jsonDecoder struct {
	*jsonOptions
	s    *vm.State
	text string
	at   int

	// The latest token, or the problem with it, in the words of cjson's errors.
	token  string
	start  int
	scalar vm.Value // nil unless the token is a whole value
}

var jsonSymbols = [256]string{
	0: "T_END", '{': "T_OBJ_BEGIN", '}': "T_OBJ_END", '[': "T_ARR_BEGIN", ']': "T_ARR_END", ':': "T_COLON", ',': "T_COMMA",
}

// laxNumber matches the numbers of C that JSON does not have, apart from signs and leading zeros.
var laxNumber = regexp.MustCompile(`^(?i:inf(inity)?|nan|0x[0-9a-f]+)`)

func (o *jsonOptions) decode(s *vm.State) int {
	s.Check(s.Top() == 1, 1, "expected 1 argument")
	d := jsonDecoder{jsonOptions: o, s: s, text: s.StringArg(1)}
	if len(d.text) >= 2 && (d.text[0] == 0 || d.text[1] == 0) {
		s.Fail("JSON parser does not support UTF-16 or UTF-32")
	}
	s.Spend(len(d.text))
	d.scan()
	d.value(1)
	d.expect(d.scan() == "T_END", "the end")
	return 1
}

func (d *jsonDecoder) expect(ok bool, what string) {
	if !ok {
		d.s.Fail("Expected %s but found %s at character %d", what, d.token, d.start+1)
	}
}

// value pushes the value that begins with the latest token.
func (d *jsonDecoder) value(depth int) {
	if !d.scalar.IsNil() {
		d.s.Push(d.scalar)
		return
	}
	isObject, end, afterMember := d.token == "T_OBJ_BEGIN", "T_OBJ_END", "comma or object end"
	if !isObject {
		d.expect(d.token == "T_ARR_BEGIN", "value")
		end, afterMember = "T_ARR_END", "comma or array end"
	}
	if depth > min(d.decodeDepth, maxJSONDepth) {
		d.s.Fail("Found too many nested data structures (%d) at character %d", depth, d.at)
	}
	t := d.s.NewTable(0, 0)
	d.s.Push(t.Value())
	for i := 1; d.scan() != end; i++ {
		if i > 1 {
			d.expect(d.token == "T_COMMA", afterMember)
			d.scan()
		}
		if isObject {
			d.expect(d.token == "T_STRING", "object key string")
			d.s.Push(d.scalar)
			d.expect(d.scan() == "T_COLON", "colon")
			d.scan()
		} else {
			d.s.Push(vm.Int(i))
		}
		d.value(depth + 1)
		d.s.PopPair(t)
	}
}

func (d *jsonDecoder) peek() byte { return byteAt(d.text, d.at) }

// skip passes the longest run of the given characters, and reports whether there was one.
func (d *jsonDecoder) skip(chars string) bool {
	from := d.at
	for strings.IndexByte(chars, d.peek()) >= 0 {
		d.s.Spend(1)
		d.at++
	}
	return d.at > from
}

func (d *jsonDecoder) accept(word string) bool {
	found := strings.HasPrefix(d.text[d.at:], word)
	if found {
		d.at += len(word)
	}
	return found
}

// scan reads the next token and returns it.
func (d *jsonDecoder) scan() string {
	d.s.Spend(1)
	d.skip(" \t\r\n")
	d.start, d.scalar = d.at, vm.Value{}
	switch c := d.peek(); {
	case jsonSymbols[c] != "":
		d.token, d.at = jsonSymbols[c], min(d.at+1, len(d.text))
	case d.accept(`"`):
		if d.token = d.quoted(); d.scalar.IsNil() {
			d.start = d.at
		}
	case d.accept("true"), d.accept("false"):
		d.token, d.scalar = "T_BOOLEAN", vm.Bool(c == 't')
	case d.accept("null"):
		d.token, d.scalar = "T_NULL", vm.Null()
	case c == '-' || isDigit(c) || d.decodeInvalid == on && (c == '+' || d.lax() != ""):
		d.token = d.number()
	default:
		d.token = "invalid token"
	}
	return d.token
}

func (d *jsonDecoder) lax() string {
	const longest = 300 // hexadecimal digits beyond the range of a number
	if isDigit(d.peek()) && byteAt(d.text, d.at+1)|0x20 != 'x' {
		return ""
	}
	return laxNumber.FindString(d.text[d.at:min(d.at+longest, len(d.text))])
}

func (d *jsonDecoder) number() string {
	const digits = "0123456789"
	_ = d.accept("-") || d.accept("+")
	lax := d.lax()
	if d.decodeInvalid == off && (lax != "" || d.peek() == '0' && isDigit(byteAt(d.text, d.at+1))) {
		return "invalid number"
	}
	if d.at += len(lax); lax == "" {
		if d.skip(digits); d.accept(".") {
			d.skip(digits)
		}
		if end := d.at; d.accept("e") || d.accept("E") {
			if _ = d.accept("-") || d.accept("+"); !d.skip(digits) {
				d.at = end
			}
		}
	}
	f, ok := vm.ParseNumber(d.text[d.start:d.at])
	if !ok {
		return "invalid number"
	}
	d.scalar = vm.Number(f)
	return "T_NUMBER"
}

func (d *jsonDecoder) quoted() string {
	b := d.s.Buffer(nil)
	for {
		from := d.at
		for c := d.peek(); c != '"' && c != '\\' && c != 0; c = d.peek() {
			d.at++
		}
		b.Add(d.text[from:d.at])
		switch escape := byteAt(d.text, d.at+1); {
		case d.accept(`"`):
			d.scalar = b.Value()
			return "T_STRING"
		case d.peek() == 0:
			return "unexpected end of string"
		case escape == 'u':
			r, n := unicodeEscape(d.text[d.at:])
			if n == 0 {
				return "invalid unicode escape code"
			}
			b.Add(string(r))
			d.at += n
		case strings.IndexByte(jsonEscapes, escape) >= 0:
			b.AddBytes(jsonEscaped[strings.IndexByte(jsonEscapes, escape)])
			d.at += 2
		default:
			return "invalid escape code"
		}
	}
}

// unicodeEscape reads one escape or a surrogate pair, and returns its length, or 0 if it is invalid.
func unicodeEscape(text string) (r rune, n int) {
	const length = len(`\u0000`)
	unit := func(text string) rune {
		if len(text) >= length && text[:2] == `\u` {
			if u, err := strconv.ParseUint(text[2:length], 16, 16); err == nil {
				return rune(u)
			}
		}
		return -1
	}
	switch r = unit(text); {
	case r < 0:
		return 0, 0
	case !utf16.IsSurrogate(r):
		return r, length
	}
	if r = utf16.DecodeRune(r, unit(text[length:])); r == utf8.RuneError {
		return 0, 0
	}
	return r, 2 * length
}
