package document

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Path is a parsed path. It belongs to the Work that has parsed it.
type Path struct {
	Dotted   bool // it does not begin with $
	segments []segment
}

// segment is one step of a path.
type segment struct {
	descends  bool // it applies to a value and to all below it
	selectors []selector
}

// selector chooses children of a value.
type selector struct {
	by               selection
	name             []byte // quoted
	start, end, step int    // an index is start
	test             test
}

type selection uint8

const (
	byName selection = iota
	byIndex
	bySlice
	byTest
	all
)

// maxIndex is beyond the end of every array.
const maxIndex = 1<<53 - 1

// IsRoot reports whether the path means the whole document.
func (p Path) IsRoot() bool { return len(p.segments) == 0 }

// IsSingular reports whether the path has only single names and indexes, so that it matches at most one value.
func (p Path) IsSingular() bool {
	for _, s := range p.segments {
		if s.descends || len(s.selectors) > 1 || s.selectors[0].by > byIndex {
			return false
		}
	}
	return true
}

// Split returns the parent of a singular path, and its last name in quotes, or nil if it ends with an index.
func (p Path) Split() (parent Path, name []byte) {
	last := len(p.segments) - 1
	return Path{p.Dotted, p.segments[:last]}, p.segments[last].selectors[0].name
}

// pathParser reads a path from left to right.
type pathParser struct {
	w         *Work
	text      []byte
	at, depth int
}

// ParsePath parses a path of either kind.
func (w *Work) ParsePath(text []byte) Path {
	const stepsEach, memoryEach = 16, 64 // for a byte
	if len(text) > MaxPath {
		Abort("a JSON path may have 16 KiB")
	}
	w.spend(stepsEach * len(text))
	w.reserve(memoryEach * len(text))
	w.asked += len(text)
	p, path := pathParser{w: w, text: text}, Path{Dotted: true}
	switch {
	case string(text) == ".":
		return path
	case p.peek() == '$' && (len(text) == 1 || !isInName(text[1])):
		p.at, path.Dotted = 1, false
	case p.peek() != '.':
		path.segments = append(path.segments, segment{selectors: p.afterDot()})
	}
	path.segments = p.appendSegments(path.segments)
	p.require(p.at == len(text), "a dot or a bracket")
	return path
}

func (p *pathParser) require(ok bool, what string) {
	if !ok {
		Abort("invalid JSON path at byte %d: expected %s", p.at, what)
	}
}

// peek returns the next byte, or 0 at the end.
func (p *pathParser) peek() byte {
	if p.at >= len(p.text) {
		return 0
	}
	return p.text[p.at]
}

func (p *pathParser) take(word string) bool {
	found := bytes.HasPrefix(p.text[p.at:], []byte(word))
	if found {
		p.at += len(word)
	}
	return found
}

// takeAll takes all following bytes that are in a set.
func (p *pathParser) takeAll(set string) []byte {
	from := p.at
	for strings.IndexByte(set, p.peek()) >= 0 {
		p.at++
	}
	return p.text[from:p.at]
}

func (p *pathParser) skipSpace() { p.takeAll(" \t\r\n") }

// takeSpaced is take for a word that spaces may surround.
func (p *pathParser) takeSpaced(word string) bool {
	p.skipSpace()
	found := p.take(word)
	p.skipSpace()
	return found
}

func (p *pathParser) appendSegments(segments []segment) []segment {
	for {
		before := p.at
		p.skipSpace()
		descends := p.take("..")
		if !descends && !p.take(".") && p.peek() != '[' {
			p.at = before
			return segments
		}
		segments = append(segments, segment{descends, p.afterDot()})
	}
}

func isInName(b byte) bool { return b > ' ' && strings.IndexByte(`.[]()*,?!=<>&|'"`, b) < 0 }

// afterDot parses a name, a star, or selectors in brackets.
func (p *pathParser) afterDot() (selectors []selector) {
	switch from := p.at; {
	case p.take("*"):
		return []selector{{by: all}}
	case !p.take("["):
		for isInName(p.peek()) {
			p.at++
		}
		p.require(p.at > from && utf8.Valid(p.text[from:p.at]), "a name")
		return []selector{{name: AppendQuoted(nil, p.text[from:p.at])}}
	}
	for p.skipSpace(); len(selectors) == 0 || p.takeSpaced(","); {
		selectors = append(selectors, p.selector())
	}
	p.require(p.take("]"), "]")
	return selectors
}

func (p *pathParser) selector() selector {
	switch {
	case p.peek() == '"' || p.peek() == '\'':
		return selector{name: p.quoted()}
	case p.take("*"):
		return selector{by: all}
	case p.takeSpaced("?"):
		return selector{by: byTest, test: p.disjunction()}
	}
	const omitted = maxIndex + 1
	s := selector{by: byIndex, start: p.integer(omitted)}
	if !p.takeSpaced(":") {
		p.require(s.start != omitted, "a name in quotes, an index, * or ?")
		return s
	}
	s.by, s.end, s.step = bySlice, p.integer(omitted), 1
	if p.takeSpaced(":") {
		s.step = p.integer(1)
	}
	if s.step >= 0 && s.start == omitted {
		s.start = 0
	} else if s.step < 0 && s.end == omitted {
		s.end = -omitted
	}
	return s
}

// integer parses an integer, if one follows.
func (p *pathParser) integer(otherwise int) int {
	digits := string(p.takeAll("-0123456789"))
	if digits == "" {
		return otherwise
	}
	p.require(jsontext.Value(digits).IsValid(), "an integer without leading zeros")
	n, _ := strconv.Atoi(digits) // one that is out of range becomes the nearest
	return min(max(n, -maxIndex), maxIndex)
}

// quoted parses a string in single or double quotes, and returns its compact spelling.
func (p *pathParser) quoted() []byte {
	quote, double := p.peek(), []byte{'"'}
	for p.at++; p.peek() != quote; {
		p.require(p.at+1 < len(p.text), "the closing quote")
		size := 1
		switch {
		case p.peek() == '"':
			double = append(double, '\\')
		case p.peek() != '\\':
		case p.text[p.at+1] == '\'' && quote == '\'':
			p.at++
		default:
			p.require(p.text[p.at+1] != '"' || quote == '"', "a valid escape")
			size = 2
		}
		double, p.at = append(double, p.text[p.at:p.at+size]...), p.at+size
	}
	plain, err := jsontext.AppendUnquote(nil, append(double, '"'))
	p.require(err == nil, "a valid string")
	p.at++
	return AppendQuoted(double[:0], plain)
}
