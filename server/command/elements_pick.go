package command

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"

	"kvstore/cluster/types/collection"
	"kvstore/resp"
)

// runElementScan is HSCAN, SSCAN and ZSCAN.
func runElementScan(c elementCall) {
	var o scanOptions
	c.require(o.parse(c.Args[1:3]) == "", resp.ErrTextInvalidCursor)
	col := c.open()
	if col == nil {
		return
	}
	args, pairs := c.Args[1:], false
	if t := typeOf(c.kind); t.valued || t.scored {
		flag, found := "novalues", false
		if t.scored {
			flag = "noscores"
		}
		args, found = cutScanFlag(c.Args, flag)
		pairs = !found
	}
	if text := o.parse(args); c.Exists && !(c.require(text == "", text) && c.syntax(!o.typed)) {
		return
	}
	var found []collection.Element
	if o.cursor == 0 && col.Len() <= compactLength {
		c.ReserveElements(col.Len())
		found = slices.Collect(col.Range(0, col.Len(), false))
	}
	// Redis ignores COUNT only for a collection that it keeps compact, and BullMQ relies on the pages of others.
	isLong := func(e collection.Element) bool { return max(len(e.Name), len(e.Value)) > compactElement }
	if len(found) > o.count && slices.ContainsFunc(found, isLong) {
		found = nil
	}
	if found == nil {
		o.cursor = col.Scan(o.cursor, o.count, func(e collection.Element) { found = append(found, e) })
	}
	found = slices.DeleteFunc(found, func(e collection.Element) bool { return o.pattern != nil && !resp.Match(o.pattern, e.Name) })
	c.array(2)
	c.bulk(strconv.AppendUint(nil, o.cursor, 10))
	c.Proto = 2 // the pairs are flat, and scores are strings
	as := c.beginNames(len(found), pairs)
	for _, e := range found {
		c.Out = as(c.Out, e)
	}
}

// cutScanFlag returns the arguments of a scan from its key on, without an option that has no value.
func cutScanFlag(call [][]byte, flag string) (args [][]byte, found bool) {
	args = slices.Clone(call[1:3])
	for _, word := range call[3:] {
		if isOption := len(args)%2 == 0; isOption && equalFold(word, flag) {
			found = true
		} else {
			args = append(args, word)
		}
	}
	return args, found
}

// maxRepeatedPicks bounds a negative count of random elements, which the collection does not bound.
const maxRepeatedPicks = 1 << 20

// pickRandom returns HRANDFIELD, SRANDMEMBER or ZRANDMEMBER. option asks for pairs.
func pickRandom(option string) func(elementCall) {
	return func(c elementCall) {
		count, pairs := 0, len(c.Args) > 3
		if c.syntax(!pairs || option != "") && len(c.Args) > 2 {
			count = c.integer(c.Args[2])
			c.require(count != math.MinInt, textNotNegated)
			c.syntax(!pairs || len(c.Args) == 4 && equalFold(c.Args[3], option))
			c.require(count >= -maxRepeatedPicks && (!pairs || count <= math.MaxInt/2), "ERR value is out of range")
		}
		switch col := c.open(); {
		case col == nil:
		case len(c.Args) == 2 && !c.Exists:
			c.null()
		case len(c.Args) == 2:
			c.bulk(col.At(rand.IntN(col.Len())).Name)
		case count >= col.Len() || !c.Exists:
			c.Emit(0, col.Len(), false, c.beginNames(col.Len(), pairs))
		default:
			replyPicks(c, col, count, pairs)
		}
	}
}

// replyPicks replies with distinct elements, or for a negative count, with any. It shuffles the first
// indexes, and remembers only those that have moved.
func replyPicks(c elementCall, col *collection.Copy, count int, pairs bool) {
	as, moved := c.beginNames(max(count, -count), pairs), make(map[int]int)
	for i := range max(count, -count) {
		pick := rand.IntN(col.Len())
		if count > 0 {
			j := i + rand.IntN(col.Len()-i)
			pick, moved[j] = j+moved[j], i+moved[i]-j
		}
		if c.Out = as(c.Out, col.At(pick)); c.replyTooLong() {
			return
		}
	}
}
