package document

import (
	"bytes"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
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
			return p.w.comparison(operator, p.single(left), p.single(p.term()))
		}
	}
	p.require(left.test != nil, "a comparison")
	return func(n Node) bool { return left.test(n) != negated }
}

func (p *pathParser) single(t term) single {
	p.require(t.single != nil, "a literal, or a path to a single value")
	return t.single
}

func (w *Work) comparison(operator string, left, right single) test {
	equal := func(a, b []byte) bool {
		if a == nil || b == nil {
			return a == nil && b == nil
		}
		return w.Equal(a, b)
	}
	if operator[0] == '>' {
		left, right = right, left
	}
	switch operator {
	case "=~":
		return w.matcher(left, right, asWritten)
	case "==", "!=":
		return func(n Node) bool { return equal(left(n), right(n)) == (operator == "==") }
	}
	return func(n Node) bool {
		a, b := left(n), right(n)
		return w.less(a, b) || len(operator) == 2 && equal(a, b)
	}
}

// less orders numbers among themselves, and strings.
func (w *Work) less(a, b []byte) bool {
	if a == nil || b == nil {
		return false
	}
	kinds := KindOf(a) | KindOf(b)
	if kinds == String {
		w.spend(len(a) + len(b))
		return bytes.Compare(Unquote(a), Unquote(b)) < 0
	}
	return kinds&^Number == 0 && compareNumbers(a, b) < 0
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
	return term{test: w.matcher(text, p.single(p.term()), dialect)}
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
