package command

import (
	"sync"

	"kvstore/cluster/op"
	"kvstore/cluster/types/document"
	"kvstore/resp"
)

// jsonCall is a call of a command on a document. An error aborts it, and the key changes only at its end. So a
// command changes all matches or none.
type jsonCall struct {
	elementCall
	work document.Work

	name    string
	text    []byte // the document, or nil
	changed bool
	edits   []document.Edit // of text

	path     document.Path
	pathText []byte
}

var jsonCalls = sync.Pool{New: func() any { return new(jsonCall) }}

func runOnDocument(call *op.Call, name string, run func(*jsonCall)) {
	if call.Exists && call.Type() != typeJSON {
		replyWrongType(call)
		return
	}
	text, isSole := call.Sole()
	if !isSole {
		text = documentOf(call.Collection(typeJSON)).Value
	}
	c := jsonCalls.Get().(*jsonCall)
	c.elementCall, c.name, c.text, c.work.Host = elementCall{call, typeJSON}, name, text, c
	c.work.Open(c.text)
	switch err := document.Try(func() { run(c); c.apply() }); {
	case err != nil:
		c.Out = c.Out[:0]
		replyError(call, "ERR "+printable([]byte(err.Error())))
	case !c.changed:
	case c.text == nil:
		c.Remove()
		c.Notify(op.EventModule, c.name)
	default:
		c.Collection(typeJSON).Write(documentKey, c.text)
		c.Notify(op.EventModule, c.name)
	}
	*c = jsonCall{}
	jsonCalls.Put(c)
}

// Pay implements document.Host. It sends a long call from an event loop to a worker.
func (c *jsonCall) Pay(steps int) { c.Collection(typeJSON).Pay(steps) }

// must aborts the call unless ok is true. The text has no error code.
func must(ok bool, text string) {
	if !ok {
		document.Abort("%s", text)
	}
}

// The errors for a missing key.
const (
	textNoDocument = "could not perform this operation on a key that doesn't exist"
	textNotAtRoot  = "new objects must be created at the root"
)

func (c *jsonCall) mustExist() { must(c.text != nil, textNoDocument) }

// index returns the integer at a position, if the call has one.
func (c *jsonCall) index(at, otherwise int) int {
	if at >= len(c.Args) {
		return otherwise
	}
	n, ok := resp.ParseInt64(c.Args[at])
	must(ok, "value is not an integer or out of range")
	return int(n)
}

func (c *jsonCall) usePath(text []byte) { c.path, c.pathText = c.work.ParsePath(text), text }

var dottedRoot = []byte(".")

// optionalPath uses the path at a position, or else the root. So many further arguments may follow it.
func (c *jsonCall) optionalPath(at, further int) {
	switch {
	case len(c.Args) > at+1+further:
		document.Abort("wrong number of arguments for '%s' command", c.name)
	case len(c.Args) > at:
		c.usePath(c.Args[at])
	default:
		c.usePath(dottedRoot)
	}
}

// matches returns what the path matches. A dotted path must match.
func (c *jsonCall) matches() []document.Node {
	c.mustExist()
	found := c.work.Select(c.path)
	if len(found) == 0 && c.path.Dotted {
		document.Abort("Path '%s' does not exist", echo(c.pathText))
	}
	return found
}

func (c *jsonCall) kindOf(n document.Node) document.Kind { return document.KindOf(c.work.Value(n)) }

// each calls reply for the matches of some kinds. For a $ path the replies form an array, with nil for other
// matches. For a dotted path only the last reply stays, and there must be one.
func (c *jsonCall) each(found []document.Node, kinds document.Kind, reply func(document.Node)) {
	if !c.path.Dotted {
		c.array(len(found))
	}
	start := len(c.Out)
	for _, n := range found {
		switch isWanted := c.kindOf(n)&kinds != 0; {
		case isWanted && c.path.Dotted:
			c.Out = c.Out[:start]
			reply(n)
		case isWanted:
			c.room(0)
			reply(n)
		case !c.path.Dotted:
			c.null()
		}
	}
	if c.path.Dotted && len(c.Out) == start {
		document.Abort("wrong type of path value - expected %v but found %v", kinds, c.kindOf(found[0]))
	}
}

// room makes room in the reply for a value with its frame.
func (c *jsonCall) room(bytes int) {
	const frame = 32
	c.Out = c.work.Grow(c.Out, bytes+frame)
}

func (c *jsonCall) replyText(text []byte) {
	c.room(len(text))
	c.bulk(text)
}

func (c *jsonCall) edit(e document.Edit) {
	if len(c.edits) == cap(c.edits) {
		c.Reserve(document.EditSize * len(c.edits))
	}
	c.edits = append(c.edits, e)
}

// apply makes the edits so far, and returns how many of them count.
func (c *jsonCall) apply() int {
	if len(c.edits) == 0 {
		return 0
	}
	text, applied := c.work.Apply(c.edits)
	c.replace(text)
	return applied
}

// replace replaces the whole document; nil deletes the key.
func (c *jsonCall) replace(text []byte) {
	c.text, c.changed, c.edits = text, true, nil
	c.work.Open(text)
}
