package vm

// afterLoop returns how a loop ends whose body has ended in another way than flowNext.
func afterLoop(ended flow) flow {
	if ended == flowBreak {
		return flowNext
	}
	return ended
}

// loopBody parses "do ... end". Each round has its own variables from the given slot on.
func (p *parser) loopBody(slot int, keyword string, line int) statement {
	p.expect("do")
	p.fn.loops++
	body := p.endScope(slot, p.statements())
	p.fn.loops--
	p.expectClosing("end", keyword, line)
	return body
}

func (p *parser) whileLoop(line int) statement {
	before := p.fn.steps
	condition := p.expression().eval
	body := p.loopBody(len(p.fn.locals), "while", line)
	return loop(condition, body, p.fn.steps-before)
}

func loop(condition expression, body statement, steps int) statement {
	return func(s *State) flow {
		for condition(s).Truth() {
			s.Spend(steps)
			if ended := body(s); ended != flowNext {
				return afterLoop(ended)
			}
		}
		return flowNext
	}
}

func (p *parser) repeatLoop(line int) statement {
	before, slot := p.fn.steps, len(p.fn.locals)
	p.fn.loops++
	body := p.statements()
	p.fn.loops--
	p.expectClosing("until", "repeat", line)
	until := p.expression().eval // sees the variables of the body
	round := p.endScope(slot, func(s *State) flow {
		ended := body(s)
		if ended == flowNext && until(s).Truth() {
			return flowBreak
		}
		return ended
	})
	return loop(constant(Bool(true)).eval, round, p.fn.steps-before)
}

func (p *parser) forLoop(line int) statement {
	name := p.name()
	if p.accept("=") {
		return p.numericFor(name, line)
	}
	p.require(p.kind == "," || p.kind == "in", "'=' or 'in' expected")
	return p.genericFor(p.names(name), line)
}

func (p *parser) numericFor(name string, line int) statement {
	bounds := []*operand{p.expression(), nil, constant(Int(1))}
	p.expect(",")
	if bounds[1] = p.expression(); p.accept(",") {
		bounds[2] = p.expression()
		bounds[2].spread = nil
	}
	push, at, before, slot := pushAll(bounds), p.site(), p.fn.steps, p.declare(name)
	body := p.loopBody(slot, "for", line)
	steps := p.fn.steps - before
	return func(s *State) flow {
		push(s)
		first, limit, step := s.popBounds(at)
		// Lua steps back before the first round, which rounds fractions.
		for i := first - step + step; step > 0 && i <= limit || step <= 0 && i >= limit; i += step {
			s.Spend(steps)
			s.stack[s.base+slot] = Number(i)
			if ended := body(s); ended != flowNext {
				return afterLoop(ended)
			}
		}
		return flowNext
	}
}

func (s *State) popBounds(at *site) (first, limit, step float64) {
	var bounds [3]float64
	top := len(s.stack) - len(bounds)
	for i, what := range [...]string{"initial value", "limit", "step"} {
		var ok bool
		if bounds[i], ok = s.ToNumber(s.stack[top+i]); !ok {
			s.failAt(at, "'for' %s must be a number", what)
		}
	}
	s.stack = s.stack[:top]
	return bounds[0], bounds[1], bounds[2]
}

func (p *parser) genericFor(names []string, line int) statement {
	p.expect("in")
	at, values := p.site(), p.expressions()
	iterator := p.declare("(for generator)", "(for state)", "(for control)")
	before, slot, n := p.fn.steps, p.declare(names...), len(names)
	begin, body := initialize(iterator, slot-iterator, values), p.loopBody(slot, "for", line)
	rounds := loop(func(s *State) Value {
		top := len(s.stack)
		s.stack = append(s.stack, s.stack[s.base+iterator:s.base+slot]...)
		s.call(top, at)
		s.popInto(slot, n, top)
		control := s.stack[s.base+slot]
		s.stack[s.base+slot-1] = control
		return Bool(!control.IsNil())
	}, body, p.fn.steps-before+n)
	return p.endScope(iterator, func(s *State) flow {
		begin(s)
		return rounds(s)
	})
}
