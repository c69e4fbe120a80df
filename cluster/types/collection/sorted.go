package collection

import (
	"bytes"
	"encoding/binary"
	"math"
	"sort"

	"kvstore/cluster/vclock"
)

// The value of a member of a sorted set is its score: 8 bytes that sort like the number. Counters
// beside the value are added to it.
const (
	scoreSize = 8
	signBit   = 1 << 63
	// maxWhole bounds the scores that are counted. Sums of two such numbers are exact.
	maxWhole = 1 << 52
)

// sortable returns bits that sort like a score. Both zeros have the same.
func sortable(score float64) uint64 {
	if score < 0 {
		return ^math.Float64bits(score)
	}
	return math.Float64bits(score) | signBit
}

func decodeScore(b []byte) float64 {
	if len(b) < scoreSize {
		abort(ErrPage)
	}
	bits := binary.BigEndian.Uint64(b)
	if bits&signBit == 0 {
		return math.Float64frombits(^bits)
	}
	return math.Float64frombits(bits &^ signBit)
}

// scored returns the element that a key of the index stands for.
func scored(key []byte) Element { return Element{Score: decodeScore(key), Name: key[scoreSize:]} }

// scoreOf returns the score of a living member.
func (c *Copy) scoreOf(object []byte) float64 {
	if _, value, plain := vclock.PeekString(object); plain {
		return decodeScore(value)
	}
	o := c.values(object)
	if o.HasFractions() {
		if exact, isFinite := exactScore(o); isFinite {
			return exact.Float()
		}
	}
	base, sum := o.Counted()
	if base == nil {
		return float64(sum)
	}
	return decodeScore(base.Value) + float64(sum)
}

// exactScore returns the sum of the values of a member, unless its score was set to an infinite one.
func exactScore(o *vclock.Object) (score vclock.Decimal, isFinite bool) {
	base, sum := o.CountedExactly()
	if base == nil {
		return sum, true
	}
	set := decodeScore(base.Value)
	if math.IsInf(set, 0) {
		return vclock.Decimal{}, false
	}
	return sum.Plus(vclock.DecimalOf(set)), true
}

// Score returns the score of a member, and whether it exists.
func (c *Copy) Score(name []byte) (score float64, ok bool) {
	if _, object := c.lookUp(name); lives(object) {
		return c.scoreOf(object), true
	}
	return 0, false
}

// SetScore sets the score of a member, and reports whether the member is new.
func (c *Copy) SetScore(name []byte, score float64) (added bool) {
	var b [scoreSize]byte
	return c.Put(name, c.keep(binary.BigEndian.AppendUint64(b[:0], sortable(score))))
}

// AddScore adds to the score of a member and returns the sum, which must be a number. Where it can, it adds as a
// counter, so that concurrent increments all count.
func (c *Copy) AddScore(name []byte, delta float64) float64 {
	whole := func(f float64) bool { return f == math.Trunc(f) && math.Abs(f) <= maxWhole }
	score, _ := c.Score(name)
	isWhole := whole(score) && whole(delta) && whole(score+delta)
	if isCounted := isWhole && c.increment(name, int64(delta), nil); !isCounted && !c.stepTo(name, score+delta) {
		c.SetScore(name, score+delta)
	}
	return score + delta
}

// stepTo increments a member so that it has a score, and reports whether it could.
func (c *Copy) stepTo(name []byte, score float64) bool {
	if !RulesOf(c.env.Writer).Fractions || math.IsInf(score, 0) {
		return false
	}
	var from vclock.Decimal
	isFinite := true
	if _, held := c.lookUp(name); lives(held) {
		from, isFinite = exactScore(c.values(held))
	}
	return isFinite && c.increment(name, 0, vclock.DecimalOf(score).Minus(from).Append(nil))
}

// Rank returns the index of a member, and whether it exists.
func (c *Copy) Rank(name []byte) (rank int, ok bool) {
	score, ok := c.Score(name)
	if !ok {
		return 0, false
	}
	return c.rankOf(sortable(score), name), true
}

// RankOfScore returns the number of members with a lower score; with after, also with that score.
func (c *Copy) RankOfScore(score float64, after bool) int {
	if after {
		return c.rankOf(sortable(score)+1, nil)
	}
	return c.rankOf(sortable(score), nil)
}

// RankOfName returns the number of members with a lower name; with after, also with that name. The
// names must ascend with the ranks, as they do if all scores are equal.
func (c *Copy) RankOfName(name []byte, after bool) int {
	if after {
		name = successor(name)
	}
	if n := c.Len(); n > 0 && c.At(0).Score != c.At(n-1).Score {
		return sort.Search(n, func(i int) bool { return bytes.Compare(c.At(i).Name, name) >= 0 })
	}
	return c.rankOf(sortable(c.At(0).Score), name)
}

func (c *Copy) rankOf(score uint64, name []byte) int {
	if c.Len() == 0 {
		return 0
	}
	c.buildIndex()
	return c.before(&c.scores, c.indexKey(score, name)).living
}
