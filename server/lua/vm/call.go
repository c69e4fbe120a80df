package vm

import "slices"

// Limits of recursion. The first two are Lua's.
const (
	maxFrames = 20000
	maxNested = 200
	// maxFootprint bounds the stack of a thread with the Go stack under it. Go ends the process at
	// a stack of 1 GB.
	maxFootprint = 96 << 20
	// closureFrame is about the Go stack that one level of an expression or statement takes.
	closureFrame = 160
)

// State is a thread: the main one of a machine, or a coroutine.
type State struct {
	*Machine
	activation
	stack     []Value
	frames    []*site  // where each active function was called; nil for a call from Go
	open      *upvalue // captured variables that are still on the stack, the highest first
	footprint int      // the most bytes that stack and Go stack have needed
	mark      uint32
	coroutine
}

// activation is the part of a State that a call changes, and restores when it returns.
type activation struct {
	fn      *Function
	base    int // position of the first local variable, or of the first argument of a Native
	varargs int // number of values of "...", which lie below base
	depth   int // levels of Go stack that the active functions may need
	pinned  int // see Pin
}

// Function is a Lua function or a Native.
type Function struct {
	native   Native
	code     *code
	upvalues []*upvalue
	mark     uint32
}

// IsNative reports whether the function is written in Go.
func (f *Function) IsNative() bool { return f.native != nil }

// upvalue is a variable that a function has captured. It stays on the stack until its block ends.
type upvalue struct {
	thread *State // nil after the block has ended
	index  int    // on the stack, or sealedIndex
	value  Value
	next   *upvalue
}

func (u *upvalue) place() *Value {
	if u.thread != nil {
		return &u.thread.stack[u.index]
	}
	return &u.value
}

// capture returns the upvalue of a position on the stack.
func (s *State) capture(index int) *upvalue {
	link := &s.open
	for *link != nil && (*link).index > index {
		link = &(*link).next
	}
	if *link == nil || (*link).index != index {
		*link = &upvalue{thread: s, index: index, next: *link}
	}
	return *link
}

// closeUpvalues moves the captured variables from the given position on off the stack.
func (s *State) closeUpvalues(from int) {
	for u := s.open; u != nil && u.index >= from; u = s.open {
		s.open = u.next
		*u = upvalue{value: s.stack[u.index]}
	}
}

// Push puts v on the stack.
func (s *State) Push(v Value) { s.stack = append(s.stack, v) }

// Pop takes the top value off the stack.
func (s *State) Pop() Value { return s.first(len(s.stack) - 1) }

// first cuts the stack at a position, and returns the value that was there.
func (s *State) first(at int) (v Value) {
	if at < len(s.stack) {
		v = s.stack[at]
	}
	s.stack = s.stack[:at]
	return v
}

// setTop cuts the stack to n values, or fills it with nil.
func (s *State) setTop(n int) {
	for len(s.stack) < n {
		s.Push(Value{})
	}
	s.stack = s.stack[:n]
}

// moveDown moves the values from a position on down to another.
func (s *State) moveDown(from, to int) {
	for _, v := range s.stack[from:] {
		s.stack[to] = v
		to++
	}
	s.stack = s.stack[:to]
}

// call calls the value at a position with the values above it, and replaces all by the results.
func (s *State) call(at int, from *site) {
	if len(s.frames) >= maxFrames {
		s.failAt(from, "stack overflow")
	}
	caller := s.activation
	for ended := flowTailCall; ended == flowTailCall; from = nil {
		f := s.stack[at].Function()
		if f == nil {
			f = s.callHandler(at, from)
		}
		s.frames = append(s.frames, from)
		s.fn, s.base = f, at+1
		if f.native != nil {
			s.Spend(len(s.stack) - at)
			n := f.native(s)
			s.moveDown(len(s.stack)-n, at)
			ended = flowReturn
		} else {
			s.enter(f.code, from)
			ended = f.code.body(s)
			s.moveDown(s.base+f.code.slots, at)
		}
		s.frames = s.frames[:len(s.frames)-1]
		s.activation = caller
	}
}

// DropsResults reports whether the Native that runs was called by a statement, which ignores its results.
func (s *State) DropsResults() bool {
	from := s.frames[len(s.frames)-1]
	return from != nil && from.isStatement
}

// callHandler inserts the metamethod __call before a value that is not a function.
func (s *State) callHandler(at int, from *site) *Function {
	handler := s.Metafield(s.stack[at], "__call")
	if handler.kind != KindFunction {
		s.failType(from, "call", s.stack[at], from.operand(0))
	}
	s.stack = slices.Insert(s.stack, at, handler)
	return handler.Function()
}

// enter turns the arguments of a Lua function into its local variables.
func (s *State) enter(c *code, from *site) {
	s.Spend(c.steps + len(s.stack) - s.base)
	if s.varargs = 0; c.vararg && len(s.stack) > s.base+c.params {
		params := s.stack[s.base : s.base+c.params]
		s.varargs, s.base = len(s.stack)-s.base-c.params, len(s.stack)
		s.stack = append(s.stack, params...)
	}
	s.setTop(s.base + c.slots)
	s.depth += c.depth
	if need := cap(s.stack)*valueSize + s.depth*closureFrame; need > s.footprint {
		if need > maxFootprint {
			s.failAt(from, "stack overflow")
		}
		s.Alloc(need - s.footprint)
		s.footprint = need
	}
	if c.argTable {
		arg := s.NewTable(s.varargs, 1)
		copy(arg.array, s.stack[s.base-s.varargs:])
		arg.SetField(s, "n", Int(s.varargs))
		s.stack[s.base+c.params] = arg.Value()
	}
}

// Call calls f and returns its first result.
func (s *State) Call(f Value, args ...Value) Value { return s.callFrom(nil, f, args...) }

// CallPushed is Call for a function that was pushed with n arguments. It pops them all.
func (s *State) CallPushed(n int) Value {
	at := len(s.stack) - n - 1
	s.callNested(at, nil)
	return s.first(at)
}

func (s *State) callFrom(from *site, f Value, args ...Value) Value {
	at := len(s.stack)
	s.stack = append(append(s.stack, f), args...)
	s.callNested(at, from)
	return s.first(at)
}

func (s *State) callNested(at int, from *site) {
	if s.nested++; s.nested >= maxNested {
		s.failAt(from, "C stack overflow")
	}
	s.call(at, from)
	s.nested--
}

// Protect calls argument i of a Native with the arguments after it, and replaces them all by the
// results. After an error there are no results.
func (s *State) Protect(i int) (err *Error) {
	at, caller, frames, nested := s.base+i-1, s.activation, len(s.frames), s.nested
	defer func() {
		if err, s.thrown = s.thrown, nil; err != nil {
			_ = recover()
			s.closeUpvalues(at)
			s.stack, s.frames, s.activation, s.nested = s.stack[:at], s.frames[:frames], caller, nested
		}
	}()
	s.callNested(at, nil)
	return nil
}
