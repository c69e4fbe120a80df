package collection

import (
	"encoding/binary"
	"slices"
	"sort"

	"kvstore/cluster/vclock"
)

// expiry is what a copy knows about the fields whose deadlines have passed. Commands do not see them. They
// stay in the tree until RemoveExpired or Sweep, so that replicas remain equal although their clocks differ.
type expiry struct {
	now     int64 // Unix milliseconds; 0 shows all fields
	counted bool  // expired is up to date
	expired int
	ranks   []int // of the expired fields among all fields, ascending; nil until a walk needs them
	loose   bool  // the first or the last deadline of the summary may belong to a field that has lost it
}

// SetTime hides the fields whose deadlines have passed at a Unix time in milliseconds. With 0, which holds
// after Open, all show.
func (c *Copy) SetTime(now int64) {
	if now != c.now {
		c.now, c.counted, c.ranks = now, false, nil
	}
}

// HasPassed reports whether a field with a deadline would be hidden.
func (c *Copy) HasPassed(deadline int64) bool { return vclock.Expired(deadline, c.now) }

// shows reports whether commands see an encoded element.
func (c *Copy) shows(object []byte) bool { return lives(object) && !c.hasExpired(object) }

func (c *Copy) hasExpired(object []byte) bool {
	return c.summary.Deadlines.Count > 0 && c.HasPassed(vclock.FieldDeadline(object))
}

// HasDeadlines reports whether the collection is a hash with a field that has a deadline, passed or not.
func (c *Copy) HasDeadlines() bool {
	return c.kind == vclock.TypeHash && !c.fresh && c.summary.Deadlines.Count > 0
}

// hidden returns the number of expired fields.
func (c *Copy) hidden() int {
	if !c.HasDeadlines() || c.now < c.summary.Deadlines.First {
		return 0
	}
	if !c.counted {
		c.buildIndex()
		passed := c.before(&c.scores, c.indexKey(firstDeadline|uint64(min(c.now, vclock.MaxFieldDeadline)+1), nil)).living
		c.expired, c.counted = passed-c.summary.Counts[vclock.TypeSortedSet], true
	}
	return c.expired
}

// byDeadline visits n fields with a deadline, earliest first, after skipping some. n must be positive.
func (c *Copy) byDeadline(skip, n int, visit func(deadline int64, name []byte)) {
	c.buildIndex()
	c.walkFrom(&c.scores, c.summary.Counts[vclock.TypeSortedSet]+skip, walk{left: n}, func(key, _ []byte) bool {
		visit(int64(binary.BigEndian.Uint64(key)&^firstDeadline), key[placeSize:])
		return true
	})
}

// NextDeadline returns the time at which the next field expires, or 0.
func (c *Copy) NextDeadline() (next int64) {
	switch expired := c.hidden(); {
	case !c.HasDeadlines() || expired == c.summary.Deadlines.Count:
	case expired == 0 && !c.loose:
		next = c.summary.Deadlines.First
	default:
		c.byDeadline(expired, 1, func(deadline int64, _ []byte) { next = deadline })
	}
	return next
}

// Watcher wants to know when what commands have seen of a hash changes without a write.
type Watcher interface {
	// Watch gets the Unix millisecond at which the next field expires.
	Watch(deadline int64)
}

// WatchDeadline passes NextDeadline to the Watcher, if there are both.
func (c *Copy) WatchDeadline() {
	if c.env.Watcher == nil {
		return
	}
	if next := c.NextDeadline(); next != 0 {
		c.env.Watcher.Watch(next)
	}
}

// noteDeadline updates the summary when a field's deadline changes. Either may be 0.
func (c *Copy) noteDeadline(before, after int64) {
	d := &c.summary.Deadlines
	if c.ranks = nil; before == after {
		return
	}
	if c.counted = false; before != 0 {
		d.Count--
		c.loose = c.loose || before == d.First || before == d.Last
	}
	d.Add(after)
}

// tightenDeadlines makes the first and the last deadline of the summary exact.
func (c *Copy) tightenDeadlines() {
	switch d := &c.summary.Deadlines; {
	case !c.loose:
	case d.Count == 0:
		*d = vclock.Deadlines{}
	case c.elements.level == 0:
		*d = c.elements.items.Summary().Deadlines
	default:
		c.byDeadline(0, 1, func(deadline int64, _ []byte) { d.First = deadline })
		c.byDeadline(d.Count-1, 1, func(deadline int64, _ []byte) { d.Last = deadline })
	}
	c.loose = false
}

