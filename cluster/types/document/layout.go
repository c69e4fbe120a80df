package document

// Layout is the spacing of a text for people.
type Layout struct {
	Indent  []byte // once for each level, at the start of a line
	Newline []byte
	Space   []byte // after a colon
}

// Format returns a value with a layout.
func (w *Work) Format(value []byte, l Layout) []byte {
	if len(l.Indent)+len(l.Newline)+len(l.Space) == 0 {
		return value
	}
	return w.appendFormatted(nil, value, &l, 0)
}

func (w *Work) appendFormatted(out, value []byte, l *Layout, depth int) []byte {
	if !isContainer(value) || len(value) == 2 {
		return w.Write(out, value)
	}
	before := value[:1]
	for name, member := range w.Members(value) {
		if out = w.beginLine(w.Write(out, before), l, depth+1); len(name) > 0 {
			out = w.Write(out, name, []byte(":"), l.Space)
		}
		out, before = w.appendFormatted(out, member, l, depth+1), []byte(",")
	}
	return w.Write(w.beginLine(out, l, depth), value[len(value)-1:])
}

func (w *Work) beginLine(out []byte, l *Layout, depth int) []byte {
	out = w.Write(out, l.Newline)
	for range depth {
		out = w.Write(out, l.Indent)
	}
	return out
}

// Write appends to a reply.
func (w *Work) Write(out []byte, parts ...[]byte) []byte {
	for _, part := range parts {
		out = append(w.Grow(out, len(part)), part...)
	}
	return out
}

// AppendArray appends an array of values to a reply.
func (w *Work) AppendArray(out []byte, nodes []Node) []byte {
	size := 2 + len(nodes)
	for _, n := range nodes {
		size += len(w.Value(n))
	}
	out = append(w.Grow(out, size), '[')
	for _, n := range nodes {
		out = append(beginMember(out, nil), w.Value(n)...)
	}
	return append(out, ']')
}
