package command

import (
	"math"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
)

// sortedSetCommands returns Redis's family of sorted sets, without the commands that wait.
func sortedSetCommands() []*Command {
	const (
		limit    = " [LIMIT offset count]"
		ranges   = " min max [BYSCORE|BYLEX] [REV]" + limit
		operands = " numkeys key ... [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX|COUNT]"
	)
	f := familyOf(op.SortedSet)
	read, stored := []KeySpec{countedKeys(1, keyRead)}, []KeySpec{keyAt(1, keyReplaced), countedKeys(2, keyRead)}
	older := func(synopsis, since string, q rangeQuery, options string) *Command {
		return f.op(synopsis, since, ReadOnly, keyRead, q.reply, "Is `ZRANGE` with `"+options+"`.").replacedBy("6.2.0", "ZRANGE")
	}
	add := f.naming(3, 2, f.op("zadd key [NX|XX] [GT|LT] [CH] [INCR] (score member) ...", "1.2.0", fastGrows, keyUpdated, zaddOptions{}.run, "Sets the scores of members, and returns how many are new."))
	add.Traits, add.names.unless = Pushes, func(args [][]byte) bool { return new(zaddOptions).set(args[2]) }
	add.Op.Idempotent = func(args [][]byte) bool { return !add.names.unless(args) }
	scan := f.op("zscan key cursor [MATCH pattern] [COUNT count] [NOSCORES]", "2.8.0", ReadOnly, keyRead, runElementScan, "Returns some members and the next cursor, which is valid on every node.").random()
	scan.Variant = elementFamily{kind: f.kind}.variant("zscan-names", false, runElementScan, func(args [][]byte) bool {
		_, found := cutScanFlag(args, "noscores")
		return found
	})
	return []*Command{
		add,
		f.op("zincrby key amount member", "1.2.0", fastGrows, keyUpdated|KeyAccess, zaddOptions{incr: true}.run, "Adds to a score. Concurrent increments all count."),
		f.naming(2, 1, f.op("zrem key member ...", "1.2.0", fastWrite, keyReduced, removeNames("zrem"), "Removes members, and returns how many existed.")),
		f.op("zpopmin key [count]", "5.0.0", fastWrite, keyTaken, popMembers("zpopmin"), "Takes out the members with the lowest scores."),
		f.op("zpopmax key [count]", "5.0.0", fastWrite, keyTaken, popMembers("zpopmax"), "Takes out the members with the highest scores."),
		f.op("zremrangebyrank key start stop", "2.0.0", Write, keyReduced, rangeQuery{by: byRank}.remove, "Removes the members between two ranks."),
		f.op("zremrangebyscore key min max", "1.2.0", Write, keyReduced, rangeQuery{by: byScore}.remove, "Removes the members between two scores."),
		f.op("zremrangebylex key min max", "2.8.9", Write, keyReduced, rangeQuery{by: byName}.remove, "Removes the members between two names. All scores must be equal."),
		f.op("zcard key", "1.2.0", fastRead, KeyRO, runLength, "Counts the members."),
		f.op("zcount key min max", "2.0.0", fastRead, keyRead, rangeQuery{by: byScore}.count, "Counts the members between two scores."),
		f.op("zlexcount key min max", "2.8.9", fastRead, keyRead, rangeQuery{by: byName}.count, "Counts the members between two names. All scores must be equal."),
		f.op("zscore key member", "1.2.0", fastRead, keyRead, lookUpOne(replyScore), "Returns a member's score, or nil."),
		f.op("zmscore key member ...", "6.2.0", fastRead, keyRead, lookUpEach(replyScore), "Returns each member's score, or nil."),
		f.op("zrank key member [WITHSCORE]", "2.0.0", fastRead, keyRead, replyRank("zrank"), "Counts the members before a member."),
		f.op("zrevrank key member [WITHSCORE]", "2.0.0", fastRead, keyRead, replyRank("zrevrank"), "Counts the members after a member."),
		f.op("zrange key"+ranges+" [WITHSCORES]", "1.2.0", ReadOnly, keyRead, rangeQuery{}.reply, "Returns the members between two ranks, scores or names."),
		older("zrevrange key start stop [WITHSCORES]", "1.2.0", rangeQuery{by: byRank, reverse: true}, "REV"),
		older("zrangebyscore key min max [WITHSCORES]"+limit, "1.0.5", rangeQuery{by: byScore}, "BYSCORE"),
		older("zrevrangebyscore key max min [WITHSCORES]"+limit, "2.2.0", rangeQuery{by: byScore, reverse: true}, "BYSCORE REV"),
		older("zrangebylex key min max"+limit, "2.8.9", rangeQuery{by: byName}, "BYLEX"),
		older("zrevrangebylex key max min"+limit, "2.8.9", rangeQuery{by: byName, reverse: true}, "BYLEX REV"),
		f.op("zrandmember key [count [WITHSCORES]]", "6.2.0", ReadOnly, keyRead, pickRandom("withscores"), "Picks members at random. A negative count, down to -1048576, allows repetitions.").random(),
		scan,
		f.atomic("zrangestore destination source"+ranges, "6.2.0", grows, []KeySpec{stored[0], keyAt(2, keyRead)}, runZRangeStore, "Stores the result of `ZRANGE`."),
		f.atomic("zmpop numkeys key ... MIN|MAX [COUNT count]", "7.0.0", Write, []KeySpec{countedKeys(1, keyTaken)}, runMultiPop, "Takes members out of the first sorted set that has any."),
		f.atomic("zunion"+operands+" [WITHSCORES]", "6.2.0", ReadOnly, read, union.replySorted, "Returns the members that any key has, with combined scores.").costing(costOfSorting),
		f.atomic("zinter"+operands+" [WITHSCORES]", "6.2.0", ReadOnly, read, intersection.replySorted, "Returns the members that all keys have, with combined scores."),
		f.atomic("zdiff numkeys key ... [WITHSCORES]", "6.2.0", ReadOnly, read, difference.replySorted, "Returns the members that only the first key has."),
		f.atomic("zunionstore destination"+operands, "2.0.0", grows, stored, union.storeSorted, "Stores the result of `ZUNION`.").costing(costOfSorting),
		f.atomic("zinterstore destination"+operands, "2.0.0", grows, stored, intersection.storeSorted, "Stores the result of `ZINTER`."),
		f.atomic("zdiffstore destination numkeys key ...", "6.2.0", grows, stored, difference.storeSorted, "Stores the result of `ZDIFF`."),
		f.atomic("zintercard numkeys key ... [LIMIT limit]", "7.0.0", ReadOnly, read, runZInterCard, "Counts the members that all keys have."),
	}
}

