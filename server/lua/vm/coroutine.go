package vm

import "iter"

// goroutineSize is about what a started coroutine takes before its stack grows.
const goroutineSize = 8 << 10

// coroutine is the part of a State that suspends it. Each started coroutine has a goroutine, which
// runs only while its resumer waits. Machine.Run ends those that are left.
type coroutine struct {
	status  string // "suspended", "running", "normal" or "dead"
	next    func() (struct{}, bool)
	yield   func(struct{}) bool
	stop    func()
	level   int // Machine.nested while the coroutine runs its own Lua code
	failure *Error
}

// NewCoroutine returns a suspended thread that will call f.
func (s *State) NewCoroutine(f Value) *State {
	s.Alloc(threadSize)
	return &State{Machine: s.Machine, stack: []Value{f}, coroutine: coroutine{status: "suspended"}}
}

// Status returns what coroutine.status returns.
func (s *State) Status() string { return s.status }

// IsMain reports whether s is not a coroutine.
func (s *State) IsMain() bool { return s == &s.main }

// Resume moves the top n values to co, and runs it until it yields or ends. It pushes the results
// and returns their number.
func (s *State) Resume(co *State, n int) (results int, err *Error) {
	const switchSteps = 50
	switch {
	case co.status != "suspended":
		return 0, &Error{Value: String("cannot resume " + co.status + " coroutine")}
	case s.nested+1 >= maxNested:
		return 0, &Error{Value: String("C stack overflow")}
	}
	s.Spend(switchSteps)
	s.Alloc(n * valueSize)
	nested := s.nested
	if co.level = nested + 1; co.next == nil {
		co.Pin(goroutineSize)
		co.next, co.stop = iter.Pull(co.body)
		s.coroutines[co] = struct{}{}
	}
	s.transfer(co, n)
	s.status, co.status = "normal", "running"
	_, alive := co.next()
	if s.aborted != nil {
		s.Abort(s.aborted)
	}
	s.status, co.status, s.nested = "running", "suspended", nested
	results, err = co.Top(), co.failure
	co.transfer(s, results)
	if !alive {
		delete(s.coroutines, co)
		*co = State{Machine: s.Machine, coroutine: coroutine{status: "dead"}}
	}
	return results, err
}

func (s *State) transfer(to *State, n int) {
	at := len(s.stack) - n
	to.stack = append(to.stack, s.stack[at:]...)
	s.stack = s.stack[:at]
}

func (s *State) body(yield func(struct{}) bool) {
	defer func() {
		if s.aborted != nil {
			_ = recover() // Resume aborts the resumer
		}
	}()
	s.yield = yield
	s.failure = s.Protect(1)
}

// Yield is the Native coroutine.yield.
func Yield(s *State) int {
	if s.IsMain() || s.nested != s.level {
		s.failAt(nil, "attempt to yield across metamethod/C-call boundary")
	}
	if !s.yield(struct{}{}) {
		s.Abort(errEnded)
	}
	s.nested = s.level
	return s.Top()
}
