package vm

import "math"

// maxDelegations is the longest chain of tables in __index or __newindex.
const maxDelegations = 100

// Metatable returns the metatable of v, or nil.
func (s *State) Metatable(v Value) *Table {
	switch v.kind {
	case KindTable:
		return v.Table().meta
	case KindString:
		return s.StringMeta
	}
	return nil
}

// Metafield returns a field of the metatable of v.
func (s *State) Metafield(v Value, name string) Value {
	if meta := s.Metatable(v); meta != nil {
		s.Spend(1)
		return meta.Field(s, name)
	}
	return Value{}
}

// Index returns object[key].
func (s *State) Index(object, key Value) Value { return s.index(object, key, nil) }

func (s *State) index(object, key Value, at *site) Value {
	for i := range maxDelegations {
		t := object.Table()
		if t != nil {
			if v := t.Get(s, key); !v.IsNil() || t.meta == nil {
				return v
			}
		}
		switch handler := s.Metafield(object, "__index"); {
		case handler.kind == KindFunction:
			return s.callFrom(at, handler, object, key)
		case !handler.IsNil():
			object = handler
		case t != nil:
			return Value{}
		default:
			s.failType(at, "index", object, at.operand(i))
		}
	}
	s.failAt(at, "loop in gettable")
	return Value{}
}

func (s *State) assign(object, key, v Value, at *site) {
	for i := range maxDelegations {
		t, handler := object.Table(), s.Metafield(object, "__newindex")
		switch {
		case t != nil && (handler.IsNil() || !t.Get(s, key).IsNil()):
			t.set(s, key, v, at)
			return
		case handler.kind == KindFunction:
			s.callFrom(at, handler, object, key, v)
			return
		case handler.IsNil():
			s.failType(at, "index", object, at.operand(i))
		}
		object = handler
	}
	s.failAt(at, "loop in settable")
}

// negate is the unary minus. Other arithmetic operators are named by their characters.
const negate = '~'

var arithmeticEvents = map[byte]string{
	'+': "__add", '-': "__sub", '*': "__mul", '/': "__div", '%': "__mod", '^': "__pow", negate: "__unm",
}

func calculate(op byte, a, b float64) float64 {
	switch op {
	case '+':
		return a + b
	case '-':
		return a - b
	case '*':
		return a * b
	case '/':
		return a / b
	case '%':
		return a - float64(math.Floor(a/b)*b) // the conversion prevents a fused multiply-add
	case '^':
		return Pow(a, b)
	}
	return -a
}

// arithmetic applies an operator to values of any type.
func (s *State) arithmetic(op byte, a, b Value, at *site) Value {
	x, aIsNumber := s.ToNumber(a)
	if y, ok := s.ToNumber(b); ok && aIsNumber {
		return Number(calculate(op, x, y))
	}
	handler := s.eitherHandler(a, b, arithmeticEvents[op])
	if handler.IsNil() {
		s.failOperands(at, "perform arithmetic on", 0, a, b, aIsNumber)
	}
	return s.callFrom(at, handler, a, b)
}

// failOperands blames a, which is operand i, or b if a is valid.
func (s *State) failOperands(at *site, action string, i int, a, b Value, aIsValid bool) {
	if aIsValid {
		a, i = b, i+1
	}
	s.failType(at, action, a, at.operand(i))
}

func (s *State) eitherHandler(a, b Value, event string) Value {
	if handler := s.Metafield(a, event); !handler.IsNil() {
		return handler
	}
	return s.Metafield(b, event)
}

// compareBy calls the metamethod of a comparison if both values have the same one.
func (s *State) compareBy(event string, a, b Value, at *site) (result, ok bool) {
	handler := s.Metafield(a, event)
	if handler.IsNil() || !s.RawEqual(handler, s.Metafield(b, event)) {
		return false, false
	}
	return s.callFrom(at, handler, a, b).Truth(), true
}

func (s *State) equal(a, b Value, at *site) bool {
	same := s.RawEqual(a, b)
	if !same && a.kind == KindTable && b.kind == KindTable {
		same, _ = s.compareBy("__eq", a, b, at)
	}
	return same
}

// Less returns a < b.
func (s *State) Less(a, b Value) bool { return s.less(a, b, false, nil) }

func (s *State) less(a, b Value, orEqual bool, at *site) bool {
	switch {
	case a.kind != b.kind:
		// Lua tells types apart by their third letter here, which string and thread share.
		if a.kind.String()[2] != b.kind.String()[2] {
			s.failAt(at, "attempt to compare %s with %s", a.kind, b.kind)
		}
	case a.kind == KindNumber:
		return a.num < b.num || orEqual && a.num == b.num
	case a.kind == KindString:
		s.SpendBytes(int(min(a.num, b.num)))
		return a.Str() < b.Str() || orEqual && a.Str() == b.Str()
	case orEqual:
		if result, ok := s.compareBy("__le", a, b, at); ok {
			return result
		}
		if result, ok := s.compareBy("__lt", b, a, at); ok {
			return !result
		}
	default:
		if result, ok := s.compareBy("__lt", a, b, at); ok {
			return result
		}
	}
	s.failAt(at, "attempt to compare two %s values", a.kind)
	return false
}

func (s *State) length(v Value, at *site) Value {
	if t := v.Table(); t != nil {
		return Int(t.Len(s))
	}
	if v.kind != KindString {
		s.failType(at, "get length of", v, at.operand(0))
	}
	return Number(v.num)
}

// concat pops the values from a position on and concatenates them, from right to left.
func (s *State) concat(from int, at *site) Value {
	for len(s.stack) > from+1 {
		i := len(s.stack) - 2
		a, b := s.stack[i], s.stack[i+1]
		var result Value
		if a.IsText() && b.IsText() {
			for i > from && s.stack[i-1].IsText() {
				i--
			}
			result = s.Join(s.stack[i:]...)
		} else if handler := s.eitherHandler(a, b, "__concat"); !handler.IsNil() {
			result = s.callFrom(at, handler, a, b)
		} else {
			s.failOperands(at, "concatenate", i-from, a, b, a.IsText())
		}
		s.stack = append(s.stack[:i], result)
	}
	return s.Pop()
}

// Join concatenates strings and numbers.
func (s *State) Join(parts ...Value) Value {
	size := 0
	for _, v := range parts {
		if size += len(v.Str()); v.kind == KindNumber {
			size += numberLength
		}
	}
	s.Alloc(size)
	b := make([]byte, 0, size)
	for _, v := range parts {
		if b = append(b, v.Str()...); v.kind == KindNumber {
			b = AppendNumber(b, v.num, Precision)
		}
	}
	return Borrow(b)
}