// zaddOptions are the keywords of ZADD.
type zaddOptions struct{ nx, xx, gt, lt, ch, incr bool }

// set sets an option, and reports whether word is one.
func (o *zaddOptions) set(word []byte) bool {
	options := [...]*bool{&o.nx, &o.xx, &o.gt, &o.lt, &o.ch, &o.incr}
	for i, name := range [...]string{"nx", "xx", "gt", "lt", "ch", "incr"} {
		if equalFold(word, name) {
			*options[i] = true
			return true
		}
	}
	return false
}

// parse checks all arguments, and returns the scores and members.
func (o *zaddOptions) parse(c elementCall) (pairs [][]byte) {
	for pairs = c.Args[2:]; len(pairs) > 0 && o.set(pairs[0]); {
		pairs = pairs[1:]
	}
	c.syntax(len(pairs) > 0 && len(pairs)%2 == 0)
	c.require(!o.nx || !o.xx, "ERR XX and NX options at the same time are not compatible")
	c.require(!(o.nx && (o.gt || o.lt) || o.gt && o.lt), "ERR GT, LT, and/or NX options at the same time are not compatible")
	c.require(!o.incr || len(pairs) == 2, "ERR INCR option supports a single increment-element pair")
	for i := 0; i < len(pairs); i += 2 {
		c.float(pairs[i], textNotFloat)
	}
	return pairs
}

func (o *zaddOptions) allow(exists bool, old, score float64) bool {
	if !exists {
		return !o.xx
	}
	return !(o.nx || o.gt && score <= old || o.lt && score >= old)
}

func (o zaddOptions) run(c elementCall) {
	pairs, counted := o.parse(c), 0
	col := c.open()
	if col == nil {
		return
	}
	if o.incr {
		o.increment(c, col, pairs[1], c.float(pairs[0], textNotFloat))
		return
	}
	for ; len(pairs) > 0; pairs = pairs[2:] {
		counted += o.put(col, pairs[1], c.float(pairs[0], textNotFloat))
	}
	c.notify("zadd")
	c.number(counted)
}

// put sets a score if the options allow it. It returns 1 if the reply counts the member, else 0.
func (o *zaddOptions) put(col *collection.Copy, member []byte, score float64) int {
	old, exists := col.Score(member)
	differs := !exists || score != old || col.Repeats()
	if changes := o.allow(exists, old, score) && differs; changes && (col.SetScore(member, score) || o.ch) {
		return 1
	}
	return 0
}

func (o *zaddOptions) increment(c elementCall, col *collection.Copy, member []byte, delta float64) {
	switch old, exists := col.Score(member); {
	case !o.allow(exists, old, old+delta):
		c.null()
	case exists && old+delta == old:
		c.score(old)
	case c.require(!math.IsNaN(old+delta), "ERR resulting score is not a number (NaN)"):
		if sum := col.AddScore(member, delta); exists {
			c.score(sum)
		} else {
			c.score(delta) // may be -0, which is stored as 0
		}
		c.notify("zincr")
	}
}

func popMembers(event string) func(elementCall) {
	return func(c elementCall) {
		count, last := 1, event == "zpopmax"
		if c.syntax(len(c.Args) <= 3) && len(c.Args) == 3 {
			count = c.atLeast(0, c.Args[2], textNotPositive)
		}
		col := c.open()
		if col == nil {
			return
		}
		from, n := endRange(col, count, last)
		if len(c.Args) == 3 || n == 0 {
			c.Emit(from, n, last, c.beginNames(n, true))
		} else {
			e := col.At(from)
			c.array(2)
			c.bulk(e.Name)
			c.score(e.Score)
		}
		col.RemoveRange(from, n)
		c.notify(event)
	}
}

func replyScore(c elementCall, col *collection.Copy, member []byte) {
	if score, ok := col.Score(member); ok {
		c.score(score)
	} else {
		c.null()
	}
}

func replyRank(name string) func(elementCall) {
	return func(c elementCall) {
		scored := len(c.Args) > 3
		c.arity(len(c.Args) <= 4, name)
		c.syntax(!scored || equalFold(c.Args[3], "withscore"))
		col := c.open()
		if col == nil {
			return
		}
		rank, exists := col.Rank(c.Args[2])
		if name == "zrevrank" {
			rank = col.Len() - 1 - rank
		}
		switch {
		case exists && scored:
			c.array(2)
			c.number(rank)
			replyScore(c, col, c.Args[2])
		case exists:
			c.number(rank)
		case scored:
			c.nullArray()
		default:
			c.null()
		}
	}
}
