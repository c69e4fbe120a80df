package lib

import (
	"math"
	"strings"

	"kvstore/server/lua/vm"
)

// The characters that have a short escape in JSON, and the letters of these escapes.
const (
	jsonEscaped = "\"\\/\b\f\n\r\t"
	jsonEscapes = `"\/bfnrt`
)

type jsonEncoder struct {
	*jsonOptions
	vm.Buffer
	s *vm.State
}

func (o *jsonOptions) encode(s *vm.State) int {
	s.Check(s.Top() == 1, 1, "expected 1 argument")
	e := jsonEncoder{o, s.Buffer(nil), s}
	e.value(s.Arg(1), 1)
	return s.Return(e.Value())
}

func (e *jsonEncoder) refuse(k vm.Kind, reason string) {
	e.s.Fail("Cannot serialise %s: %s", k, reason)
}

func (e *jsonEncoder) value(v vm.Value, depth int) {
	switch v.Kind() {
	case vm.KindNil, vm.KindUserdata:
		e.Add("null")
	case vm.KindBool:
		e.Add(v.String())
	case vm.KindNumber:
		e.number(v.Num())
	case vm.KindString:
		e.text(v.Str())
	case vm.KindTable:
		if depth > min(e.encodeDepth, maxJSONDepth) {
			e.s.Fail("Cannot serialise, excessive nesting (%d)", depth)
		}
		if n := e.arrayLength(v.Table()); n > 0 {
			e.array(v.Table(), n, depth)
		} else {
			e.object(v.Table(), depth)
		}
	default:
		e.refuse(v.Kind(), "type not supported")
	}
}

func (e *jsonEncoder) number(f float64) {
	switch {
	case !vm.IsFinite(f) && e.encodeInvalid == off:
		e.refuse(vm.KindNumber, "must not be NaN or Inf")
	case !vm.IsFinite(f) && e.encodeInvalid == asNull:
		e.Add("null")
	case math.IsNaN(f):
		e.Add("nan")
	default:
		e.AddBytes(vm.AppendNumber(make([]byte, 0, 32), f, e.precision)...)
	}
}

func (e *jsonEncoder) text(text string) {
	const hex = "0123456789abcdef"
	e.Grow(len(text) + 2)
	e.Add(`"`)
	copied := 0
	for i := range len(text) {
		c := text[i]
		if c >= ' ' && c != '"' && c != '\\' && c != '/' && c != 0x7f {
			continue
		}
		e.Add(text[copied:i])
		copied = i + 1
		if short := strings.IndexByte(jsonEscaped, c); short >= 0 {
			e.AddBytes('\\', jsonEscapes[short])
		} else {
			e.AddBytes('\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		}
	}
	e.Add(text[copied:])
	e.Add(`"`)
}

// arrayLength returns the length of the array that stands for t, or 0 for an object.
func (e *jsonEncoder) arrayLength(t *vm.Table) int {
	n, last := countKeys(e.s, t)
	if e.sparseRatio == 0 || last <= n*e.sparseRatio || last <= e.sparseSafe {
		return max(last, 0)
	}
	if e.sparseConvert == off {
		e.refuse(vm.KindTable, "excessively sparse array")
	}
	return 0
}

// countKeys returns the number of keys and the largest one, or -1 unless all are array indexes.
func countKeys(s *vm.State, t *vm.Table) (n, last int) {
	for key := range t.All(s) {
		n++
		if f := key.Num(); last >= 0 && key.Kind() == vm.KindNumber && f >= 1 && f <= math.MaxInt32 && f == math.Floor(f) {
			last = max(last, int(f))
		} else {
			last = -1
		}
	}
	return n, last
}

func (e *jsonEncoder) array(t *vm.Table, n, depth int) {
	for i, before := 1, "["; i <= n; i, before = i+1, "," {
		e.Add(before)
		e.value(t.Get(e.s, vm.Int(i)), depth+1)
	}
	e.Add("]")
}

func (e *jsonEncoder) object(t *vm.Table, depth int) {
	e.Add("{")
	before := ""
	for key, v := range t.All(e.s) {
		switch e.Add(before); key.Kind() {
		case vm.KindString:
			e.text(key.Str())
		case vm.KindNumber:
			e.Add(`"`)
			e.number(key.Num())
			e.Add(`"`)
		default:
			e.refuse(key.Kind(), "table key must be a number or string")
		}
		e.Add(":")
		e.value(v, depth+1)
		before = ","
	}
	e.Add("}")
}
