package vm

import "fmt"

// Error is a Lua error.
type Error struct {
	Value  Value
	Source string // the name of the program in which it was raised, or ""
	Line   int
}

func (e *Error) Error() string { return e.Value.String() }

// site is an operation in the text of a program, as error messages describe it.
type site struct {
	program     *Program
	line        int
	operands    []label
	isStatement bool // of a call: nothing takes its results
}

// label names the variable that an operand comes from. It is zero for other operands.
type label struct {
	kind string // "local", "upvalue", "global", "field" or "method"
	name string
}

func (at *site) operand(i int) label {
	if at == nil || i >= len(at.operands) {
		return label{}
	}
	return at.operands[i]
}

func (at *site) prefix() string {
	if at == nil {
		return ""
	}
	return fmt.Sprintf("%s:%d: ", at.program.shortName(), at.line)
}

// callSite returns where the function at a level is; level 1 has called the running function.
func (s *State) callSite(level int) *site {
	if level < 1 || level > len(s.frames) {
		return nil
	}
	return s.frames[len(s.frames)-level]
}

// Where returns the position of the function at a level as the prefix of a message, or "".
func (s *State) Where(level int) string { return s.callSite(level).prefix() }

// Throw raises v as an error.
func (s *State) Throw(v Value) { s.throwAt(nil, v) }

// Fail raises a message with the position from which the running Native was called.
func (s *State) Fail(format string, args ...any) { s.failAt(s.callSite(1), format, args...) }

func (s *State) failAt(at *site, format string, args ...any) {
	text := at.prefix() + fmt.Sprintf(format, args...)
	s.Alloc(len(text))
	s.throwAt(at, String(text))
}

func (s *State) throwAt(at *site, v Value) {
	const unwindSteps = 200
	s.Spend(unwindSteps)
	if at == nil {
		at = s.callSite(1)
	}
	s.thrown = &Error{Value: v}
	if at != nil {
		s.thrown.Source, s.thrown.Line = at.program.name, at.line
	}
	panic(s.thrown)
}

// failType raises the error for an operand of the wrong type.
func (s *State) failType(at *site, action string, v Value, l label) {
	if l.kind != "" {
		s.failAt(at, "attempt to %s %s '%s' (a %s value)", action, l.kind, l.name, v.kind)
	}
	s.failAt(at, "attempt to %s a %s value", action, v.kind)
}
