package command

import (
	"slices"
	"strconv"

	"kvstore/cluster/types/document"
)

func runJSONSet(c *jsonCall) {
	adds, replaces := true, true
	for rest := c.Args[4:]; len(rest) > 0; rest = rest[1:] {
		if isTextFormat(rest) {
			rest = rest[1:]
			continue
		}
		if len(rest) > 1 && equalFold(rest[0], "fpha") {
			rest = rest[1:]
			must(keywordIndex(rest[0], "fp16", "bf16", "fp32", "fp64") >= 0, "invalid FPHA type")
			continue
		}
		adds, replaces = adds && equalFold(rest[0], "nx"), replaces && equalFold(rest[0], "xx")
		must(adds || replaces, "syntax error")
	}
	c.usePath(c.Args[2])
	c.replyDone(c.set(c.work.Parse(c.Args[3]), adds, replaces))
}

// isTextFormat reports whether arguments begin with the FORMAT of a value. Both formats mean JSON.
func isTextFormat(args [][]byte) bool {
	if len(args) < 2 || !equalFold(args[0], "format") {
		return false
	}
	must(keywordIndex(args[1], "json", "string") >= 0, "wrong format; kvstore takes JSON and STRING")
	return true
}

func (c *jsonCall) replyDone(done bool) {
	if done {
		c.ok()
	} else {
		c.null()
	}
}

// targets returns what the path matches. The key may be missing.
func (c *jsonCall) targets() []document.Node {
	if c.text == nil {
		return nil
	}
	return c.work.Select(c.path)
}

// set replaces the matches of the path, or adds the value if there are none. It reports whether it has.
func (c *jsonCall) set(value []byte, adds, replaces bool) bool {
	switch found := c.targets(); {
	case len(found) == 0:
		return adds && c.add(value)
	case !replaces:
	case c.path.IsRoot():
		c.replace(value)
	default:
		for _, n := range found {
			c.edit(c.work.Replace(n, value))
		}
	}
	return replaces
}

// add puts a value where the path matches nothing. It returns false if no object is there to take it.
func (c *jsonCall) add(value []byte) bool {
	if c.text == nil {
		must(c.path.IsRoot(), textNotAtRoot)
		c.replace(value)
		return true
	}
	must(c.path.IsSingular(), "wrong static path")
	parent, name := c.path.Split()
	must(name != nil, "array index out of range")
	found := c.work.Select(parent)
	if len(found) == 0 || c.kindOf(found[0]) != document.Object {
		return false
	}
	c.edit(c.work.Append(found[0], slices.Concat(name, []byte(":"), value)))
	return true
}

func runJSONMerge(c *jsonCall) {
	must(len(c.Args) == 4 || len(c.Args) == 6 && isTextFormat(c.Args[4:]), "syntax error")
	c.usePath(c.Args[2])
	patch, found := c.work.Parse(c.Args[3]), c.targets()
	for _, n := range found {
		c.edit(c.work.Replace(n, c.work.Merge(c.work.Value(n), patch)))
	}
	c.replyDone(len(found) > 0 || c.add(patch))
}

func runJSONDel(c *jsonCall) {
	c.optionalPath(2, 0)
	c.name = "json.del"
	if c.path.IsRoot() && c.text != nil {
		c.replace(nil)
		c.number(1)
		return
	}
	for _, n := range c.targets() {
		c.edit(document.Remove(n, n))
	}
	if c.number(c.apply()); c.changed && len(c.text) == len("{}") {
		c.replace(nil)
	}
}

var clearedValues = map[document.Kind]string{document.Array: "[]", document.Object: "{}", document.Integer: "0", document.Float: "0"}

func runJSONClear(c *jsonCall) {
	c.optionalPath(2, 0)
	c.mustExist()
	for _, n := range c.targets() {
		value := c.work.Value(n)
		isZero := c.kindOf(n) == document.Float && document.FloatOf(value) == 0
		if empty, clears := clearedValues[c.kindOf(n)]; clears && empty != string(value) && !isZero {
			c.edit(c.work.Replace(n, []byte(empty)))
		}
	}
	c.number(c.apply())
}

func runJSONToggle(c *jsonCall) {
	c.usePath(c.Args[2])
	c.each(c.matches(), document.Boolean, func(n document.Node) {
		becomes := string(c.work.Value(n)) == "false"
		text := strconv.AppendBool(nil, becomes)
		if c.edit(c.work.Replace(n, text)); c.path.Dotted {
			c.bulk(text)
		} else {
			replyBool(c.Call, becomes)
		}
	})
}

// calculating returns JSON.NUMINCRBY or one of its relatives. RESP3 has an array for both kinds of paths, and RESP2
// a JSON text.
func calculating(operation func(a, b []byte) []byte) func(*jsonCall) {
	return func(c *jsonCall) {
		c.usePath(c.Args[2])
		operand := c.work.Parse(c.Args[3])
		must(document.KindOf(operand)&document.Number != 0, "the value is no number")
		calculate := func(n document.Node) []byte {
			if c.kindOf(n)&document.Number == 0 {
				return []byte("null")
			}
			result := operation(c.work.Value(n), operand)
			c.edit(c.work.Replace(n, result))
			return result
		}
		switch {
		case c.Proto >= 3:
			c.path.Dotted = false
			c.each(c.matches(), document.Number, func(n document.Node) { c.replyNested(calculate(n)) })
		case c.path.Dotted:
			c.each(c.matches(), document.Number, func(n document.Node) { c.bulk(calculate(n)) })
		default:
			c.Buf = append(c.Buf[:0], '[')
			for _, n := range c.matches() {
				c.Buf = c.work.Write(c.Buf, calculate(n), []byte(","))
			}
			c.replyText(append(c.Buf[:max(len(c.Buf)-1, 1)], ']'))
		}
	}
}

func runJSONStrAppend(c *jsonCall) {
	if len(c.Args) == 3 {
		c.usePath(dottedRoot)
	} else {
		c.optionalPath(2, 1)
	}
	more := c.work.Parse(c.Args[len(c.Args)-1])
	must(document.KindOf(more) == document.String, "the value is no JSON string")
	added := c.work.Len(more)
	c.each(c.matches(), document.String, func(n document.Node) {
		c.edit(document.Extend(n, more))
		c.number(c.work.Len(c.work.Value(n)) + added)
	})
}
