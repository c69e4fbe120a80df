package vm

import (
	"cmp"
	"math"
	"slices"
)

// Native is a function written in Go. It finds its arguments on the stack, pushes its results and
// returns their number.
type Native func(s *State) int

// MaxResults is the most values that a Native may have on the stack, as in Lua.
const MaxResults = 8000

// NewNative returns f as a value. holds lists the values that f refers to, so that they count.
func (s *State) NewNative(f Native, holds ...Value) Value {
	s.Alloc(functionSize + len(holds)*upvalueSize)
	fn := &Function{native: f}
	for _, v := range holds {
		fn.upvalues = append(fn.upvalues, &upvalue{value: v})
	}
	return fn.Value()
}

// Return pushes results and returns their number.
func (s *State) Return(results ...Value) int {
	s.stack = append(s.stack, results...)
	return len(results)
}

// Top returns the number of arguments, plus what the Native has pushed.
func (s *State) Top() int { return len(s.stack) - s.base }

// SetTop keeps n arguments, and adds nil if there are fewer.
func (s *State) SetTop(n int) { s.setTop(s.base + n) }

// Insert makes v argument i, and moves the later ones up.
func (s *State) Insert(i int, v Value) { s.stack = slices.Insert(s.stack, s.base+i-1, v) }

// Arg returns argument i, counted from 1. A missing argument is nil.
func (s *State) Arg(i int) Value {
	if i > s.Top() {
		return Value{}
	}
	return s.stack[s.base+i-1]
}

// Check raises the error for argument i unless ok.
func (s *State) Check(ok bool, i int, problem string) {
	if ok {
		return
	}
	callee := s.callSite(1).operand(0)
	if callee.kind == "method" {
		if i--; i == 0 {
			s.Fail("calling '%s' on bad self (%s)", callee.name, problem)
		}
	}
	s.Fail("bad argument #%d to '%s' (%s)", i, cmp.Or(callee.name, "?"), problem)
}

func (s *State) failArgType(i int, want Kind) {
	got := "no value"
	if i <= s.Top() {
		got = s.Arg(i).kind.String()
	}
	s.Check(false, i, want.String()+" expected, got "+got)
}

// AnyArg returns argument i, which must be there.
func (s *State) AnyArg(i int) Value {
	s.Check(i <= s.Top(), i, "value expected")
	return s.Arg(i)
}

// TypedArg returns argument i, which must be of the given type.
func (s *State) TypedArg(i int, want Kind) Value {
	v := s.Arg(i)
	if v.kind != want {
		s.failArgType(i, want)
	}
	return v
}

// TableArg returns argument i, which must be a table.
func (s *State) TableArg(i int) *Table { return s.TypedArg(i, KindTable).Table() }

// StringArg returns argument i, which must be a string or a number.
func (s *State) StringArg(i int) string {
	v := s.Arg(i)
	if !v.IsText() {
		s.failArgType(i, KindString)
	}
	return v.String()
}

// NumberArg returns argument i, which must be a number or a string that holds one.
func (s *State) NumberArg(i int) float64 {
	f, ok := s.ToNumber(s.Arg(i))
	if !ok {
		s.failArgType(i, KindNumber)
	}
	return f
}

// IntArg is NumberArg without the fraction. The result has 32 bits, so that sums and products of
// two arguments do not overflow.
func (s *State) IntArg(i int) int {
	return int(min(max(Truncate(s.NumberArg(i)), math.MinInt32), math.MaxInt32))
}

// IntArgOr is IntArg for an optional argument.
func (s *State) IntArgOr(i, otherwise int) int {
	if s.Arg(i).IsNil() {
		return otherwise
	}
	return s.IntArg(i)
}

// StringArgOr is StringArg for an optional argument.
func (s *State) StringArgOr(i int, otherwise string) string {
	if s.Arg(i).IsNil() {
		return otherwise
	}
	return s.StringArg(i)
}

// PopPair pops a value and the key below it, and stores them in t.
func (s *State) PopPair(t *Table) {
	at := len(s.stack) - 2
	t.Set(s, s.stack[at], s.stack[at+1])
	s.stack = s.stack[:at]
}
