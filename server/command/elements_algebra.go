package command

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"kvstore/cluster/collection"
	"kvstore/cluster/coordinator"
)

const textNoKeys = "ERR numkeys should be greater than 0"

// algebra is a way to combine sets or sorted sets.
type algebra uint8

const (
	union algebra = iota
	intersection
	difference
)

// operand is one of the keys that are combined.
type operand struct {
	key    []byte
	length int
	weight float64
}

// operands checks the types of keys.
func (c *keysCall) operands(keys [][]byte) []operand {
	all := make([]operand, len(keys))
	for i, key := range keys {
		all[i] = operand{key, c.length(key), 1}
	}
	return all
}

// orZero replaces the result of inf-inf and of 0*inf.
func orZero(score float64) float64 {
	if math.IsNaN(score) {
		return 0
	}
	return score
}

// The aggregates of scores. The second argument may be NaN.
func sumScores(a, b float64) float64 { return orZero(a + b) }
func maxScore(a, b float64) float64  { return -minScore(-a, -b) }
func minScore(a, b float64) float64 {
	if b < a {
		return b
	}
	return a
}

// combine returns the resulting members in any order. An intersection reads its smallest key and a
// difference its first; in the others they only look up the members that are left.
func (how algebra) combine(c *keysCall, keys []operand, aggregate func(a, b float64) float64) (members []collection.Element) {
	if c.failed() {
		return nil
	}
	if how != difference {
		slices.SortStableFunc(keys, func(a, b operand) int { return cmp.Compare(a.length, b.length) })
	}
	if how == union {
		return c.unite(keys, aggregate)
	}
	members = c.unite(keys[:1], aggregate)
	for i := 1; i < len(keys) && len(members) > 0; i++ {
		found, kept := slices.Collect(packed(c.do(opPackFound, keys[i].key, pack(coordinator.Set, members))).all()), members[:0]
		for _, e := range members {
			has := len(found) > 0 && bytes.Equal(found[0].Name, e.Name)
			if has {
				e.Score, found = aggregate(e.Score, found[0].Score*keys[i].weight), found[1:]
			}
			if has == (how == intersection) {
				kept = append(kept, e)
			}
		}
		members = kept
	}
	return members
}

func (c *keysCall) unite(keys []operand, aggregate func(a, b float64) float64) (members []collection.Element) {
	index := make(map[string]int)
	for n, k := range keys {
		for e := range packed(c.do(opPackAll, k.key)).all() {
			e.Score = orZero(e.Score * k.weight)
			if i, known := index[string(e.Name)]; known {
				members[i].Score = aggregate(members[i].Score, e.Score)
			} else if members = append(members, e); n < len(keys)-1 {
				index[string(e.Name)] = len(members) - 1
			}
		}
	}
	return members
}

// countedOperands parses the number of keys and the keys.
func (c *keysCall) countedOperands(args [][]byte) (keys []operand, options [][]byte) {
	n := c.integer(args[0])
	c.require(n > 0, "ERR at least 1 input key is needed for '"+c.name+"' command")
	if c.syntax(n < len(args)); c.failed() {
		return nil, nil
	}
	return c.operands(args[1 : 1+n]), args[1+n:]
}

// combineSorted parses the arguments from numkeys on, and returns the members by score.
func (how algebra) combineSorted(c *keysCall, args [][]byte, stores bool) (members []collection.Element, scored bool) {
	keys, args := c.countedOperands(args)
	aggregate := sumScores
	for ; len(args) > 0; args = args[1:] {
		switch {
		case how != difference && equalFold(args[0], "weights") && len(args) > len(keys):
			for i := range keys {
				args = args[1:]
				keys[i].weight = c.float(args[0], "ERR weight value is not a float")
			}
		case how != difference && equalFold(args[0], "aggregate") && len(args) > 1:
			if args, aggregate = args[1:], maxScore; equalFold(args[0], "sum") {
				aggregate = sumScores
			} else if c.either(args[0], "min", "max") {
				aggregate = minScore
			}
		default:
			scored = c.syntax(!stores && equalFold(args[0], "withscores"))
		}
	}
	members = how.combine(c, keys, aggregate)
	slices.SortFunc(members, func(a, b collection.Element) int {
		return cmp.Or(cmp.Compare(a.Score, b.Score), bytes.Compare(a.Name, b.Name))
	})
	return members, scored
}

func (how algebra) replySorted(c *keysCall) {
	if members, scored := how.combineSorted(c, c.Args[1:], false); !c.failed() {
		as := c.beginNames(len(members), scored)
		for _, e := range members {
			c.Out = as(c.Out, e)
		}
	}
}

func (how algebra) storeSorted(c *keysCall) {
	members, _ := how.combineSorted(c, c.Args[2:], true)
	c.store(c.Args[1], c.name, members)
}

func runZInterCard(c *keysCall) {
	keys, options := c.countedOperands(c.Args[1:])
	c.countCommon(keys, c.parseLimit(options))
}

func (c *keysCall) parseLimit(options [][]byte) (limit int) {
	for ; len(options) > 0 && c.syntax(len(options) > 1 && equalFold(options[0], "limit")); options = options[2:] {
		limit = c.atLeast(0, options[1], "ERR LIMIT can't be negative")
	}
	return limit
}

func (c *keysCall) countCommon(keys []operand, limit int) {
	if n := len(intersection.combine(c, keys, sumScores)); !c.failed() {
		c.number(min(n, cmp.Or(limit, n)))
	}
}
