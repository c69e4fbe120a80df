package lib

import (
	"strconv"
	"strings"

	"kvstore/server/lua/vm"
)

func openGlobals(s *vm.State) {
	nextPair, nextItem := s.NewNative(next), s.NewNative(nextItem)
	Functions{
		"assert": assert, "error": raise, "pcall": pcall, "xpcall": xpcall,
		"getmetatable": getmetatable, "setmetatable": setmetatable,
		"load": load, "loadstring": loadstring, "collectgarbage": collectgarbage,
		"next": next, "select": selectArgs, "unpack": unpack, "tonumber": tonumber, "tostring": tostring,
		"type":     func(s *vm.State) int { return s.Return(vm.String(s.AnyArg(1).Kind().String())) },
		"gcinfo":   func(s *vm.State) int { return s.Return(vm.Int(s.Size() >> 10)) },
		"pairs":    func(s *vm.State) int { return s.Return(nextPair, s.TableArg(1).Value(), vm.Value{}) },
		"ipairs":   func(s *vm.State) int { return s.Return(nextItem, s.TableArg(1).Value(), vm.Int(0)) },
		"rawequal": func(s *vm.State) int { return s.Return(vm.Bool(s.RawEqual(s.AnyArg(1), s.AnyArg(2)))) },
		"rawget":   func(s *vm.State) int { return s.Return(s.TableArg(1).Get(s, s.AnyArg(2))) },
		"rawset": func(s *vm.State) int {
			s.TableArg(1).Set(s, s.AnyArg(2), s.AnyArg(3))
			return s.Return(s.Arg(1))
		},
	}.addTo(s, s.Globals)
	s.Globals.SetField(s, "_G", s.Globals.Value())
	s.Globals.SetField(s, "_VERSION", vm.String("Lua 5.1"))
}

func assert(s *vm.State) int {
	if !s.AnyArg(1).Truth() {
		throwFrom(s, 1, vm.String(s.StringArgOr(2, "assertion failed!")))
	}
	return s.Top()
}

func raise(s *vm.State) int {
	throwFrom(s, s.IntArgOr(2, 1), s.Arg(1))
	return 0
}

// throwFrom raises v. A message gets the position of the function at the given level.
func throwFrom(s *vm.State, level int, v vm.Value) {
	if v.IsText() && level > 0 {
		v = s.Join(vm.String(s.Where(level)), v)
	}
	s.Throw(v)
}

// pcall differs from Lua's as in Redis: of the error of a command it returns the text.
func pcall(s *vm.State) int {
	s.AnyArg(1)
	s.Insert(1, vm.Bool(true))
	err := s.Protect(2)
	if err == nil {
		return s.Top()
	}
	n := s.Return(vm.Bool(false), err.Value)
	if t := err.Value.Table(); t != nil {
		if text := t.Field(s, "err"); text.IsText() {
			return s.Return(vm.Bool(false), text)
		}
	}
	return n
}

func xpcall(s *vm.State) int {
	handler := s.AnyArg(2)
	s.SetTop(2)
	s.Return(vm.Bool(true), s.Arg(1))
	err := s.Protect(4)
	if err == nil {
		return s.Top() - 2
	}
	if s.Return(handler, err.Value); s.Protect(4) != nil {
		s.Push(vm.String("error in error handling"))
	}
	return s.Return(vm.Bool(false), s.Arg(4))
}

func getmetatable(s *vm.State) int {
	shown := s.Metafield(s.AnyArg(1), "__metatable")
	if meta := s.Metatable(s.Arg(1)); meta != nil && shown.IsNil() {
		shown = meta.Value()
	}
	return s.Return(shown)
}

func setmetatable(s *vm.State) int {
	t, meta := s.TableArg(1), s.Arg(2)
	s.Check(s.Top() >= 2 && (meta.IsNil() || meta.Kind() == vm.KindTable), 2, "nil or table expected")
	if !s.Metafield(t.Value(), "__metatable").IsNil() {
		s.Fail("cannot change a protected metatable")
	}
	t.SetMetatable(s, meta.Table())
	return s.Return(t.Value())
}

