package collection

import (
	"kvstore/cluster/vclock"
	"kvstore/storage/budget"
)

// Select makes the methods for commands work on the elements of type t. Exists says whether clients
// see the key. If not, the collection is empty, whatever an expired one has left.
func (c *Copy) Select(t vclock.Type, exists bool) {
	if c.kind, c.fresh = t, !exists; c.fresh {
		return
	}
	c.load()
	if h := &c.object.Collection; c.object.OutlivesAt(c.now) {
		h.Cleared.Join(&vclock.Context{Floor: c.object.Expiry().Floor()})
		c.prune()
	}
}

// Clear removes whatever the key holds, and its deadline. It takes constant time, and that of
// removing the elements whose sums it has to note.
func (c *Copy) Clear() {
	c.noteHorizon()
	o, counting := c.object, c.withSums()
	seen := &c.other.Context
	seen.Set(&o.Context)
	dot := c.nextDot()
	if e := o.Expiry(); e.At != 0 && e.Floor() < dot.Time && !o.IsEarlyFor(e, c.now) {
		seen.Join(&vclock.Context{Floor: e.Floor()}) // unseen elements have expired too
	}
	RulesOf(c.env.Writer).Clear(o, dot, seen)
	c.Reload()
	c.load()
	c.edited = true
	c.spend(counting)
}

// beginEdit comes before each edit.
func (c *Copy) beginEdit() {
	if c.edited {
		return
	}
	c.noteHorizon()
	switch h := &c.object.Collection; {
	case c.fresh && h.Summary.Oldest != 0:
		c.Clear()
	case c.fresh && c.hasDeadline(), c.object.OutlivesAt(c.now):
		h.Expiry = RulesOf(c.env.Writer).NoDeadline(c.nextDot())
	}
	c.load()
	c.object.Collection.Used, c.fresh, c.edited = true, false, true
}

// hasDeadline reports whether the head has a deadline, even one that a concurrent PERSIST overrules.
func (c *Copy) hasDeadline() bool {
	return c.object.Collection.Expiry.At != 0 || c.object.Expiry().At != 0
}

// noteHorizon tells other replicas what this one may have collected before a new collection.
func (c *Copy) noteHorizon() {
	if h := &c.object.Collection; !h.Used {
		h.Begin(c.env.Collected)
	}
}

// Expire sets the deadline in Unix milliseconds; 0 removes it.
func (c *Copy) Expire(deadline int64) {
	if c.beginEdit(); deadline == 0 && !c.hasDeadline() {
		return // nobody has asked to remove one that this copy does not know
	}
	c.timer = c.nextDot()
	c.object.Collection.Expiry = vclock.Expiry{Dot: c.timer, At: deadline}
}

// Edited reports whether there are edits that Seal has to conclude.
func (c *Copy) Edited() bool { return c.edited }

// Seal concludes the edits of a command with an event of the key, whose dot it returns. It includes
// Flush. Further commands may follow.
func (c *Copy) Seal() vclock.Dot {
	h, dot, rules := &c.object.Collection, c.nextDot(), RulesOf(c.env.Writer)
	if c.elements.living == 0 && (h.Expiry.At != 0 || h.Expiry.Void) {
		h.Expiry = rules.NoDeadline(dot)
	}
	if _, err := rules.Edit(c.object, dot, c.keep([]byte{byte(c.kind)}), c.timer); err != nil {
		abort(err)
	}
	c.edited, c.superseded = false, vclock.Dot{}
	c.Flush()
	return dot
}

func (c *Copy) nextDot() vclock.Dot {
	dot, err := c.env.Writer.NextDot(max(c.object.Context.Newest(), c.env.Flushed))
	if err != nil {
		abort(err)
	}
	return dot
}

// write gives an element a new sibling in place of those that it has: held, which may be nil. A
// counter is added to a living element instead. write returns false if the counter overflows.
func (c *Copy) write(key, held []byte, dot vclock.Dot, s vclock.Sibling) bool {
	return c.writeAs(assigns, key, held, dot, s)
}

// intent is what the write of an element means for concurrent ones.
type intent uint8

const (
	assigns intent = iota
	resets         // an older concurrent value would show beside the new one
	retimes        // it only changes the deadline
	alters         // it says nothing about the deadline
)

