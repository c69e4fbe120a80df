package command

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
)

// setFamily returns Redis's set family.
func setFamily() []*Command {
	f := familyOf(op.Set)
	read, stored := []KeySpec{keysFrom(1, keyRead)}, []KeySpec{keyAt(1, keyReplaced), keysFrom(2, keyRead)}
	counted := []KeySpec{countedKeys(1, keyRead)}
	return []*Command{
		f.naming(2, 1, f.op("sadd key member ...", "1.0.0", fastGrows, keyInserted, runSAdd, "Adds members, and returns how many are new.").repeating()),
		f.naming(2, 1, f.op("srem key member ...", "1.0.0", fastWrite, keyReduced, removeNames("srem"), "Removes members, and returns how many existed.")),
		f.op("spop key [count]", "1.0.0", fastWrite, keyTaken, runSPop, "Takes members out at random.").random(),
		f.op("scard key", "1.0.0", fastRead, KeyRO, runLength, "Counts the members."),
		f.op("sismember key member", "1.0.0", fastRead, KeyRO, lookUpOne(replyHasName), "Returns 1 if a member exists."),
		f.op("smismember key member ...", "6.2.0", fastRead, keyRead, lookUpEach(replyHasName), "Returns 1 or 0 for each member."),
		f.op("smembers key", "1.0.0", ReadOnly, keyRead, runSMembers, "Returns every member.").costing(costOfAll).unordered(),
		f.op("srandmember key [count]", "1.0.0", ReadOnly, keyRead, pickRandom(""), "Picks members at random. A negative count, down to -1048576, allows repetitions.").random(),
		f.op("sscan key cursor [MATCH pattern] [COUNT count]", "2.8.0", ReadOnly, keyRead, runElementScan, "Returns some members and the next cursor, which is valid on every node.").random(),
		f.atomic("smove source destination member", "1.0.0", fastWrite, []KeySpec{keyAt(1, keyTaken), keyAt(2, keyInserted)}, runSMove, "Takes a member out of one set and adds it to another."),
		f.atomic("sinter key ...", "1.0.0", ReadOnly, read, intersection.replySet, "Returns the members that all sets have.").unordered(),
		f.atomic("sunion key ...", "1.0.0", ReadOnly, read, union.replySet, "Returns the members that any set has.").costing(costOfSorting).unordered(),
		f.atomic("sdiff key ...", "1.0.0", ReadOnly, read, difference.replySet, "Returns the members that only the first set has.").unordered(),
		f.atomic("sinterstore destination key ...", "1.0.0", grows, []KeySpec{keyAt(1, keyUpdated), stored[1]}, intersection.storeSet, "Stores the result of `SINTER`."),
		f.atomic("sunionstore destination key ...", "1.0.0", grows, stored, union.storeSet, "Stores the result of `SUNION`.").costing(costOfSorting),
		f.atomic("sdiffstore destination key ...", "1.0.0", grows, stored, difference.storeSet, "Stores the result of `SDIFF`."),
		f.atomic("sintercard numkeys key ... [LIMIT limit]", "7.0.0", ReadOnly, counted, intersection.countSet, "Counts the members that all sets have."),
		f.atomic("sunioncard numkeys key ... [APPROX] [LIMIT limit]", "8.10.0", ReadOnly, counted, union.countSet,
			"Counts the members that any set has. The count is exact with `APPROX` too.").costing(costOfSorting),
		f.atomic("sdiffcard numkeys key ... [LIMIT limit]", "8.10.0", ReadOnly, counted, difference.countSet, "Counts the members that only the first set has."),
	}
}

// runSAdd changes nothing if all members exist. Otherwise it writes all of them, so that the
// acknowledgements of this write cover each.
func runSAdd(c elementCall) {
	col := c.open()
	if col == nil {
		return
	}
	before := col.Len()
	if col.Repeats() || slices.ContainsFunc(c.Args[2:], func(name []byte) bool { _, ok := col.Get(name); return !ok }) {
		for _, name := range c.Args[2:] {
			col.Put(name, nil)
		}
	}
	c.notify("sadd")
	c.number(col.Len() - before)
}

func runSPop(c elementCall) {
	count := 1
	if c.syntax(len(c.Args) <= 3) && len(c.Args) == 3 {
		count = c.atLeast(0, c.Args[2], textNotPositive)
	}
	col := c.open()
	if col == nil {
		return
	}
	if count = min(count, col.Len()); len(c.Args) == 3 {
		c.Out = resp.AppendSetHeader(c.Out, c.Proto, count)
	} else if count == 0 {
		c.null()
	}
	for range count {
		name := col.At(rand.IntN(col.Len())).Name
		c.bulk(name)
		col.Remove(name)
	}
	c.notify("spop")
}

func runSMembers(c elementCall) {
	switch col := c.open(); {
	case col == nil:
	case !col.Large():
		c.ReserveElements(col.Len())
		c.replyMembers(slices.Collect(col.Range(0, col.Len(), false)))
	default:
		c.Out = resp.AppendSetHeader(c.Out, c.Proto, col.Len())
		c.Emit(0, col.Len(), false, asName)
	}
}

// orderMembers orders a small set. Programs expect integers to ascend, as in Redis.
func orderMembers(members []collection.Element) {
	if len(members) <= compactNumbers {
		slices.SortFunc(members, func(a, b collection.Element) int {
			x, _ := resp.ParseInt64(a.Name)
			y, _ := resp.ParseInt64(b.Name)
			return cmp.Or(cmp.Compare(x, y), cmp.Compare(a.Written, b.Written), bytes.Compare(a.Name, b.Name))
		})
	}
}

// orderedIfFew is orderMembers for a result.
func orderedIfFew(members result) result {
	return oneByOne(func(yield func([]collection.Element) bool) {
		for batch := range inBatches(members) {
			if orderMembers(batch); !yield(batch) {
				return
			}
		}
	})
}

func (c elementCall) replyMembers(members []collection.Element) {
	orderMembers(members)
	c.Out = resp.AppendSetHeader(c.Out, c.Proto, len(members))
	for _, e := range members {
		c.bulk(e.Name)
	}
}

func runSMove(c *keysCall) {
	from, to, member := c.Args[1], c.Args[2], c.Args[3]
	moved := []byte(":0\r\n")
	switch {
	case c.operand(from).length == 0:
	case bytes.Equal(from, to):
		moved = c.command("sismember", from, member)
	default:
		c.operand(to)
		if moved = c.command("srem", from, member); string(moved) == ":1\r\n" {
			c.command("sadd", to, member)
		}
	}
	c.reply(moved)
}

func (how algebra) replySet(c *keysCall) {
	members := orderedIfFew(how.combine(c, c.operands(c.Args[1:]), sumScores))
	c.replyResult(members, asName, func(n int) { c.Out = resp.AppendSetHeader(c.Out, c.Proto, n) })
}

func (how algebra) storeSet(c *keysCall) {
	c.store(c.Args[1], c.cmd.Name, how.combine(c, c.operands(c.Args[2:]), sumScores))
}

func (how algebra) countSet(c *keysCall) {
	n := c.atLeast(1, c.Args[1], textNoKeys)
	if c.require(n <= len(c.Args)-2, "ERR Number of keys can't be greater than number of args"); !c.failed() {
		limit := how.parseLimit(c, c.Args[2+n:])
		how.count(c, c.operands(c.Args[2:2+n]), limit)
	}
}