// eachShown is each for a hash with expired fields.
func (c *Copy) eachShown(from int, w walk, yield func(Element) bool) {
	first, end, left := 0, c.summary.Counts[vclock.TypeHash], w.left
	if w.reverse {
		end = c.storedRank(from+w.left-1) + 1
	} else if from > 0 {
		first = c.storedRank(from)
	}
	w.left = end - first
	c.walkFrom(&c.elements, first, w, func(key, object []byte) bool {
		if c.hasExpired(object) {
			return true
		}
		left--
		return yield(c.element(key, object)) && left > 0
	})
}

// storedRank returns the rank among all fields of the one that commands see at an index.
func (c *Copy) storedRank(i int) int {
	if c.ranks == nil {
		c.ranks = c.rankExpired()
	}
	return i + sort.Search(len(c.ranks), func(k int) bool { return c.ranks[k]-k > i })
}

// rankExpired returns the ranks of the expired fields.
func (c *Copy) rankExpired() []int {
	const searchCost = 64 // of one field, in steps of a walk
	all, ranks := c.summary.Counts[vclock.TypeHash], make([]int, 0, c.hidden())
	if c.hidden()*searchCost < all {
		c.byDeadline(0, c.hidden(), func(_ int64, name []byte) { ranks = append(ranks, c.before(&c.elements, c.keyOf(name)).living) })
		slices.Sort(ranks)
		return ranks
	}
	rank := 0
	c.walk(&c.elements, &walk{left: all}, func(_, object []byte) bool {
		if c.hasExpired(object) {
			ranks = append(ranks, rank)
		}
		rank++
		return true
	})
	return ranks
}

// Deadline returns the deadline of a field or 0, and whether the field exists.
func (c *Copy) Deadline(name []byte) (deadline int64, ok bool) {
	if _, object := c.lookUp(name); c.shows(object) {
		return vclock.FieldDeadline(object), true
	}
	return 0, false
}

// SetDeadline gives a field that exists another deadline; 0 removes it. A counter stays the sum of its
// siblings: an increment by zero carries the deadline.
func (c *Copy) SetDeadline(name []byte, deadline int64) {
	c.beginEdit()
	key, held := c.lookUp(name)
	s := vclock.Sibling{Kind: vclock.Counter, Deadline: deadline}
	if v := c.values(held).Value(0, nil); !v.Counter {
		s.Kind, s.Value = vclock.String, v.Data
	}
	c.writeAs(retimes, key, held, c.nextDot(), s)
}

// removedPerWrite bounds the expired fields that one write removes beside its own work.
const removedPerWrite = 16

// RemoveExpired follows the edits of a command. It removes some expired fields, or all if no other field is
// left, and reports whether there were any.
func (c *Copy) RemoveExpired() bool {
	// The edits that supersede an event must not cover it for further fields.
	if c.hidden() == 0 || c.superseded.Time != 0 {
		return false
	}
	if c.hidden() == c.summary.Len() {
		c.Clear()
		return true
	}
	c.removeEarliest(min(c.hidden(), removedPerWrite))
	return true
}

// One sweep removes about so many fields or bytes, which holds the key for a few milliseconds.
const sweptFields, sweptBytes = 1024, 1 << 20

// Sweep is an edit that only removes expired fields. It reports whether it has left some.
func (c *Copy) Sweep() (more bool) {
	if c.hidden() == 0 || c.superseded.Time != 0 {
		return false
	}
	c.removeEarliest(min(c.hidden(), sweptFields, 1+sweptBytes*c.summary.Len()/c.summary.Bytes))
	return c.hidden() > 0
}

// removeEarliest removes the n fields with the earliest deadlines.
func (c *Copy) removeEarliest(n int) {
	names := make([][]byte, 0, removedPerWrite)
	c.byDeadline(0, n, func(_ int64, name []byte) { names = append(names, c.keep(name)) })
	for _, name := range names {
		c.remove(c.lookUp(name))
	}
}
