package command

import (
	"github.com/tidwall/redcon"

	"kvstore/cluster/types/document"
	"kvstore/resp"
)

func runJSONGet(c *jsonCall) {
	var layout document.Layout
	paths, format := make([][]byte, 0, 4), formatString
	for rest := c.Args[2:]; len(rest) > 0; rest = rest[1:] {
		if i := keywordIndex(rest[0], "indent", "newline", "space"); i >= 0 {
			must(len(rest) > 1, "syntax error")
			rest = rest[1:]
			*[...]*[]byte{&layout.Indent, &layout.Newline, &layout.Space}[i] = rest[0]
		} else if f, found := formatAt(rest); found {
			if rest = rest[1:]; c.Proto >= 3 || len(paths) == 0 { // as in Redis, RESP2 ignores it behind a path
				c.checkFormat(f, formatStrings)
				format = f
			}
		} else if !equalFold(rest[0], "noescape") { // which old clients send
			paths = append(paths, rest[0])
		}
	}
	if format != formatString && c.text != nil {
		c.expandPaths(paths, format, layout)
		return
	}
	text := c.text
	if len(paths) > 1 {
		text = c.byPath(paths)
	} else if len(paths) == 1 {
		if c.usePath(paths[0]); text != nil {
			text = c.matchedText()
		}
	}
	if text == nil {
		c.null()
	} else {
		c.replyText(c.work.Format(text, layout))
	}
}

// matchedText returns the array of the matches, or the first match of a dotted path.
func (c *jsonCall) matchedText() []byte {
	if c.path.Dotted {
		return c.work.Value(c.matches()[0])
	}
	c.Buf = c.work.AppendArray(c.Buf[:0], c.matches())
	return c.Buf
}

// byPath returns an object with the matchedText of each path. One $ path makes all of them arrays.
func (c *jsonCall) byPath(paths [][]byte) (out []byte) {
	allDotted, seen, before := true, map[string]bool{}, "{"
	for _, text := range paths {
		allDotted = c.work.ParsePath(text).Dotted && allDotted
	}
	if c.text == nil {
		return nil
	}
	for _, text := range paths {
		if c.usePath(text); !seen[string(text)] {
			c.path.Dotted = allDotted
			out = c.work.Write(out, document.AppendQuoted([]byte(before), text), []byte(":"), c.matchedText())
		}
		seen[string(text)], before = true, ","
	}
	return append(out, '}')
}

// describe is each for a read, for which a dotted path means its first match.
func (c *jsonCall) describe(kinds document.Kind, reply func(value []byte)) {
	found := c.matches()
	if c.path.Dotted {
		found = found[:1]
	}
	c.each(found, kinds, func(n document.Node) { reply(c.work.Value(n)) })
}

// missesDotted reports whether the path is dotted and matches nothing.
func (c *jsonCall) missesDotted() bool {
	return c.path.Dotted && (c.text == nil || len(c.work.Select(c.path)) == 0)
}

func runJSONType(c *jsonCall) {
	if c.optionalPath(2, 0); c.Proto >= 3 {
		c.array(1)
	}
	if c.text == nil || c.missesDotted() {
		c.null()
		return
	}
	c.describe(document.Any, func(value []byte) { c.Out = redcon.AppendBulkString(c.Out, document.KindOf(value).String()) })
}

// measuring returns JSON.STRLEN, JSON.ARRLEN or JSON.OBJLEN.
func measuring(kind document.Kind) func(*jsonCall) {
	return func(c *jsonCall) {
		if c.optionalPath(2, 0); (c.text == nil || kind == document.Object) && c.missesDotted() {
			c.null()
			return
		}
		c.describe(kind, func(value []byte) { c.number(c.work.Len(value)) })
	}
}

func runJSONObjKeys(c *jsonCall) {
	if c.optionalPath(2, 0); c.missesDotted() {
		c.null()
		return
	}
	c.describe(document.Object, func(value []byte) {
		c.array(c.work.Len(value))
		for name := range c.work.Members(value) {
			c.replyText(document.Unquote(name))
		}
	})
}

func runJSONMemory(c *jsonCall) {
	switch c.optionalPath(3, 0); {
	case c.text != nil:
		c.describe(document.Any, func(value []byte) { c.number(len(value)) })
	case c.path.Dotted:
		c.number(0)
	default:
		c.array(0)
	}
}

func runJSONResp(c *jsonCall) {
	if c.optionalPath(2, 0); c.text == nil {
		c.null()
		return
	}
	c.describe(document.Any, c.replyNested)
}

// replyNested replies with a value in the types of RESP. An array or object begins with its bracket.
func (c *jsonCall) replyNested(value []byte) {
	switch c.room(0); document.KindOf(value) {
	case document.Null:
		c.null()
	case document.Boolean:
		c.Out = redcon.AppendString(c.Out, string(value))
	case document.String:
		c.replyText(document.Unquote(value))
	case document.Array:
		c.replyMembers(value, c.work.Len(value))
	case document.Object:
		c.replyMembers(value, 2*c.work.Len(value))
	default:
		if n, ok := resp.ParseInt64(value); ok {
			replyInt(c.Call, n)
		} else {
			c.score(document.FloatOf(value))
		}
	}
}

func (c *jsonCall) replyMembers(value []byte, replies int) {
	c.array(1 + replies)
	c.Out = redcon.AppendString(c.Out, string(value[:1]))
	for name, member := range c.work.Members(value) {
		if len(name) > 0 {
			c.replyNested(name)
		}
		c.replyNested(member)
	}
}
