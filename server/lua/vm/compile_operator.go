package vm

// How tightly operators bind. 0 is for tokens that are no binary operators.
const (
	bindOr = iota + 1
	bindAnd
	bindCompare
	bindConcat
	bindSum
	bindProduct
	bindUnary
	bindPower
)

var bindings = map[string]int{
	"or": bindOr, "and": bindAnd,
	"<": bindCompare, ">": bindCompare, "<=": bindCompare, ">=": bindCompare, "==": bindCompare, "~=": bindCompare,
	"..": bindConcat, "+": bindSum, "-": bindSum, "*": bindProduct, "/": bindProduct, "%": bindProduct, "^": bindPower,
}

func (p *parser) expression() *operand { return p.tighterThan(0) }

// tighterThan parses an expression up to the first operator that does not bind tighter than limit.
func (p *parser) tighterThan(limit int) (left *operand) {
	p.descend()
	defer p.ascend()
	if op := p.kind; p.accept("not") || p.accept("-") || p.accept("#") {
		o := p.tighterThan(bindUnary)
		left = p.operation(unary(op, o.eval, p.site(o)), o)
	} else {
		left = p.simple()
	}
	for op := p.kind; bindings[op] > limit; op = p.kind {
		if op == ".." {
			left = p.concatenation(left)
			continue
		}
		p.next()
		right := p.tighterThan(min(bindings[op], bindUnary)) // "^" groups to the right
		left = p.operation(binary(op, left.eval, right.eval, p.site(left, right)), left, right)
	}
	return left
}

func (p *parser) concatenation(first *operand) *operand {
	parts := []*operand{first}
	for p.accept("..") {
		parts = append(parts, p.tighterThan(bindConcat))
	}
	parts[len(parts)-1].spread = nil
	push, at := pushAll(parts), p.site(parts...)
	return p.operation(func(s *State) Value {
		top := len(s.stack)
		push(s)
		return s.concat(top, at)
	}, parts...)
}

func unary(op string, e expression, at *site) expression {
	switch op {
	case "not":
		return func(s *State) Value { return Bool(!e(s).Truth()) }
	case "#":
		return func(s *State) Value { return s.length(e(s), at) }
	}
	return func(s *State) Value {
		v := e(s)
		return s.arithmetic(negate, v, v, at)
	}
}

func binary(op string, left, right expression, at *site) expression {
	switch op {
	case "and", "or":
		decisive := op == "or"
		return func(s *State) Value {
			if a := left(s); a.Truth() == decisive {
				return a
			}
			return right(s)
		}
	case "==", "~=":
		want := op == "=="
		return func(s *State) Value {
			a := left(s)
			return Bool(s.equal(a, s.holding(a, right), at) == want)
		}
	case "<", "<=", ">", ">=":
		swap, orEqual := op[0] == '>', len(op) == 2
		return func(s *State) Value {
			a := left(s)
			b := s.holding(a, right)
			if swap {
				a, b = b, a
			}
			return Bool(s.less(a, b, orEqual, at))
		}
	}
	symbol := op[0]
	return func(s *State) Value {
		a := left(s)
		if a.kind != KindNumber {
			return s.arithmetic(symbol, a, s.holding(a, right), at)
		}
		b := right(s)
		if b.kind != KindNumber {
			return s.arithmetic(symbol, a, b, at)
		}
		return Number(calculate(symbol, a.num, b.num))
	}
}
