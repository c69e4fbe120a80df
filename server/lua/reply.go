package lua

import (
	"strconv"
	"strings"

	"kvstore/resp"
	"kvstore/server/lua/vm"
)

// A reply without a counterpart in Lua is a table with one of these fields.
var (
	keyErr      = vm.Key("err")
	keyOK       = vm.Key("ok")
	keyDouble   = vm.Key("double")
	keyBig      = vm.Key("big_number")
	keyVerbatim = vm.Key("verbatim_string")
	keyMap      = vm.Key("map")
	keySet      = vm.Key("set")
)

func tagged(s *vm.State, key, v vm.Value) vm.Value {
	s.Push(v)
	t := s.NewTable(0, 1)
	t.Set(s, key, s.Pop())
	return t.Value()
}

// replyReader turns the reply of a command into a value. The reply comes from this server, so it is
// well-formed.
type replyReader struct {
	s    *vm.State
	rest string
}

func (r *replyReader) value() vm.Value {
	s, kind, end := r.s, r.rest[0], strings.IndexByte(r.rest, '\r')
	line := r.rest[1:end]
	r.rest = r.rest[end+2:]
	s.Spend(1)
	switch kind {
	case '+':
		return tagged(s, keyOK, s.Copy(line))
	case '-':
		return tagged(s, keyErr, s.Copy(line))
	case '(':
		return tagged(s, keyBig, s.Copy(line))
	case ',':
		f, _ := vm.ParseNumber(line)
		return tagged(s, keyDouble, vm.Number(f))
	case '#':
		return vm.Bool(line == "t")
	case '_':
		return vm.Value{}
	}
	switch n, _ := strconv.Atoi(line); {
	case kind == ':':
		return vm.Int(n)
	case n < 0:
		return vm.Bool(false)
	case kind == '$':
		return s.Copy(r.bulk(n))
	case kind == '=':
		format, text, _ := strings.Cut(r.bulk(n), ":")
		t := s.NewTable(0, 2)
		t.SetField(s, "format", s.Copy(format))
		t.SetField(s, "string", s.Copy(text))
		return tagged(s, keyVerbatim, t.Value())
	case kind == '%':
		return tagged(s, keyMap, r.pairs(n, true))
	case kind == '~':
		return tagged(s, keySet, r.pairs(n, false))
	default:
		return r.array(n)
	}
}

func (r *replyReader) bulk(n int) (text string) {
	text, r.rest = r.rest[:n], r.rest[n+2:]
	return text
}

func (r *replyReader) array(n int) vm.Value {
	t := r.s.NewTable(n, 0)
	r.s.Push(t.Value())
	for i := range n {
		t.Set(r.s, vm.Int(i+1), r.value())
	}
	return r.s.Pop()
}

func (r *replyReader) pairs(n int, withValues bool) vm.Value {
	t := r.s.NewTable(0, 0)
	r.s.Push(t.Value())
	for range n {
		if r.s.Push(r.value()); withValues {
			r.s.Push(r.value())
		} else {
			r.s.Push(vm.Bool(true))
		}
		r.s.PopPair(t)
	}
	return r.s.Pop()
}

// maxReplyDepth ends the reply for a table that contains itself.
const maxReplyDepth = vm.MaxResults

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// replyWriter turns the result of a script into a reply. The reply counts as memory of the script,
// because a few tables that refer to each other can make it arbitrarily long.
type replyWriter struct {
	vm.Buffer
	s        *vm.State
	proto    uint8 // of the client
	booleans bool  // the script uses RESP3, in which false is not null
}

func (w *replyWriter) number(kind byte, n int64) {
	w.AddBytes(append(strconv.AppendInt(append(make([]byte, 0, 24), kind), n, 10), '\r', '\n')...)
}

func (w *replyWriter) line(prefix, text string) {
	w.Grow(len(prefix) + len(text) + 2)
	w.Add(prefix)
	w.Add(text)
	w.Add("\r\n")
}

func (w *replyWriter) bulk(text string) {
	w.number('$', int64(len(text)))
	w.line("", text)
}

func (w *replyWriter) value(v vm.Value, depth int) {
	switch kind := v.Kind(); {
	case kind == vm.KindString:
		w.bulk(v.Str())
	case kind == vm.KindNumber:
		w.number(':', vm.Truncate(v.Num()))
	case kind == vm.KindBool && w.booleans:
		w.AddBytes(resp.AppendBool(nil, w.proto, v.Truth())...)
	case kind == vm.KindBool && v.Truth():
		w.number(':', 1)
	case kind != vm.KindTable:
		w.AddBytes(resp.AppendNull(make([]byte, 0, 8), w.proto)...)
	case depth == maxReplyDepth:
		w.line("-", "ERR reached lua stack limit")
	case !w.scalar(v.Table()):
		w.aggregate(v.Table(), depth+1)
	}
}

// scalar writes a table that stands for a single value, and reports whether t is one.
func (w *replyWriter) scalar(t *vm.Table) bool {
	var v vm.Value
	has := func(key vm.Value, kind vm.Kind) bool {
		v = t.Get(w.s, key)
		return v.Kind() == kind
	}
	switch {
	case has(keyErr, vm.KindString):
		w.s.SpendBytes(len(v.Str()))
		w.line("-", oneLine.Replace(strings.TrimRight(v.Str(), "\r\n")))
	case has(keyOK, vm.KindString):
		w.line("+", oneLine.Replace(v.Str()))
	case has(keyDouble, vm.KindNumber):
		w.AddBytes(resp.AppendDouble(nil, w.proto, v.Num())...)
	case has(keyBig, vm.KindString):
		if digits := oneLine.Replace(v.Str()); w.proto == 3 {
			w.line("(", digits)
		} else {
			w.bulk(digits)
		}
	default:
		return has(keyVerbatim, vm.KindTable) && w.verbatim(v.Table())
	}
	return true
}

func (w *replyWriter) verbatim(t *vm.Table) bool {
	format, text := t.Field(w.s, "format"), t.Field(w.s, "string")
	switch {
	case format.Kind() != vm.KindString || text.Kind() != vm.KindString:
		return false
	case w.proto == 3:
		prefix := []byte("   :")
		copy(prefix[:3], format.Str())
		w.number('=', int64(len(prefix)+len(text.Str())))
		w.line(string(prefix), text.Str())
	default:
		w.bulk(text.Str())
	}
	return true
}

func (w *replyWriter) aggregate(t *vm.Table, depth int) {
	if pairs := t.Get(w.s, keyMap).Table(); pairs != nil {
		w.AddBytes(resp.AppendMapHeader(nil, w.proto, w.count(pairs))...)
		for key, v := range pairs.All(w.s) {
			w.value(key, depth)
			w.value(v, depth)
		}
		return
	}
	if members := t.Get(w.s, keySet).Table(); members != nil {
		w.AddBytes(resp.AppendSetHeader(nil, w.proto, w.count(members))...)
		for key := range members.All(w.s) {
			w.value(key, depth)
		}
		return
	}
	n := 0
	for ; !t.Get(w.s, vm.Int(n+1)).IsNil(); n++ {
		w.s.Spend(1)
	}
	w.number('*', int64(n))
	for i := range n {
		w.value(t.Get(w.s, vm.Int(i+1)), depth)
	}
}

func (w *replyWriter) count(t *vm.Table) (n int) {
	for range t.All(w.s) {
		n++
	}
	return n
}
