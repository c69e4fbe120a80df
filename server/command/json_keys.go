package command

import (
	"bytes"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/document"
)

// jsonCommandsOnKeys returns the commands on several documents.
func jsonCommandsOnKeys(f elementFamily) []*Command {
	part := jsonOp("json.mget", false, getDocumentPart)
	get := manyKeys(keyRead, 1, f.declare("json.mget key ... path", modulesSince, ReadOnly, "Is `JSON.GET` of one path for several keys."))
	get.LastKey, get.WaitOps, get.Atomic = -2, []*op.Op{part}, func(c *Ctx) { runJSONMGet(c, part) }

	// A script or transaction goes on after an error, so all keys are tried before any is written.
	passes := []*op.Op{
		jsonOp("json.mset-try", true, func(c *jsonCall) { setDocumentParts(c); c.changed = false }),
		jsonOp("json.mset", true, setDocumentParts),
	}
	set := manyKeys(keyUpdated|KeyAccess, 3, f.declare("json.mset (key path value) ...", modulesSince, grows, "Is several `JSON.SET` as a transaction. If one is refused, none takes effect."))
	set.WaitOps, set.Atomic = passes, func(c *Ctx) { runJSONMSet(c, passes) }
	return []*Command{get, set}
}

// getDocumentPart replies with the matches of the path in Args[0], or nil.
func getDocumentPart(c *jsonCall) {
	if c.usePath(c.Args[0]); c.text == nil || c.missesDotted() {
		c.null()
	} else {
		c.replyText(c.matchedText())
	}
}

// setDocumentParts sets the pairs of path and value in Args, one after another.
func setDocumentParts(c *jsonCall) {
	for pair := range slices.Chunk(c.Args, 2) {
		if c.usePath(pair[0]); !c.set(c.work.Parse(pair[1]), true, true) {
			document.Abort("Path '%s' does not exist", echo(pair[0]))
		}
		c.apply()
	}
	c.ok()
}

func runJSONMGet(c *Ctx, part *op.Op) {
	last, start := len(c.Args)-1, len(c.Out)
	for _, key := range c.Args[1:last] {
		c.Tx.addStep(part, key, c.Args[last:])
	}
	steps, err := c.Tx.runSteps()
	if err != nil {
		c.Err = err
		return
	}
	c.Array(len(steps))
	for _, step := range steps {
		switch c.countLookup(step.Found); {
		case bytes.HasPrefix(step.Out, []byte("-WRONGTYPE")):
			c.Null()
		case step.Out[0] == '-':
			c.Out = append(c.Out[:start], step.Out...)
			return
		default:
			c.Out = append(c.Out, step.Out...)
		}
	}
}

func runJSONMSet(c *Ctx, passes []*op.Op) {
	if len(c.Args)%3 != 1 {
		c.Error("ERR wrong number of arguments for 'json.mset' command")
		return
	}
	var keys [][]byte
	pairs := map[string][][]byte{}
	for triple := range slices.Chunk(c.Args[1:], 3) {
		key := string(triple[0])
		if pairs[key] = append(pairs[key], triple[1:]...); len(pairs[key]) == 2 {
			keys = append(keys, triple[0])
		}
	}
	for _, pass := range passes {
		for _, key := range keys {
			c.Tx.addStep(pass, key, pairs[string(key)])
		}
		steps, err := c.Tx.runSteps()
		if err != nil {
			c.Err = err
			return
		}
		if i := slices.IndexFunc(steps, func(s op.Step) bool { return s.Out[0] == '-' }); i >= 0 {
			c.Out = append(c.Out, steps[i].Out...)
			return
		}
	}
	c.OK()
}
