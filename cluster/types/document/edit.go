package document

import (
	"bytes"
	"cmp"
	"slices"
)

// Edit replaces some bytes of the document. The functions below make edits, and Apply makes all at once.
type Edit struct {
	from, to int32
	with     []byte // nil removes items or a member, with their comma
}

// EditSize is about the memory of an edit with a short value.
const EditSize = 64

// place returns an edit that puts values, or members, at a depth.
func (w *Work) place(from, to, depth int32, parts ...[]byte) Edit {
	size := 0
	for _, part := range parts {
		for at := 0; at < len(part); at++ {
			var levels int
			if at, levels = valueEnd(part, at); int(depth)+levels > MaxDepth {
				panic(ErrDepth)
			}
		}
		size += len(part)
	}
	if w.spend(EditSize + size); len(parts) == 1 {
		return Edit{from, to, parts[0]}
	}
	w.reserve(size)
	return Edit{from, to, slices.Concat(parts...)}
}

// Replace replaces a value.
func (w *Work) Replace(n Node, value []byte) Edit { return w.place(n.from, n.to, n.depth, value) }

// Remove removes the items or members from one to another, which may be the same.
func Remove(first, last Node) Edit { return Edit{from: first.start, to: last.to} }

// Extend appends a string to another one.
func Extend(n Node, value []byte) Edit { return Edit{n.to - 1, n.to - 1, value[1 : len(value)-1]} }

// Append adds items to an array, or new members to an object. Commas separate them.
func (w *Work) Append(n Node, list []byte) Edit {
	if n.to-n.from == 2 {
		return w.place(n.to-1, n.to-1, n.depth+1, list)
	}
	return w.place(n.to-1, n.to-1, n.depth+1, []byte(","), list)
}

// Insert is Append before an index of an array.
func (w *Work) Insert(n Node, index int, list []byte) Edit {
	if next, exists := w.Item(n, index); exists {
		return w.place(next.from, next.from, next.depth, list, []byte(","))
	}
	return w.Append(n, list)
}

// Apply returns the document with some edits, and how many of them count. An edit does not if it repeats another
// one, or lies in a value that another one replaces. The call after the next one reuses the memory of the result.
func (w *Work) Apply(edits []Edit) (text []byte, applied int) {
	slices.SortFunc(edits, func(a, b Edit) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(b.to, a.to)) })
	size, last := len(w.text), Edit{from: -1}
	for _, e := range edits {
		if e.from >= last.to && e.from != last.from {
			edits[applied], applied, last = e, applied+1, e
			size += len(e.with) - int(e.to-e.from)
		}
	}
	if size > MaxSize {
		panic(ErrSize)
	}
	text, at := w.Grow(w.spare[:0], size), int32(0)
	for _, e := range edits[:applied] {
		switch text, at = append(text, w.text[at:e.from]...), e.to; {
		case e.with != nil:
			text = append(text, e.with...)
		case w.text[at] == ',':
			at++
		default:
			text = bytes.TrimSuffix(text, []byte(","))
		}
	}
	w.spare, w.made = w.made, append(text, w.text[at:]...)
	return w.made, applied
}

// Merge returns a value, which may be nil, with a patch of RFC 7396.
func (w *Work) Merge(value, patch []byte) []byte {
	return w.appendMerged(w.Grow(nil, len(value)+len(patch)), value, patch)
}

func (w *Work) appendMerged(out, value, patch []byte) []byte {
	if KindOf(patch) != Object {
		return append(out, patch...)
	}
	changes := w.byName(patch)
	change := func(name, old []byte) {
		switch with := changes[string(name)]; {
		case with == nil && old != nil:
			out = append(beginMember(out, name), old...)
		case with != nil && KindOf(with) != Null:
			out = w.appendMerged(beginMember(out, name), old, with)
		}
		delete(changes, string(name))
	}
	if out = append(out, '{'); value != nil && KindOf(value) == Object {
		for name, old := range w.Members(value) {
			change(name, old)
		}
	}
	for name := range w.Members(patch) {
		change(name, nil)
	}
	return append(out, '}')
}
