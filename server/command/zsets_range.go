package command

import (
	"bytes"
	"cmp"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
)

// rangeKind says what the ends of a range are.
type rangeKind string

const (
	byRank  rangeKind = "rank"
	byScore rangeKind = "score"
	byName  rangeKind = "lex"
)

// rangeQuery selects members of a sorted set. Its ends are Args[2] and Args[3].
type rangeQuery struct {
	by              rangeKind // "" if the options choose it and the direction
	reverse, scored bool
	offset, limit   int // a negative limit is none
}

// rangeEnd is one end of a range.
type rangeEnd struct {
	rank  int
	score float64
	name  []byte
	mark  byte // '(' excludes the end; '-' and '+' are beyond all names
}

func (q *rangeQuery) parseOptions(c elementCall, stores bool) {
	free := q.by == ""
	q.limit = -1
	for args := c.Args[4:]; len(args) > 0; args = args[1:] {
		switch word := args[0]; {
		case equalFold(word, "withscores") && !stores:
			q.scored = true
		case equalFold(word, "limit") && len(args) > 2:
			q.offset, q.limit = c.integer(args[1]), c.integer(args[2])
			args = args[2:]
		case equalFold(word, "rev") && free && !q.reverse:
			q.reverse = true
		case equalFold(word, "bylex") && q.by == "":
			q.by = byName
		case c.syntax(equalFold(word, "byscore") && q.by == ""):
			q.by = byScore
		}
	}
	q.by = cmp.Or(q.by, byRank)
	c.require(q.limit == -1 || q.by != byRank, "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	c.require(!q.scored || q.by != byName, "ERR syntax error, WITHSCORES not supported in combination with BYLEX")
}

func (q *rangeQuery) parseEnd(c elementCall, arg []byte) (e rangeEnd) {
	if len(arg) > 0 {
		e.mark, e.name = arg[0], arg[1:]
	}
	switch ok := false; q.by {
	case byRank:
		e.rank = c.integer(arg)
	case byScore:
		e.score, _, ok = resp.ParseLooseDouble(bytes.TrimPrefix(arg, []byte("(")))
		c.require(ok, "ERR min or max is not a float")
	case byName:
		c.require(e.mark == '(' || e.mark == '[' || string(arg) == "-" || string(arg) == "+", "ERR min or max not valid string range item")
	}
	return e
}

// rankOf returns the number of members before the lower end of a range, or up to its upper end.
func (q *rangeQuery) rankOf(col *collection.Copy, e rangeEnd, upper bool) int {
	after := upper != (e.mark == '(')
	switch {
	case q.by == byScore:
		return col.RankOfScore(e.score, after)
	case e.mark == '-':
		return 0
	case e.mark == '+':
		return col.Len()
	}
	return col.RankOfName(e.name, after)
}

// locate parses the query and returns the indexes of its members. col is nil after an error.
func (q *rangeQuery) locate(c elementCall, stores bool) (col *collection.Copy, from, n int) {
	q.parseOptions(c, stores)
	low, high := q.parseEnd(c, c.Args[2]), q.parseEnd(c, c.Args[3])
	if col = c.open(); col == nil {
		return nil, 0, 0
	}
	if q.by == byRank {
		if from, n = indexRange(low.rank, high.rank, col.Len()); q.reverse {
			from = col.Len() - from - n
		}
		return col, from, n
	}
	if q.reverse {
		low, high = high, low
	}
	from, end := q.rankOf(col, low, false), q.rankOf(col, high, true)
	if q.offset < 0 || q.offset >= end-from {
		return col, 0, 0
	}
	if n = end - from - q.offset; q.limit >= 0 {
		n = min(n, q.limit)
	}
	if q.reverse {
		return col, end - q.offset - n, n
	}
	return col, from + q.offset, n
}

func (q rangeQuery) reply(c elementCall) {
	if col, from, n := q.locate(c, false); col != nil {
		c.Emit(from, n, q.reverse, c.beginNames(n, q.scored))
	}
}

func (q rangeQuery) count(c elementCall) {
	if col, _, n := q.locate(c, false); col != nil {
		c.number(n)
	}
}

func (q rangeQuery) remove(c elementCall) {
	if col, from, n := q.locate(c, false); col != nil {
		col.RemoveRange(from, n)
		c.notify("zremrangeby" + string(q.by))
		c.number(n)
	}
}

// opPackRange is ZRANGE with a packed reply.
var opPackRange = familyOf(op.SortedSet).operation("elements-range", false, func(c elementCall) {
	var q rangeQuery
	if col, from, n := q.locate(c, true); col != nil {
		packRange(c.Call, c.kind, from, n)
	}
})

func runZRangeStore(c *keysCall) {
	c.storePacked(c.Args[1], c.cmd.Name, c.do(opPackRange, c.Args[2], c.Args[1:]...))
}
