package vm

import "math/bits"

// expression computes one value, and leaves the stack as it was.
type expression func(s *State) Value

// operand is a parsed expression in all forms that its context may need.
type operand struct {
	eval   expression
	height int
	label  label
	text   Value // of a string literal

	// For a call and for "...": pushes all values.
	spread func(s *State)
	// For a call: pushes the function and its arguments.
	prepare func(s *State)
	site    *site
	// For a local variable or an upvalue.
	store func(s *State, v Value)
	// For a field or a global.
	object, key *operand
}

// operation returns an operand that computes its value from others.
func (p *parser) operation(eval expression, from ...*operand) *operand {
	o := &operand{eval: eval}
	for _, f := range from {
		o.height = max(o.height, f.height+2)
	}
	p.reach(o.height)
	return o
}

// holding evaluates e while held counts as reachable.
func (s *State) holding(held Value, e expression) Value {
	if held.kind < KindString {
		return e(s)
	}
	s.Push(held)
	v := e(s)
	s.stack = s.stack[:len(s.stack)-1]
	return v
}

func constant(v Value) *operand {
	o := &operand{eval: func(*State) Value { return v }}
	if v.kind == KindString {
		o.text = v
	}
	return o
}

// simple parses an expression without operators.
func (p *parser) simple() *operand {
	var v Value
	switch p.kind {
	case tokenNumber, tokenString:
		v = p.value
	case "true", "false":
		v = Bool(p.kind == "true")
	case "nil":
	case "...":
		return p.varargs()
	case "{":
		return p.constructor()
	case "function":
		p.next()
		return p.closure(p.line)
	default:
		return p.suffixed()
	}
	p.next()
	return constant(v)
}

func (p *parser) varargs() *operand {
	p.require(p.fn.vararg, "cannot use '...' outside a vararg function")
	p.fn.argTable = false
	p.next()
	return &operand{
		eval: func(s *State) Value {
			if s.varargs == 0 {
				return Value{}
			}
			return s.stack[s.base-s.varargs]
		},
		spread: func(s *State) {
			s.Spend(s.varargs)
			s.stack = append(s.stack, s.stack[s.base-s.varargs:s.base]...)
		},
	}
}

func (p *parser) variable(name string) *operand {
	where, ok := p.resolve(p.fn, name)
	i := where.index
	switch {
	case !ok:
		env := &operand{eval: func(s *State) Value { return s.Globals.Value() }}
		o := p.field(env, constant(Key(name)))
		o.label.kind = "global"
		return o
	case where.local:
		return &operand{
			label: label{"local", name},
			eval:  func(s *State) Value { return s.stack[s.base+i] },
			store: func(s *State, v Value) { s.stack[s.base+i] = v },
		}
	}
	at := p.site()
	return &operand{
		label: label{"upvalue", name},
		eval:  func(s *State) Value { return *s.fn.upvalues[i].place() },
		store: func(s *State, v Value) {
			u := s.fn.upvalues[i]
			if u.index == sealedIndex {
				s.failAt(at, "Attempt to modify the variable '%s' %s", name, sealedAdvice)
			}
			*u.place() = v
		},
	}
}

func (p *parser) field(object, key *operand) *operand {
	table, index, name, at := object.eval, key.eval, key.text, p.site(object)
	o := p.operation(func(s *State) Value {
		t := table(s)
		return s.index(t, s.holding(t, index), at)
	}, object, key)
	o.object, o.key, o.label = object, key, label{"field", "?"}
	if !name.IsNil() {
		o.eval = func(s *State) Value { return s.index(table(s), name, at) }
		o.label.name = name.Str()
	}
	return o
}

// suffixed parses a variable or an expression in parentheses, with the fields and calls after it.
func (p *parser) suffixed() (o *operand) {
	if line := p.line; p.accept("(") {
		inner := p.expression()
		p.expectClosing(")", "(", line)
		o = &operand{eval: inner.eval, height: inner.height, label: inner.label, text: inner.text}
	} else {
		p.require(p.kind == tokenName, "unexpected symbol")
		o = p.variable(p.name())
	}
	for {
		switch {
		case p.accept("."):
			o = p.field(o, constant(Key(p.name())))
		case p.accept("["):
			key := p.expression()
			p.expect("]")
			o = p.field(o, key)
		case p.accept(":"):
			o = p.methodCall(o, Key(p.name()))
		case p.kind == "(", p.kind == "{", p.kind == tokenString:
			at, args := p.arguments(o.label)
			all := append([]*operand{{eval: o.eval, height: o.height}}, args...)
			o = p.call(pushAll(all), at, all)
		default:
			return o
		}
	}
}

