package command

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
)

// listCommands returns Redis's list family, without the commands that wait.
func listCommands() []*Command {
	f := familyOf(op.List)
	moved := []KeySpec{keyAt(1, keyTaken), keyAt(2, keyInserted)}
	return []*Command{
		f.op("lpush key element ...", "1.0.0", fastGrows, keyInserted, pushItems("lpush", true), "Adds items at the head, and returns the length.").with(Pushes),
		f.op("rpush key element ...", "1.0.0", fastGrows, keyInserted, pushItems("rpush", true), "Adds items at the tail, and returns the length.").with(Pushes),
		f.op("lpushx key element ...", "2.2.0", fastGrows, keyInserted, pushItems("lpush", false), "Is `LPUSH` for a list that exists."),
		f.op("rpushx key element ...", "2.2.0", fastGrows, keyInserted, pushItems("rpush", false), "Is `RPUSH` for a list that exists."),
		f.op("lpop key [count]", "1.0.0", fastWrite, keyTaken, popItems("lpop"), "Takes items from the head."),
		f.op("rpop key [count]", "1.0.0", fastWrite, keyTaken, popItems("rpop"), "Takes items from the tail."),
		f.op("llen key", "1.0.0", fastRead, KeyRO, runLength, "Counts the items."),
		f.op("lindex key index", "1.0.0", ReadOnly, keyRead, lookUpOne(replyItem), "Returns one item. A negative index counts from the tail."),
		f.op("lset key index element", "1.0.0", grows, keyUpdated, lookUpOne(setItem), "Replaces one item."),
		f.op("lrange key start stop", "1.0.0", ReadOnly, keyRead, runLRange, "Returns the items between two indexes."),
		f.op("ltrim key start stop", "1.0.0", Write, keyReduced, runLTrim, "Keeps only the items between two indexes."),
		f.op("lrem key count element", "1.0.0", Write, keyReduced, runLRem, "Removes equal items: from the head, from the tail for a negative count, or all for 0.").costing(costOfSearch),
		f.op("linsert key BEFORE|AFTER pivot element", "2.2.0", grows, keyInserted, runLInsert, "Adds an item next to the first one that equals the pivot.").costing(costOfSearch),
		f.op("lpos key element [RANK rank] [COUNT count] [MAXLEN len]", "6.0.6", ReadOnly, keyRead, runLPos, "Finds the indexes of equal items.").costing(costOfSearch),
		f.atomic("lmove source destination LEFT|RIGHT LEFT|RIGHT", "6.2.0", grows, moved, runLMove, "Takes an item from an end of one list, and adds it at an end of another."),
		f.atomic("lmovem source destination LEFT|RIGHT LEFT|RIGHT "+batchSyntax, "8.10.0", grows, moved, runLMoveM,
			"Is `LMOVE` for up to so many items, or for exactly so many. `OBO` pushes them one by one, and `BULK` keeps their order."),
		f.atomic("rpoplpush source destination", "1.2.0", grows, moved, runLMove, "Is `LMOVE` with `RIGHT LEFT`.").replacedBy("6.2.0", "LMOVE"),
		f.atomic("lmpop numkeys key ... LEFT|RIGHT [COUNT count]", "7.0.0", Write, []KeySpec{countedKeys(1, keyTaken)}, runMultiPop, "Takes items from the first list that has any."),
	}
}

func pushItems(event string, creates bool) func(elementCall) {
	return func(c elementCall) {
		if col := c.open(); col != nil {
			for i := 2; i < len(c.Args) && (creates || c.Exists); i++ {
				col.Push(event == "lpush", c.Args[i])
			}
			c.notify(event)
			c.number(col.Len())
		}
	}
}

func popItems(name string) func(elementCall) {
	return func(c elementCall) {
		count, counted, last := 1, len(c.Args) > 2, name == "rpop"
		if c.arity(len(c.Args) <= 3, name); counted {
			count = c.atLeast(0, c.Args[2], textNotPositive)
		}
		switch col := c.open(); {
		case col == nil:
		case !c.Exists && counted:
			c.nullArray()
		case !c.Exists:
			c.null()
		default:
			from, n := endRange(col, count, last)
			if counted {
				c.array(n)
				c.Emit(from, n, last, asValue)
			} else {
				c.bulk(col.At(from).Value)
			}
			col.RemoveRange(from, n)
			c.notify(name)
		}
	}
}

// index parses an index, and reports whether the list has it.
func (c elementCall) index(col *collection.Copy, arg []byte) (i int, ok bool) {
	if !c.Exists {
		return 0, false
	}
	if i = c.integer(arg); i < 0 {
		i += col.Len()
	}
	return i, !c.failed() && i >= 0 && i < col.Len()
}

func replyItem(c elementCall, col *collection.Copy, index []byte) {
	if i, ok := c.index(col, index); ok {
		c.bulk(col.At(i).Value)
	} else if !c.failed() {
		c.null()
	}
}

func setItem(c elementCall, col *collection.Copy, index []byte) {
	c.require(c.Exists, resp.ErrTextNoSuchKey)
	if i, ok := c.index(col, index); c.require(ok, "ERR index out of range") {
		col.Set(i, c.Args[3])
		c.notify("lset")
		c.ok()
	}
}

func runLRange(c elementCall) {
	start, stop := c.integer(c.Args[2]), c.integer(c.Args[3])
	if col := c.open(); col != nil {
		from, n := indexRange(start, stop, col.Len())
		c.array(n)
		c.Emit(from, n, false, asValue)
	}
}

