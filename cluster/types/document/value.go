package document

import (
	"bytes"
	"encoding/json/jsontext"
	"iter"
)

// Kind is a set of the types of values.
type Kind uint8

// The kinds.
const (
	Null Kind = 1 << iota
	Boolean
	Integer
	Float
	String
	Array
	Object

	Number = Integer | Float
	Any    = Object<<1 - 1
)

var kindNames = map[Kind]string{Null: "null", Boolean: "boolean", Integer: "integer", Float: "number", Number: "number",
	String: "string", Array: "array", Object: "object"}

func (k Kind) String() string { return kindNames[k] }

// KindOf returns the type of a value.
func KindOf(value []byte) Kind {
	switch value[0] {
	case 'n':
		return Null
	case 't', 'f':
		return Boolean
	case '"':
		return String
	case '[':
		return Array
	case '{':
		return Object
	}
	if bytes.ContainsAny(value, ".e") {
		return Float
	}
	return Integer
}

func isContainer(value []byte) bool { return value[0] == '[' || value[0] == '{' }

// Unquote returns the bytes of a string. They may be part of it.
func Unquote(value []byte) []byte {
	if bytes.IndexByte(value, '\\') < 0 {
		return value[1 : len(value)-1]
	}
	plain, _ := jsontext.AppendUnquote(nil, value) // it is valid
	return plain
}

// AppendQuoted appends a string in its compact spelling. It replaces invalid UTF-8.
func AppendQuoted(dst, plain []byte) []byte {
	dst, _ = jsontext.AppendQuote(dst, plain)
	return dst
}

// Node is the place of a value in a text.
type Node struct {
	start    int32 // of its name in an object, else from
	from, to int32
	depth    int32 // the arrays and objects around it
}

// nodeSize is the size of a Node in bytes.
const nodeSize = 16

func rootOf(text []byte) Node { return Node{to: int32(len(text))} }

// Value returns the text of a node.
func (w *Work) Value(n Node) []byte { return w.text[n.from:n.to] }

// nameIn returns the quoted name of a member, and nothing for any other node.
func (n Node) nameIn(text []byte) []byte { return text[n.start:max(n.from-1, n.start)] }

// stringEnd returns the offset behind the string that begins at an offset.
func stringEnd(text []byte, at int) int {
	for {
		at += 1 + bytes.IndexByte(text[at+1:], '"')
		escapes := 0
		for text[at-1-escapes] == '\\' {
			escapes++
		}
		if escapes%2 == 0 {
			return at + 1
		}
	}
}

// valueEnd returns the offset behind the value that begins at an offset, and the levels of that value.
func valueEnd(text []byte, at int) (end, levels int) {
	for open := 0; at < len(text); at++ {
		switch text[at] {
		case '"':
			at = stringEnd(text, at) - 1
		case '[', '{':
			open++
			levels = max(levels, open)
		case ']', '}':
			if open--; open < 0 {
				return at, levels
			}
		case ',':
			if open == 0 {
				return at, levels
			}
		}
	}
	return at, levels
}

// childAt returns the child of a parent that begins at an offset.
func (w *Work) childAt(text []byte, parent Node, at int32) Node {
	child := Node{start: at, from: at, depth: parent.depth + 1}
	if text[parent.from] == '{' {
		child.from = int32(stringEnd(text, int(at))) + 1
	}
	end, _ := valueEnd(text, int(child.from))
	child.to = int32(end)
	w.spend(valueSteps + end - int(at))
	return child
}

// children yields the items of an array, the members of an object, and nothing of other values.
func (w *Work) children(text []byte, parent Node) iter.Seq[Node] {
	return func(yield func(Node) bool) {
		for at := parent.from + 1; at < parent.to-1 && isContainer(text[parent.from:]); {
			child := w.childAt(text, parent, at)
			if at = child.to + 1; !yield(child) {
				return
			}
		}
	}
}

// Members yields the quoted names and the values of an object, or the items of an array with empty names.
func (w *Work) Members(value []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for n := range w.children(value, rootOf(value)) {
			if !yield(n.nameIn(value), value[n.from:n.to]) {
				return
			}
		}
	}
}

// Len returns the number of the items, of the members, or of the bytes of a string.
func (w *Work) Len(value []byte) (n int) {
	if KindOf(value) == String {
		w.spend(len(value))
		return len(Unquote(value))
	}
	for range w.children(value, rootOf(value)) {
		n++
	}
	return n
}

// Item returns an item of an array. Beyond the last one it returns the empty place before the bracket.
func (w *Work) Item(array Node, index int) (_ Node, exists bool) {
	for n := range w.children(w.text, array) {
		if index--; index == -1 {
			return n, true
		}
	}
	return Node{array.to - 1, array.to - 1, array.to - 1, array.depth + 1}, false
}

// byName returns the members of an object.
func (w *Work) byName(object []byte) map[string][]byte {
	const perMember = 128 // bytes of the map, and steps
	n := w.Len(object)
	w.spend(n * perMember)
	w.reserve(n*perMember + len(object))
	members := make(map[string][]byte, n)
	for name, value := range w.Members(object) {
		members[string(name)] = value
	}
	return members
}

// Equal reports whether two values are equal. The order of members does not count, and 1 equals 1.0.
func (w *Work) Equal(a, b []byte) bool {
	w.spend(valueSteps + min(len(a), len(b)))
	switch kinds := KindOf(a) | KindOf(b); {
	case bytes.Equal(a, b):
		return true
	case kinds&^Number == 0:
		return compareNumbers(a, b) == 0
	case kinds != Array && kinds != Object, w.Len(a) != w.Len(b):
		return false
	case kinds == Array:
		return w.equalItems(a, b)
	}
	others := w.byName(b)
	for name, value := range w.Members(a) {
		if other := others[string(name)]; other == nil || !w.Equal(value, other) {
			return false
		}
	}
	return true
}

func (w *Work) equalItems(a, b []byte) bool {
	var other Node
	for _, item := range w.Members(a) {
		if other = w.childAt(b, rootOf(b), other.to+1); !w.Equal(item, b[other.from:other.to]) {
			return false
		}
	}
	return true
}