func loadstring(s *vm.State) int { return compile(s, s.StringArg(1), s.StringArgOr(2, s.StringArg(1))) }

func load(s *vm.State) int {
	read, text := s.TypedArg(1, vm.KindFunction), s.Buffer(nil)
	for part := s.Call(read); !part.IsNil() && part.String() != ""; part = s.Call(read) {
		if !part.IsText() {
			return s.Return(vm.Value{}, vm.String(s.Where(1)+"reader function must return a string"))
		}
		text.Add(part.String())
	}
	return compile(s, text.Value().Str(), s.StringArgOr(2, "=(load)"))
}

func compile(s *vm.State, text, name string) int {
	program, err := vm.Compile(name, text, func(bytes int) error {
		s.Pin(bytes)
		return nil
	})
	if err != nil {
		return s.Return(vm.Value{}, s.Copy(err.Error()))
	}
	return s.Return(s.Load(program))
}

// collectgarbage only counts, because Go collects the garbage.
func collectgarbage(s *vm.State) int {
	options := []string{"collect", "count", "step", "stop", "restart", "setpause", "setstepmul"}
	switch options[optionArg(s, 1, options...)] {
	case "count":
		return s.Return(vm.Number(float64(s.Size()) / 1024))
	case "step":
		return s.Return(vm.Bool(true))
	}
	return s.Return(vm.Int(0))
}

func next(s *vm.State) int {
	key, v := s.TableArg(1).Next(s, s.Arg(2))
	if key.IsNil() {
		return s.Return(key)
	}
	return s.Return(key, v)
}

func nextItem(s *vm.State) int {
	i := vm.Number(s.NumberArg(2) + 1)
	if v := s.TableArg(1).Get(s, i); !v.IsNil() {
		return s.Return(i, v)
	}
	return 0
}

func selectArgs(s *vm.State) int {
	if strings.HasPrefix(s.Arg(1).Str(), "#") {
		return s.Return(vm.Int(s.Top() - 1))
	}
	i := s.IntArg(1)
	if i < 0 {
		i += s.Top()
	}
	s.Check(i >= 1, 1, "index out of range")
	return max(s.Top()-i, 0)
}

func unpack(s *vm.State) int {
	t := s.TableArg(1)
	first, last := s.IntArgOr(2, 1), s.IntArgOr(3, t.Len(s))
	n := max(last-first+1, 0)
	if n > 0 && s.Top()+n > vm.MaxResults {
		s.Fail("too many results to unpack")
	}
	s.Spend(n)
	for i := range n {
		s.Push(t.Get(s, vm.Int(first+i)))
	}
	return n
}

func tonumber(s *vm.State) int {
	var f float64
	var ok bool
	if base := s.IntArgOr(2, 10); base == 10 {
		f, ok = s.ToNumber(s.AnyArg(1))
	} else {
		text := s.StringArg(1)
		s.Check(2 <= base && base <= 36, 2, "base out of range")
		s.Spend(len(text))
		f, ok = parseUnsigned(text, base)
	}
	if !ok {
		return s.Return(vm.Value{})
	}
	return s.Return(vm.Number(f))
}

// parseUnsigned reads what C's strtoul accepts.
func parseUnsigned(text string, base int) (float64, bool) {
	text, negative := strings.CutPrefix(strings.Trim(text, vm.Spaces), "-")
	if !negative {
		text = strings.TrimPrefix(text, "+")
	}
	if base == 16 && byteAt(text, 0) == '0' && byteAt(text, 1)|0x20 == 'x' {
		text = text[2:]
	}
	n, err := strconv.ParseUint(text, base, 64) // out of range: the largest number
	if negative && err == nil {
		n = -n
	}
	return float64(n), err == nil || n != 0
}

func tostring(s *vm.State) int { return s.Return(ToString(s, s.AnyArg(1))) }

// ToString is the function tostring.
func ToString(s *vm.State, v vm.Value) vm.Value {
	if v.Kind() == vm.KindString {
		return v
	}
	if handler := s.Metafield(v, "__tostring"); !handler.IsNil() {
		return s.Call(handler, v)
	}
	text := v.String()
	s.Alloc(len(text))
	return vm.String(text)
}