func runLTrim(c elementCall) {
	start, stop := c.integer(c.Args[2]), c.integer(c.Args[3])
	if col := c.open(); col != nil {
		from, n := indexRange(start, stop, col.Len())
		col.RemoveRange(from+n, col.Len())
		col.RemoveRange(0, from)
		c.notify("ltrim")
		c.ok()
	}
}

// itemSearch finds the items that equal a value. A limit of 0 is none.
type itemSearch struct {
	fromTail            bool
	skip, count, within int
}

func (s itemSearch) find(col *collection.Copy, value []byte) (indexes []int) {
	from, n := endRange(col, cmp.Or(s.within, math.MaxInt), s.fromTail)
	i, step := -1, 1
	if s.fromTail {
		i, step = col.Len(), -1
	}
	for e := range col.Range(from, n, s.fromTail) {
		if i += step; !bytes.Equal(e.Value, value) {
			continue
		}
		if s.skip > 0 {
			s.skip--
		} else if indexes = append(indexes, i); len(indexes) == s.count {
			break
		}
	}
	return indexes
}

func runLRem(c elementCall) {
	count := c.integer(c.Args[2])
	if col := c.open(); col != nil {
		found := itemSearch{fromTail: count < 0, count: max(count, -count)}.find(col, c.Args[3])
		slices.Sort(found)
		for removed, i := range found {
			col.RemoveRange(i-removed, 1)
		}
		c.notify("lrem")
		c.number(len(found))
	}
}

func runLInsert(c elementCall) {
	offset := 0
	if c.either(c.Args[2], "after", "before") {
		offset = 1
	}
	col := c.open()
	if col == nil {
		return
	}
	switch found := (itemSearch{count: 1}).find(col, c.Args[3]); {
	case !c.Exists:
		c.number(0)
	case found == nil:
		c.number(-1)
	case c.require(col.Insert(found[0]+offset, c.Args[4]), "ERR no position is left between these two items; COPY the list to renew its positions"):
		c.notify("linsert")
		c.number(col.Len())
	}
}

func runLPos(c elementCall) {
	s, counted := itemSearch{count: 1}, false
	for args := c.Args[3:]; len(args) > 0 && c.syntax(len(args) > 1); args = args[2:] {
		switch {
		case equalFold(args[0], "rank"):
			rank := c.integer(args[1])
			c.require(rank != math.MinInt, textNotNegated)
			c.require(rank != 0, "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list")
			s.fromTail, s.skip = rank < 0, max(rank, -rank)-1
		case equalFold(args[0], "count"):
			s.count, counted = c.atLeast(0, args[1], "ERR COUNT can't be negative"), true
		case c.syntax(equalFold(args[0], "maxlen")):
			s.within = c.atLeast(0, args[1], "ERR MAXLEN can't be negative")
		}
	}
	if col := c.open(); col != nil {
		found := s.find(col, c.Args[2])
		if counted {
			c.array(len(found))
		} else if found == nil {
			c.null()
		}
		for _, i := range found {
			c.number(i)
		}
	}
}

// runLMove pushes before it pops, so that a list of one item that rotates keeps its deadline.
func runLMove(c *keysCall) {
	from, to, pop, index, push := c.Args[1], c.Args[2], "rpop", "-1", "lpush"
	if len(c.Args) > 3 && c.either(c.Args[3], "left", "right") {
		pop, index = "lpop", "0"
	}
	if len(c.Args) > 3 && !c.either(c.Args[4], "left", "right") {
		push = "rpush"
	}
	reply := c.command("lindex", from, []byte(index))
	if _, item := redcon.ReadNextRESP(reply); item.Type == redcon.Bulk && item.Data != nil {
		c.write(push, to, item.Data)
		c.write(pop, from)
	}
	c.reply(reply)
}

// runMultiPop is LMPOP and ZMPOP.
func runMultiPop(c *keysCall) {
	n, count := c.atLeast(1, c.Args[1], textNoKeys), []byte("1")
	if c.syntax(n < len(c.Args)-2); c.failed() {
		return
	}
	end, options, pop := c.Args[2+n], c.Args[3+n:], "rpop"
	switch {
	case c.kind == op.SortedSet:
		c.either(end, "min", "max")
		pop = "zpop" + string(end)
	case c.either(end, "left", "right"):
		pop = "lpop"
	}
	if len(options) > 0 && c.syntax(len(options) > 1 && equalFold(options[0], "count")) {
		count = options[1]
		c.atLeast(1, count, "ERR count should be greater than 0")
		c.syntax(len(options) == 2)
	}
	for _, key := range c.Args[2 : 2+n] {
		if reply := c.command(pop, key, count); len(reply) > len("*-1\r\n") { // neither null nor empty
			c.array(2)
			c.bulk(key)
			c.appendPopped(reply)
			return
		}
	}
	c.reply(resp.AppendNullArray(nil, c.Proto))
}

// appendPopped appends the reply of a pop. ZMPOP has an array for each pair in RESP2 too.
func (c *keysCall) appendPopped(reply []byte) {
	if c.kind == op.List || c.Proto == 3 {
		c.Out = append(c.Out, reply...)
		return
	}
	_, flat := redcon.ReadNextRESP(reply)
	c.array(flat.Count / 2)
	isName := false
	flat.ForEach(func(r redcon.RESP) bool {
		if isName = !isName; isName {
			c.array(2)
		}
		c.Out = append(c.Out, r.Raw...)
		return true
	})
}
