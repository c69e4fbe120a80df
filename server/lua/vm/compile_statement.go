package vm

import "slices"

// statement runs a statement. Before it, the stack ends with the local variables of the function.
type statement func(s *State) flow

// flow says how a statement has ended.
type flow uint8

const (
	flowNext     flow = iota
	flowBreak         // the innermost loop ends
	flowReturn        // the results lie above the local variables
	flowTailCall      // a function and its arguments lie above the local variables
)

func (p *parser) atBlockEnd() bool {
	return p.kind == "end" || p.kind == "else" || p.kind == "elseif" || p.kind == "until" || p.kind == tokenEnd
}

func (p *parser) block() statement {
	slot := len(p.fn.locals)
	return p.endScope(slot, p.statements())
}

// statements parses a block, and leaves its variables in scope.
func (p *parser) statements() statement {
	p.descend()
	defer p.ascend()
	var list []statement
	for last := false; !last && !p.atBlockEnd(); p.accept(";") {
		last = p.kind == "return" || p.kind == "break"
		list = append(list, p.statement())
	}
	if len(list) == 1 {
		return list[0]
	}
	return func(s *State) flow {
		for _, run := range list {
			if ended := run(s); ended != flowNext {
				return ended
			}
		}
		return flowNext
	}
}

func (p *parser) statement() statement {
	switch line := p.line; {
	case p.accept("local"):
		return p.local()
	case p.accept("if"):
		return p.conditional(line)
	case p.accept("return"):
		return p.results()
	case p.accept("for"):
		return p.forLoop(line)
	case p.accept("while"):
		return p.whileLoop(line)
	case p.accept("repeat"):
		return p.repeatLoop(line)
	case p.accept("function"):
		return p.definition(line)
	case p.accept("do"):
		body := p.block()
		p.expectClosing("end", "do", line)
		return body
	case p.accept("break"):
		p.require(p.fn.loops > 0, "no loop to break")
		return func(*State) flow { return flowBreak }
	}
	o := p.suffixed()
	if o.prepare == nil {
		return p.assignment(o)
	}
	call := o.eval
	o.site.isStatement = true
	return func(s *State) flow {
		call(s)
		return flowNext
	}
}

func (p *parser) conditional(line int) statement {
	var conditions []expression
	var blocks []statement
	for more := true; more; more = p.accept("elseif") {
		conditions = append(conditions, p.expression().eval)
		p.expect("then")
		blocks = append(blocks, p.block())
	}
	if p.accept("else") {
		conditions, blocks = append(conditions, constant(Bool(true)).eval), append(blocks, p.block())
	}
	p.expectClosing("end", "if", line)
	return func(s *State) flow {
		for i, condition := range conditions {
			if condition(s).Truth() {
				return blocks[i](s)
			}
		}
		return flowNext
	}
}

func (p *parser) results() statement {
	var list []*operand
	if !p.atBlockEnd() && p.kind != ";" {
		list = p.expressions()
	}
	if len(list) != 1 || list[0].prepare == nil {
		push := pushAll(list)
		return func(s *State) flow {
			push(s)
			s.Spend(len(s.stack) - s.base)
			return flowReturn
		}
	}
	prepare, at := list[0].prepare, list[0].site
	return func(s *State) flow {
		top := len(s.stack)
		prepare(s)
		if f := s.stack[top].Function(); f != nil && f.code != nil {
			return flowTailCall
		}
		s.call(top, at) // the errors of a Native name its caller, which therefore stays
		return flowReturn
	}
}

func (p *parser) local() statement {
	if p.accept("function") {
		slot := p.declare(p.name())
		return initialize(slot, 1, []*operand{p.closure(p.line)})
	}
	names := p.names(p.name())
	var values []*operand
	if p.accept("=") {
		values = p.expressions()
	}
	return initialize(p.declare(names...), len(names), values)
}

// initialize gives n local variables from a slot on their values.
func initialize(slot, n int, values []*operand) statement {
	if n == 1 && len(values) == 1 {
		value := values[0].eval
		return func(s *State) flow {
			v := value(s)
			s.stack[s.base+slot] = v
			return flowNext
		}
	}
	push := pushAll(values)
	return func(s *State) flow {
		top := len(s.stack)
		push(s)
		s.popInto(slot, n, top)
		return flowNext
	}
}

// popInto moves the values from position top on into n local variables.
func (s *State) popInto(slot, n, top int) {
	s.setTop(top + n)
	copy(s.stack[s.base+slot:], s.stack[top:])
	s.stack = s.stack[:top]
}

func (p *parser) definition(line int) statement {
	target := p.variable(p.name())
	for p.accept(".") {
		target = p.field(target, constant(Key(p.name())))
	}
	var params []string
	if p.accept(":") {
		target, params = p.field(target, constant(Key(p.name()))), []string{"self"}
	}
	value := p.closure(line, params...)
	return p.assign([]*operand{target}, []*operand{value}, line)
}

func (p *parser) assignment(target *operand) statement {
	var targets []*operand
	for {
		p.require(target.store != nil || target.object != nil, "syntax error")
		if targets = append(targets, target); !p.accept(",") {
			break
		}
		target = p.suffixed()
	}
	p.expect("=")
	values := p.expressions()
	return p.assign(targets, values, p.lastLine)
}

// assign evaluates the tables and keys of all targets, then all values, and then assigns.
func (p *parser) assign(targets, values []*operand, line int) statement {
	if store, value := targets[0].store, values[0].eval; store != nil && len(targets) == 1 && len(values) == 1 {
		return func(s *State) flow {
			store(s, value(s))
			return flowNext
		}
	}
	var places []*operand
	stores := make([]func(s *State, top int, v Value), len(targets))
	for i, target := range targets {
		if store := target.store; store != nil {
			stores[i] = func(s *State, _ int, v Value) { store(s, v) }
			continue
		}
		place, at := len(places), p.site(target.object)
		places, at.line = append(places, target.object, target.key), line
		stores[i] = func(s *State, top int, v Value) { s.assign(s.stack[top+place], s.stack[top+place+1], v, at) }
	}
	first, push := len(places), pushAll(append(places, values...))
	return func(s *State) flow {
		top := len(s.stack)
		push(s)
		s.setTop(top + first + len(stores))
		for i, store := range slices.Backward(stores) {
			store(s, top, s.stack[top+first+i])
		}
		s.stack = s.stack[:top]
		return flowNext
	}
}
