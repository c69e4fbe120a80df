package vm

import "errors"

// Meter decides how much time and memory a run may use. An error ends the run.
type Meter interface {
	// Continue is called about every pollSteps steps, and before a single larger piece of work.
	// steps is the total so far, with that piece. A step takes a few nanoseconds.
	Continue(steps int) error
	// Resize reports the bytes that the run holds, with those that it is about to allocate. It is
	// not called before the run has allocated FreeMemory bytes.
	Resize(bytes int) error
}

const (
	pollSteps    = 4096
	bytesPerStep = 8

	// keptStack is the largest stack that a machine keeps for its next run. The scripts of BullMQ fit.
	keptStack = 512
)

// Machine runs one program after another with the same globals.
type Machine struct {
	Globals    *Table
	StringMeta *Table // the metatable of all strings

	main       State
	coroutines map[*State]struct{} // started and not finished
	nested     int                 // calls from Go into Lua that have not returned
	thrown     *Error              // the error that is unwinding the stack
	aborted    error

	meter  Meter
	fuel   int // steps until the next poll
	steps  int // spent before the latest poll
	credit int // bytes until the next census
	epoch  uint32
}

// New returns a machine. setup defines the globals, which are read-only afterwards.
func New(setup func(s *State)) *Machine {
	m := &Machine{Globals: &Table{}, coroutines: map[*State]struct{}{}}
	m.main.Machine = m
	if err := m.Run(unlimited{}, setup); err != nil {
		panic(err)
	}
	m.Globals.Freeze()
	m.StringMeta.Freeze()
	return m
}

type unlimited struct{}

func (unlimited) Continue(int) error { return nil }
func (unlimited) Resize(int) error   { return nil }

// Run calls f with an empty stack. It returns the error of the meter or of Abort, or an *Error that
// nothing has caught.
func (m *Machine) Run(meter Meter, f func(s *State)) (err error) {
	m.meter, m.fuel, m.steps, m.credit = meter, pollSteps, 0, FreeMemory
	defer func() {
		if err = m.aborted; m.thrown != nil {
			err = m.thrown
		}
		if err != nil {
			_ = recover()
		}
		m.reset()
	}()
	f(&m.main)
	return nil
}

var errEnded = errors.New("the run has ended")

// reset ends all coroutines and drops the values of the run.
func (m *Machine) reset() {
	if m.thrown = nil; len(m.coroutines) > 0 {
		for co := range m.coroutines {
			co.stop()
		}
		m.coroutines = map[*State]struct{}{}
	}
	stack, frames := m.main.stack[:0], m.main.frames[:0]
	if cap(stack) > keptStack {
		stack, frames = nil, nil
	}
	clear(stack[:cap(stack)])
	clear(frames[:cap(frames)])
	m.main = State{Machine: m, stack: stack, frames: frames}
	m.meter, m.aborted, m.nested = nil, nil, 0
}

// Abort ends the run with err. The program cannot catch it.
func (m *Machine) Abort(err error) {
	m.aborted = err
	panic(err)
}

// Spend accounts for work that is about to be done.
func (m *Machine) Spend(steps int) {
	if m.fuel -= steps; m.fuel < 0 {
		m.poll()
	}
}

// SpendBytes accounts for copying or comparing n bytes.
func (m *Machine) SpendBytes(n int) { m.Spend(n / bytesPerStep) }

func (m *Machine) poll() {
	m.steps += pollSteps - m.fuel
	m.fuel = pollSteps
	if err := m.meter.Continue(m.steps); err != nil {
		m.Abort(err)
	}
}

// List is a global table whose items the host replaces for each run, without allocating.
type List struct {
	table Table
	room  [16]Value
}

// Value returns the table.
func (l *List) Value() Value { return l.table.Value() }

// Fill makes the list a writable table that borrows the given strings.
func (l *List) Fill(s *State, items [][]byte) {
	l.table = Table{array: l.room[:min(len(items), len(l.room))]}
	if len(items) > len(l.room) {
		l.table.resize(s, len(items), 0)
	}
	for i, b := range items {
		l.table.array[i] = Borrow(b)
	}
}

// Clear drops all that a run has put into the list.
func (l *List) Clear() { *l = List{} }
