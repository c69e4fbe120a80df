package command

import (
	"kvstore/cluster/types/document"
	"kvstore/resp"
)

// jsonFormat is the value of the option FORMAT of JSON.GET and JSON.ARRPOP.
type jsonFormat int

const (
	formatString  jsonFormat = iota // one JSON text; the default of JSON.GET
	formatStrings                   // a JSON text for each match; the default of JSON.ARRPOP
	formatExpand1                   // the types of RESP3, except for strings, arrays and objects
	formatExpand                    // the types of RESP3 at all levels
)

// formatAt returns the format that two arguments name. An unknown one is negative, but only behind FORMAT in
// capitals: "format" is also a likely dotted path.
func formatAt(args [][]byte) (f jsonFormat, found bool) {
	if len(args) < 2 || !equalFold(args[0], "format") {
		return 0, false
	}
	i := keywordIndex(args[1], "string", "strings", "expand1", "expand")
	return jsonFormat(i), i >= 0 || string(args[0]) == "FORMAT"
}

// withFormat gives the calls with FORMAT an operation of their own. Older nodes would take the option for paths.
func withFormat(c *Command) *Command {
	formatted := *c.Op
	formatted.Name = c.Name + "-format"
	c.Variant = &Variant{Op: &formatted, When: hasFormat}
	return c
}

func hasFormat(args [][]byte) (found bool) {
	for args = args[min(2, len(args)):]; len(args) > 1 && !found; args = args[1:] {
		_, found = formatAt(args)
	}
	return found
}

// checkFormat refuses a format in RESP2, and the default of the other command.
func (c *jsonCall) checkFormat(f, refused jsonFormat) {
	must(f >= 0 && f != refused, "wrong reply format")
	must(c.Proto >= 3, "FORMAT argument is not supported on RESP2")
}

// replyAs replies with one value in a format.
func (c *jsonCall) replyAs(f jsonFormat, value []byte, layout document.Layout) {
	switch kind := document.KindOf(value); {
	case f < formatExpand1, f == formatExpand1 && kind >= document.String:
		c.replyText(c.work.Format(value, layout))
	case kind == document.Boolean:
		c.room(0)
		c.Out = resp.AppendBool(c.Out, c.Proto, value[0] == 't')
	case kind < document.Array:
		c.replyNested(value)
	default:
		if c.room(0); kind == document.Array {
			c.array(c.work.Len(value))
		} else {
			c.Out = resp.AppendMapHeader(c.Out, c.Proto, c.work.Len(value))
		}
		for name, member := range c.work.Members(value) {
			if len(name) > 0 {
				c.replyNested(name)
			}
			c.replyAs(f, member, layout)
		}
	}
}

// expandPaths replies with an array of the matches for each path.
func (c *jsonCall) expandPaths(paths [][]byte, f jsonFormat, layout document.Layout) {
	if len(paths) == 0 {
		paths = append(paths, dottedRoot)
	}
	c.array(len(paths))
	for _, path := range paths {
		c.usePath(path)
		found := c.work.Select(c.path)
		c.array(len(found))
		for _, n := range found {
			c.replyAs(f, c.work.Value(n), layout)
		}
	}
}
