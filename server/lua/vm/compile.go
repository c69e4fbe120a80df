package vm

import (
	"fmt"
	"slices"
	"strings"
)

// Limits of a program. All but maxHeight are Lua's.
const (
	maxLevels   = 200 // nested blocks and expressions
	maxLocals   = 200
	maxUpvalues = 60
	maxHeight   = 20000 // operators in a row, each of which takes Go stack

	// tokenSize is about the memory that the closures of one token take.
	tokenSize = 80
)

// Program is compiled text.
type Program struct {
	name string
	main *code
	size int
}

// Size estimates the memory of the program with its text.
func (p *Program) Size() int { return p.size }

// shortName returns the name for messages. A name without "@" or "=" is the text of the program.
func (p *Program) shortName() string {
	const longest = 43
	name := p.name[:min(len(p.name), longest)]
	if strings.HasPrefix(name, "@") || strings.HasPrefix(name, "=") {
		return name[1:]
	}
	if name, _, _ = strings.Cut(name, "\n"); len(name) < len(p.name) {
		name += "..."
	}
	return `[string "` + name + `"]`
}

// code is a compiled function.
type code struct {
	program  *Program
	body     statement
	params   int
	slots    int // the most local variables at a time
	steps    int // the cost of one pass through the body
	depth    int // the most closures that are active at a time
	vararg   bool
	argTable bool // extra arguments are in the table arg, because the body has no "..."
	captures []capture
}

// capture says where a new function finds one of its upvalues in the enclosing function.
type capture struct {
	local bool // index is that of a local variable, not of an upvalue
	index int
}

// Compile compiles text. It calls charge with the memory that it is about to use, and gives up if
// that returns an error.
func Compile(name, text string, charge func(bytes int) error) (program *Program, err error) {
	defer func() {
		r := recover()
		if e, ok := r.(syntaxError); ok {
			err = e.error
		} else if r != nil {
			panic(r)
		}
	}()
	p := &parser{scanner: scanner{program: &Program{name: name}, rest: text, line: 1}, charge: charge}
	p.grow(len(name) + 2*len(text)) // the text, and the strings in it
	p.fn = &function{code: &code{program: p.program, vararg: true}}
	p.next()
	p.program.main = p.body()
	p.expect(tokenEnd)
	return p.program, nil
}

// Load returns a function that runs the program.
func (s *State) Load(p *Program) Value {
	s.Alloc(functionSize)
	return (&Function{code: p.main}).Value()
}

// parser compiles by recursive descent, in one pass.
type parser struct {
	scanner
	charge func(int) error
	fn     *function
	level  int
}

// function is a function whose end the parser has not reached yet.
type function struct {
	*code
	outer  *function
	line   int
	locals []local // in scope, by slot
	loops  int     // around the current statement
}

type local struct {
	name     string
	captured bool
}

func (p *parser) grow(bytes int) {
	p.program.size += bytes
	if err := p.charge(bytes); err != nil {
		panic(syntaxError{err})
	}
}

// next moves to the next token. Running a token counts as one step.
func (p *parser) next() {
	p.grow(tokenSize)
	p.fn.steps++
	p.scan()
}

func (p *parser) peek() string {
	ahead := p.scanner
	ahead.scan()
	return ahead.kind
}

func (p *parser) accept(kind string) bool {
	if p.kind != kind {
		return false
	}
	p.next()
	return true
}

func (p *parser) require(ok bool, problem string) {
	if !ok {
		p.failNear(problem, p.text)
	}
}

func (p *parser) expect(kind string) {
	if !p.accept(kind) {
		p.failNear("'"+kind+"' expected", p.text)
	}
}

// expectClosing expects the token that closes one at the given line.
func (p *parser) expectClosing(kind, opening string, line int) {
	if p.kind != kind && line != p.line {
		p.failNear(fmt.Sprintf("'%s' expected (to close '%s' at line %d)", kind, opening, line), p.text)
	}
	p.expect(kind)
}

func (p *parser) name() string {
	name := p.text
	p.expect(tokenName)
	return name
}