// writeAs is write with an intent.
func (c *Copy) writeAs(as intent, key, held []byte, dot vclock.Dot, s vclock.Sibling) bool {
	c.decode(&c.one, held)
	c.one.Context.Add(c.superseded)
	c.one.Hide(c.repeated + 1)
	err := c.addEvent(as, key, held, dot, s)
	switch {
	case err == vclock.ErrOverflow:
		return false
	case err != nil:
		abort(err)
	case s.Kind != vclock.Tombstone && (lives(held) || c.superseded.Time != 0):
		c.object.Collection.Replaced = dot.Time
	}
	if vclock.Type(key[0]).IsExtended() || s.Deadline != 0 {
		c.object.Collection.Extended = true
	}
	c.enc = c.one.Append(c.enc[:0])
	c.edits, c.log = append(c.edits, len(c.log)), c.log.Append(key, c.enc)
	c.largest = max(c.largest, len(key)+len(c.enc))
	if len(c.log)/budget.Large > (len(c.log)-len(key)-len(c.enc))/budget.Large {
		c.Pay(len(c.log)) // the reservation may sleep
		Require(budget.Reserve(editCopies*max(budget.Large, len(c.enc)) + len(c.log)/4))
	}
	if len(c.log)-c.largest > MaxEdit || c.elements.living+len(c.bulk.elements.order) >= MaxLen && !lives(held) {
		abort(ErrTooLarge)
	}
	if s.Kind == vclock.Tombstone && c.object.Term != 0 {
		c.store(key, nil) // see Replay
		return true
	}
	c.store(key, c.enc)
	return true
}

// addEvent adds a sibling to the element in c.one.
func (c *Copy) addEvent(as intent, key, held []byte, dot vclock.Dot, s vclock.Sibling) (err error) {
	var rules vclock.Rules
	if vclock.Type(key[0]).IsCounting() {
		rules = RulesOf(c.env.Writer)
	}
	if s.Kind == vclock.Counter && c.shows(held) {
		_, err = rules.Add(&c.one, dot, s, as == retimes)
		return err
	}
	hides := as == resets || s.Kind != vclock.String
	if s.Kind == vclock.Counter || c.one.HasCounter() {
		hides = !rules.Distant
	}
	if hides {
		c.hideReplaced(key, held, dot.Time)
	}
	switch as {
	case retimes:
		c.one.DropTombstones()
		_, err = rules.Expire(&c.one, dot, s.Value, s.Deadline)
	case alters:
		_, err = rules.Alter(&c.one, dot, s.Value, c.shows(held), s.Deadline)
	default:
		_, err = rules.Put(&c.one, dot, nil, s, s.Deadline != 0 && s.Deadline != vclock.FieldDeadline(held))
	}
	return err
}

// remove removes a living element.
func (c *Copy) remove(key, held []byte) {
	c.beginEdit()
	if c.env.Writer.Alone() {
		c.store(key, nil)
		return
	}
	now := c.nextDot()
	dot, _, plain := vclock.PeekString(held)
	if isOwn := plain && dot.Node == now.Node; isOwn && c.mayClear(dot) && !c.mayReturn(key, held) {
		c.object.Collection.Cleared.Add(dot)
		c.store(key, nil)
		return
	}
	c.write(key, held, now, vclock.Sibling{Kind: vclock.Tombstone})
}

// maxCleared bounds the incarnations that removals add to the cleared context, which only shrinks
// when the key is deleted. Further incarnations leave tombstones.
const maxCleared = 2 * vclock.MaxEntries

// mayClear reports whether the cleared context can remove a value of this incarnation, so that no
// tombstone is needed. That is how a queue leaves nothing behind.
//
// The context also covers all earlier values of the incarnation. This node has held them, so they
// are gone if the value is the oldest. But none of them may have a successor that lives: a replica
// that has missed the successor would show neither.
func (c *Copy) mayClear(dot vclock.Dot) bool {
	h := &c.object.Collection
	return dot.Time == c.elements.oldest && dot.Time >= h.Replaced && hasRoomFor(&h.Cleared, dot)
}

// hasRoomFor reports whether a context that removes elements may get a dot.
func hasRoomFor(removed *vclock.Context, dot vclock.Dot) bool {
	return removed.Covers(vclock.Dot{Node: dot.Node, Time: removed.Floor + 1}) || len(removed.Entries) < maxCleared
}
