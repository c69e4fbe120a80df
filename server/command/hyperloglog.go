package command

import (
	"errors"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock/hll"
)

// hyperLogLogCommands returns Redis's family of HyperLogLogs. They are plain strings, whose concurrent
// versions are joined before any operation sees them; see vclock.Object.Joined.
func hyperLogLogCommands() []*Command {
	f := elementFamily{kind: op.String, group: GroupHyperLogLog, category: CatHyperLogLog, complexity: "O(N) in the number of arguments"}
	count := f.atomic("pfcount key ...", "2.8.9", ReadOnly, []KeySpec{keysFrom(1, KeyRW|KeyAccess)}, runPFCountOfSeveral,
		"Estimates the number of distinct elements in all keys together. It never writes.").with(WritesInRedis)
	count.Variant = f.variant("pfcount", false, runPFCount, func(args [][]byte) bool { return len(args) == 2 })
	merge := f.atomic("pfmerge destination [source] ...", "2.8.9", grows, []KeySpec{keyAt(1, keyInserted|KeyAccess), keysFrom(2, keyRead)}, runPFMerge,
		"Adds the elements of other HyperLogLogs to one.")
	merge.WaitOps = []*op.Op{opStoreSketch}
	return []*Command{
		f.op("pfadd key [element] ...", "2.8.9", fastGrows, keyInserted, runPFAdd, "Adds elements, and returns 1 if that has changed the key. Concurrent additions all count."),
		count, merge,
	}
}

// isSketch fails the call for an error of package hll, and reports whether it goes on.
func (c elementCall) isSketch(err error) bool {
	c.require(!errors.Is(err, hll.ErrCorrupt), "INVALIDOBJ Corrupted HLL object detected")
	c.require(err == nil, "WRONGTYPE Key is not a valid HyperLogLog string value.")
	return !c.failed()
}

func putSketch(c *op.Call, value []byte) {
	c.Extend(value)
	c.Notify(op.EventString, "pfadd")
}

func runPFAdd(c elementCall) {
	value, _ := c.text()
	if !c.Exists {
		value = new(hll.Sketch).Append(nil)
	}
	changed, err := hll.Add(c.Buf, value, c.Args[2:])
	if !c.isSketch(err) {
		return
	}
	if changed != nil {
		c.Buf, value = changed, changed
	}
	writes := changed != nil || !c.Exists
	if replyBool(c.Call, writes); writes {
		putSketch(c.Call, value)
	}
}

func runPFCount(c elementCall) {
	var s hll.Sketch
	if value, ok := c.text(); ok && (!c.Exists || c.isSketch(s.Merge(value))) {
		replyInt(c.Call, s.Count())
	}
}

// sketchOfAll returns the union of all keys of the call, or nil after an error.
func (c *keysCall) sketchOfAll() *hll.Sketch {
	const inline = 32 // keys that take well under a millisecond
	if len(c.Args) > inline {
		c.succeeds(c.ctx.Tx.Detach())
	}
	s := new(hll.Sketch)
	for _, key := range c.Args[1:] {
		if value, exists := c.get(key); c.failed() || exists && !c.isSketch(s.Merge(value)) {
			return nil
		}
	}
	return s
}

func runPFCountOfSeveral(c *keysCall) {
	if s := c.sketchOfAll(); s != nil {
		replyInt(c.Call, s.Count())
	}
}

func runPFMerge(c *keysCall) {
	if s := c.sketchOfAll(); s != nil {
		c.reply(c.do(opStoreSketch, c.Args[1], s.Append(nil)))
	}
}

// opStoreSketch makes Args[0] the value of the key, and keeps its deadline.
var opStoreSketch = &op.Op{Name: "pfmerge-store", Write: true, Run: func(c *op.Call) {
	putSketch(c, c.Args[0])
	c.Out = append(c.Out, "+OK\r\n"...)
}}