func (p *parser) methodCall(object *operand, name Value) *operand {
	receiver, lookup := object.eval, p.site(object)
	at, args := p.arguments(label{"method", name.Str()})
	push := pushAll(args)
	return p.call(func(s *State) {
		self := receiver(s)
		s.stack = append(s.stack, Value{}, self)
		method := s.index(self, name, lookup)
		s.stack[len(s.stack)-2] = method
		push(s)
	}, at, append(args, object))
}

func (p *parser) arguments(callee label) (at *site, args []*operand) {
	at = &site{program: p.program, line: p.line, operands: []label{callee}}
	if p.kind == "{" || p.kind == tokenString {
		return at, []*operand{p.simple()}
	}
	p.require(p.kind == "(", "function arguments expected")
	p.require(p.line == p.lastLine, "ambiguous syntax (function call x new statement)")
	if p.next(); p.kind != ")" {
		args = p.expressions()
	}
	p.expectClosing(")", "(", at.line)
	return at, args
}

func (p *parser) call(prepare func(*State), at *site, from []*operand) *operand {
	o := p.operation(func(s *State) Value {
		top := len(s.stack)
		prepare(s)
		s.call(top, at)
		return s.first(top)
	}, from...)
	o.prepare, o.site = prepare, at
	o.spread = func(s *State) {
		top := len(s.stack)
		prepare(s)
		s.call(top, at)
	}
	return o
}

func (p *parser) expressions() []*operand {
	list := []*operand{p.expression()}
	for p.accept(",") {
		list = append(list, p.expression())
	}
	return list
}

// pushAll returns a function that pushes one value of each operand, and all values of the last.
func pushAll(list []*operand) func(*State) {
	var singles []expression
	var spread func(*State)
	for i, o := range list {
		if i == len(list)-1 && o.spread != nil {
			spread = o.spread
		} else {
			singles = append(singles, o.eval)
		}
	}
	return func(s *State) {
		for _, e := range singles {
			s.Push(e(s))
		}
		if spread != nil {
			spread(s)
		}
	}
}

// entry is an item or a field in a table constructor.
type entry struct {
	key, value expression // key is nil for an item
	site       *site
}

func (p *parser) constructor() *operand {
	var entries []entry
	var from []*operand
	var spread func(*State)
	line, fields := p.line, 0
	for p.next(); p.kind != "}"; {
		key := p.entryKey()
		value := p.expression()
		e := entry{value: value.eval}
		if from, spread = append(from, value), value.spread; key != nil {
			e.key, e.site = key.eval, p.site()
			from, spread = append(from, key), nil
			fields++
		}
		if entries = append(entries, e); !p.accept(",") && !p.accept(";") {
			break
		}
	}
	p.expectClosing("}", "{", line)
	if spread != nil {
		entries = entries[:len(entries)-1]
	}
	return p.operation(construct(entries, fields, spread), from...)
}

// entryKey parses the key of a field. It returns nil before an item.
func (p *parser) entryKey() (key *operand) {
	if p.accept("[") {
		key = p.expression()
		p.expect("]")
	} else if p.kind == tokenName && p.peek() == "=" {
		key = constant(Key(p.name()))
	} else {
		return nil
	}
	p.expect("=")
	return key
}

func construct(entries []entry, fields int, spread func(*State)) expression {
	// Lua rounds the size up to four significant bits, which affects the length of a list with holes.
	size := len(entries) - fields
	unit := 1 << max(bits.Len(uint(size))-4, 0)
	size = (size + unit - 1) / unit * unit
	return func(s *State) Value {
		top, t := len(s.stack), s.NewTable(size, fields)
		s.Push(t.Value())
		for _, e := range entries {
			if e.key == nil {
				s.Push(e.value(s))
			} else {
				key := e.key(s)
				t.set(s, key, s.holding(key, e.value), e.site)
			}
		}
		if spread != nil {
			spread(s)
		}
		items := s.stack[top+1:]
		if len(items) > len(t.array) {
			t.resize(s, len(items), len(t.nodes))
		}
		copy(t.array, items)
		return s.first(top)
	}
}
