package lib

import (
	"fmt"
	"math"
	"strings"

	"kvstore/server/lua/vm"
)

// directive is one conversion of C's printf.
type directive struct {
	flags     string
	width     int
	precision int // -1 if absent
	verb      byte
}

func format(s *vm.State) int {
	const directiveSteps = 40
	b, rest := s.Buffer(nil), s.StringArg(1)
	for arg := 2; ; {
		literal, after, found := strings.Cut(rest, "%")
		if b.Add(literal); !found {
			return s.Return(b.Value())
		}
		if rest, found = strings.CutPrefix(after, "%"); found {
			b.Add("%")
			continue
		}
		s.Check(arg <= s.Top(), arg, "no value")
		s.Spend(directiveSteps)
		var d directive
		if rest = d.parse(s, rest); d.verb == 'q' {
			addQuoted(&b, s.StringArg(arg))
		} else {
			b.Add(d.convert(s, arg))
		}
		arg++
	}
}

// parse reads the directive after a percent sign, and returns the rest.
func (d *directive) parse(s *vm.State, text string) string {
	const flags = "-+ #0"
	rest := strings.TrimLeft(text, flags)
	if d.flags = text[:len(text)-len(rest)]; len(d.flags) > len(flags) {
		s.SpendBytes(len(d.flags))
		s.Fail("invalid format (repeated flags)")
	}
	number := func() (n int) {
		for i := 0; isDigit(byteAt(rest, 0)); i++ {
			if i == 2 {
				s.Fail("invalid format (width or precision too long)")
			}
			n, rest = 10*n+int(rest[0]-'0'), rest[1:]
		}
		return n
	}
	if d.width, d.precision = number(), -1; byteAt(rest, 0) == '.' {
		rest = rest[1:]
		d.precision = number()
	}
	if d.verb = byteAt(rest, 0); strings.IndexByte("cdiouxXeEfgGqs", d.verb) < 0 {
		s.Fail("invalid option '%%%s' to 'format'", rest[:min(len(rest), 1)])
	}
	return rest[1:]
}

func (d directive) convert(s *vm.State, arg int) string {
	switch d.verb {
	case 'c':
		return d.pad(string([]byte{byte(s.IntArg(arg))}))
	case 's':
		text := s.StringArg(arg)
		if d.precision >= 0 {
			text = text[:min(len(text), d.precision)]
		}
		return d.pad(text)
	case 'd', 'i':
		return d.print('d', vm.Truncate(s.NumberArg(arg)))
	case 'u', 'o', 'x', 'X':
		return d.unsigned(toUnsigned(s.NumberArg(arg)))
	}
	return d.float(s.NumberArg(arg))
}

// toUnsigned converts f like a cast in C on x86.
func toUnsigned(f float64) uint64 {
	if f >= 1<<63 {
		return uint64(vm.Truncate(f-(1<<63))) ^ 1<<63
	}
	return uint64(vm.Truncate(f))
}

func (d directive) unsigned(n uint64) string {
	d.flags = strings.Map(func(flag rune) rune {
		if flag == '+' || flag == ' ' || flag == '#' && n == 0 {
			return -1
		}
		return flag
	}, d.flags)
	if d.verb == 'u' {
		d.verb = 'd'
	}
	return d.print(d.verb, n)
}

func (d directive) float(f float64) string {
	if d.precision < 0 {
		d.precision = 6
	}
	if vm.IsFinite(f) {
		return d.print(d.verb, f)
	}
	text := vm.Number(f).String()
	if !math.Signbit(f) && strings.Contains(d.flags, "+") {
		text = "+" + text
	}
	if d.verb < 'a' {
		text = strings.ToUpper(text)
	}
	return d.pad(text)
}

func (d directive) print(verb byte, v any) string {
	if d.precision < 0 {
		return fmt.Sprintf("%"+d.flags+"*"+string(verb), d.width, v)
	}
	return fmt.Sprintf("%"+d.flags+"*.*"+string(verb), d.width, d.precision, v)
}

// pad fills the width with spaces. Package fmt would count characters instead of bytes.
func (d directive) pad(text string) string {
	spaces := strings.Repeat(" ", max(d.width-len(text), 0))
	if strings.Contains(d.flags, "-") {
		return text + spaces
	}
	return spaces + text
}

func addQuoted(b *vm.Buffer, text string) {
	b.Add(`"`)
	for i := range len(text) {
		switch c := text[i]; c {
		case '"', '\\', '\n':
			b.AddBytes('\\', c)
		case '\r':
			b.Add(`\r`)
		case 0:
			b.Add(`\000`)
		default:
			b.AddBytes(c)
		}
	}
	b.Add(`"`)
}
