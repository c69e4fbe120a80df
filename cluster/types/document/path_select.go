package document

import (
	"bytes"
	"slices"
)

// Select returns the values of the document that a path matches. A value can match several times.
func (w *Work) Select(p Path) []Node { return w.selectFrom(rootOf(w.text), p.segments) }

// segmentSteps is the cost of the lists of one segment.
const segmentSteps = 32

func (w *Work) selectFrom(start Node, segments []segment) []Node {
	found := []Node{start}
	for i := range segments {
		var next []Node
		for _, n := range found {
			next = w.appendSegment(next, n, &segments[i])
		}
		w.spend(segmentSteps)
		found = next
	}
	return found
}

func (w *Work) appendSegment(found []Node, n Node, s *segment) []Node {
	if !isContainer(w.Value(n)) {
		return found
	}
	w.spend(valueSteps * len(s.selectors))
	for i := range s.selectors {
		found = w.appendSelected(found, n, &s.selectors[i])
	}
	if s.descends {
		for child := range w.children(w.text, n) {
			found = w.appendSegment(found, child, s)
		}
	}
	return found
}

func (w *Work) appendSelected(found []Node, n Node, s *selector) []Node {
	switch isArray := KindOf(w.Value(n)) == Array; {
	case s.by == byName && !isArray:
		for child := range w.children(w.text, n) {
			if bytes.Equal(child.nameIn(w.text), s.name) {
				return w.appendMatch(found, child)
			}
		}
	case s.by == byIndex && isArray:
		if item, exists := w.Item(n, max(w.fromStart(n, s.start), 0)); exists { // Redis stops at the first item
			return w.appendMatch(found, item)
		}
	case s.by == bySlice && isArray && s.step != 0:
		return w.appendSlice(found, n, s)
	case s.by >= byTest:
		for child := range w.children(w.text, n) {
			if s.by == all || s.test(child) {
				found = w.appendMatch(found, child)
			}
		}
	}
	return found
}

// fromStart converts an index that counts from the end of an array.
func (w *Work) fromStart(array Node, index int) int {
	if index < 0 {
		return index + w.Len(w.Value(array))
	}
	return index
}

func (w *Work) appendSlice(found []Node, array Node, s *selector) []Node {
	start, end := w.fromStart(array, s.start), w.fromStart(array, s.end)
	first, low, high := max(start, 0), start, end
	if s.step < 0 {
		first, low, high = min(start, w.Len(w.Value(array))-1), end+1, start+1
	}
	i, before := 0, len(found)
	for item := range w.children(w.text, array) {
		if i >= high {
			break
		}
		if i >= low && (i-first)%s.step == 0 {
			found = w.appendMatch(found, item)
		}
		i++
	}
	if s.step < 0 {
		slices.Reverse(found[before:])
	}
	return found
}

func (w *Work) appendMatch(found []Node, n Node) []Node {
	if len(found) == MaxMatches {
		panic(ErrMatches)
	}
	if len(found) == cap(found) {
		w.reserve(2 * nodeSize * len(found))
	}
	w.spend(nodeSize)
	return append(found, n)
}