// names parses the rest of a list of names.
func (p *parser) names(first string) []string {
	names := []string{first}
	for p.accept(",") {
		names = append(names, p.name())
	}
	return names
}

func (p *parser) descend() {
	p.level++
	p.reach(0)
}

func (p *parser) ascend() { p.level-- }

// reach notes that an expression of the given height runs at the current level.
func (p *parser) reach(height int) {
	const closuresPerLevel = 3 // a statement, its block, and the closing of upvalues
	if p.level >= maxLevels || height > maxHeight {
		p.fail("chunk has too many syntax levels")
	}
	p.fn.depth = max(p.fn.depth, closuresPerLevel*p.level+height)
}

// site returns the position of an operation that ends with the previous token.
func (p *parser) site(operands ...*operand) *site {
	at := &site{program: p.program, line: p.lastLine, operands: make([]label, len(operands))}
	for i, o := range operands {
		at.operands[i] = o.label
	}
	return at
}

func (p *parser) checkLimit(f *function, n, limit int, what string) {
	if n > limit && f.outer == nil {
		p.fail("main function has more than %d %s", limit, what)
	} else if n > limit {
		p.fail("function at line %d has more than %d %s", f.line, limit, what)
	}
}

// declare brings variables into scope and returns the slot of the first.
func (p *parser) declare(names ...string) int {
	f := p.fn
	for _, name := range names {
		f.locals = append(f.locals, local{name: name})
	}
	p.checkLimit(f, len(f.locals), maxLocals, "local variables")
	f.slots = max(f.slots, len(f.locals))
	return len(f.locals) - len(names)
}

// endScope ends the scope of the variables from a slot on, which is body.
func (p *parser) endScope(slot int, body statement) statement {
	captured := slices.ContainsFunc(p.fn.locals[slot:], func(l local) bool { return l.captured })
	if p.fn.locals = p.fn.locals[:slot]; !captured {
		return body
	}
	return func(s *State) flow {
		ended := body(s)
		s.closeUpvalues(s.base + slot)
		return ended
	}
}

// resolve finds a variable of f or of a function around it. It returns false for a global.
func (p *parser) resolve(f *function, name string) (capture, bool) {
	if f == nil {
		return capture{}, false
	}
	for i, l := range slices.Backward(f.locals) {
		if l.name == name {
			f.locals[i].captured = l.captured || f != p.fn
			return capture{local: true, index: i}, true
		}
	}
	outer, ok := p.resolve(f.outer, name)
	if ok && !slices.Contains(f.captures, outer) {
		f.captures = append(f.captures, outer)
		p.checkLimit(f, len(f.captures), maxUpvalues, "upvalues")
	}
	return capture{index: slices.Index(f.captures, outer)}, ok
}

func (p *parser) body() *code {
	p.fn.body = p.endScope(0, p.statements())
	return p.fn.code
}

// closure parses the parameters and the body of a function.
func (p *parser) closure(line int, params ...string) *operand {
	p.fn = &function{code: &code{program: p.program}, outer: p.fn, line: line}
	p.expect("(")
	for more := p.kind != ")"; more; more = p.accept(",") {
		if p.fn.vararg = p.accept("..."); p.fn.vararg {
			break
		}
		p.require(p.kind == tokenName, "<name> or '...' expected")
		params = append(params, p.name())
	}
	p.declare(params...)
	if p.fn.params, p.fn.argTable = len(params), p.fn.vararg; p.fn.argTable {
		p.declare("arg")
	}
	p.expect(")")
	c := p.body()
	p.expectClosing("end", "function", line)
	p.fn = p.fn.outer
	return p.operation(func(s *State) Value {
		s.Alloc(functionSize + len(c.captures)*upvalueSize)
		f := &Function{code: c, upvalues: make([]*upvalue, len(c.captures))}
		for i, from := range c.captures {
			if from.local {
				f.upvalues[i] = s.capture(s.base + from.index)
			} else {
				f.upvalues[i] = s.fn.upvalues[from.index]
			}
		}
		return f.Value()
	})
}
