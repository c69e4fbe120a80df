package document

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
	"strconv"
	"unicode/utf8"
)

// The parts of a filter are functions of the value that @ stands for.
type (
	test   func(Node) bool
	single func(Node) []byte // returns a value, or nil for none
	query  func(Node) []Node
)

// term is a literal, a path or the call of a function. It has a field for each way in which it may be used.
type term struct {
	test   test
	single single
	query  query
}

// testSteps is the cost of one comparison or test.
const testSteps = 32

// nested counts a level of a path, until the function that it returns is called.
func (p *pathParser) nested() (leave func()) {
	p.depth++
	p.require(p.depth <= MaxDepth, "at most 128 levels")
	return func() { p.depth-- }
}

func (p *pathParser) disjunction() test {
	defer p.nested()()
	return p.series("||", true, func() test { return p.series("&&", false, p.condition) })
}

// series parses tests between operators. The first one with a certain outcome decides.
func (p *pathParser) series(operator string, decides bool, parse func() test) test {
	w, tests := p.w, []test{parse()}
	for p.takeSpaced(operator) {
		tests = append(tests, parse())
	}
	return func(n Node) bool {
		w.spend(testSteps * len(tests))
		return slices.ContainsFunc(tests, func(t test) bool { return t(n) == decides }) == decides
	}
}

func (p *pathParser) condition() test {
	var left term
	negated := p.takeSpaced("!")
	if p.takeSpaced("(") {
		left.test = p.disjunction()
		p.require(p.takeSpaced(")"), ")")
	} else {
		left = p.term()
	}
	for _, operator := range [...]string{"==", "!=", "<=", ">=", "<", ">", "=~"} {
		if !negated && p.takeSpaced(operator) {
			return p.comparison(operator, left)
		}
	}
	p.require(left.test != nil, "a comparison")
	return func(n Node) bool { return left.test(n) != negated }
}

func (p *pathParser) single(t term) single {
	p.require(t.single != nil, "a literal, or a path to a single value")
	return t.single
}

// comparison parses the right side of an operator. As in Redis, it holds if it does for any value of each side, and
// so never for a side without a value. != is the opposite of ==.
func (p *pathParser) comparison(operator string, left term) test {
	w, holds := p.w, p.w.relation(operator)
	p.require(left.single != nil || left.query != nil, "a value or a path before the operator")
	right := p.term()
	p.require(right.single != nil || right.query != nil, "a value or a path")
	negated := operator == "!="
	if left.single != nil && right.single != nil {
		return func(n Node) bool {
			a, b := left.single(n), right.single(n)
			return (a != nil && b != nil && holds(a, b)) != negated
		}
	}
	return func(n Node) bool {
		others := w.valuesOf(right, n)
		return slices.ContainsFunc(w.valuesOf(left, n), func(a []byte) bool {
			w.spend(testSteps * len(others))
			return slices.ContainsFunc(others, func(b []byte) bool { return holds(a, b) })
		}) != negated
	}
}

func (w *Work) valuesOf(t term, n Node) (values [][]byte) {
	if t.query == nil {
		if value := t.single(n); value != nil {
			values = append(values, value)
		}
		return values
	}
	found := t.query(n)
	w.spend(valueSteps * len(found))
	for _, match := range found {
		values = append(values, w.Value(match))
	}
	return values
}

// relation returns what an operator says of two values, and for != what == says.
func (w *Work) relation(operator string) func(a, b []byte) bool {
	switch operator {
	case "=~":
		return w.matcher(asWritten)
	case "==", "!=":
		return w.Equal
	}
	return func(a, b []byte) bool {
		if operator[0] == '>' {
			a, b = b, a
		}
		order, ordered := w.compare(a, b)
		return ordered && (order < 0 || order == 0 && len(operator) == 2)
	}
}

// compare orders numbers among themselves, and so strings, booleans and null.
func (w *Work) compare(a, b []byte) (order int, ordered bool) {
	switch kinds := KindOf(a) | KindOf(b); {
	case kinds == String:
		w.spend(len(a) + len(b))
		return bytes.Compare(Unquote(a), Unquote(b)), true
	case kinds == Boolean, kinds == Null:
		return bytes.Compare(a, b), true
	case kinds&^Number == 0:
		return compareNumbers(a, b), true
	}
	return 0, false
}

func literal(value []byte) term { return term{single: func(Node) []byte { return value }} }

func (p *pathParser) term() term {
	switch first := p.peek(); {
	case first == '@' || first == '$':
		p.at++
		return p.w.pathTerm(Path{segments: p.appendSegments(nil)}, first == '$')
	case first == '"' || first == '\'':
		return literal(p.quoted())
	case first < 'a':
		number := p.takeAll("+-.0123456789eE")
		p.require(jsontext.Value(number).IsValid(), "a value or a path")
		return literal(appendNumber(nil, number))
	}
	for _, word := range [...]string{"true", "false", "null"} {
		if p.take(word) {
			return literal([]byte(word))
		}
	}
	defer p.nested()()
	t := p.function()
	p.require(p.takeSpaced(")"), ")")
	return t
}

func (w *Work) pathTerm(path Path, fromRoot bool) term {
	find := func(n Node) []Node { return w.selectFrom(n, path.segments) }
	if fromRoot { // its result is the same for each value
		var found []Node
		isKnown := false
		find = func(Node) []Node {
			if !isKnown {
				found, isKnown = w.Select(path), true
			}
			return found
		}
	}
	t := term{query: find, test: func(n Node) bool { return len(find(n)) > 0 }}
	if path.IsSingular() {
		t.single = w.only(find)
	}
	return t
}

// only returns the value of a query with exactly one result.
func (w *Work) only(find query) single {
	return func(n Node) []byte {
		if found := find(n); len(found) == 1 {
			return w.Value(found[0])
		}
		return nil
	}
}

// function parses a call up to its closing bracket.
func (p *pathParser) function() term {
	w := p.w
	switch {
	case p.takeSpaced("length("):
		of := p.single(p.term())
		return term{single: func(n Node) []byte { return w.length(of(n)) }}
	case p.takeSpaced("count("):
		find := p.query()
		return term{single: func(n Node) []byte { return strconv.AppendInt(nil, int64(len(find(n))), 10) }}
	case p.takeSpaced("value("):
		return term{single: w.only(p.query())}
	}
	dialect := anywhere
	if !p.takeSpaced("search(") {
		p.require(p.takeSpaced("match("), "a value, a path or a function")
		dialect = wholly
	}
	text := p.single(p.term())
	p.require(p.takeSpaced(","), "a comma")
	pattern, matches := p.single(p.term()), w.matcher(dialect)
	return term{test: func(n Node) bool { return matches(text(n), pattern(n)) }}
}

func (p *pathParser) query() query {
	t := p.term()
	p.require(t.query != nil, "a path")
	return t.query
}

func (w *Work) length(value []byte) []byte {
	switch w.spend(valueSteps + len(value)); {
	case value == nil || KindOf(value) < String:
		return nil
	case KindOf(value) == String:
		return strconv.AppendInt(nil, int64(utf8.RuneCount(Unquote(value))), 10)
	}
	return strconv.AppendInt(nil, int64(w.Len(value)), 10)
}
