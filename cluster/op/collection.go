package op

import (
	"math"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/recycle"
	"kvstore/storage/vary"
)

// Opener gives a call the working copy of its object.
type Opener interface {
	Collection(o *vclock.Object) *collection.Copy
}

// Collection returns the elements of the key, which must be absent or hold type t. Edits are the
// effect of the call. A method that needs the disk ends the run by a panic; the operation then runs
// again, so it must not have done anything outside of the call.
func (c *Call) Collection(t Type) *collection.Copy {
	if c.Object.Omitted != 0 && c.shown != None {
		collection.Require(vclock.ErrOutline)
	}
	if c.copy == nil {
		c.copy = c.opener.Collection(c.Object)
	}
	if c.copy.SetTime(c.Now); !c.copy.Edited() {
		c.copy.Select(t, c.Exists)
	}
	return c.copy
}

// checkShown makes sure that the collection that shows is not empty. Its head may count elements that
// a flush or a deadline has removed while another node wrote.
func (c *Call) checkShown() {
	if c.Object.Omitted != 0 { // an outline is made only where its head suffices
		return
	}
	if _, isSole := c.Sole(); !isSole && c.Collection(c.shown).Len() == 0 {
		c.shown, c.Exists, c.Deadline = None, false, 0
	}
}

// Flusher is an Opener of reads that knows up to which time the key's database was flushed.
type Flusher interface {
	Flushed() hlc.Timestamp
}

// Sole returns the value of the only element of the key, without the cost of a working copy. ok is false if
// only a working copy could tell.
func (c *Call) Sole() (value []byte, ok bool) {
	h := &c.Object.Collection
	if h.Summary.Counts[c.shown] != 1 || c.Object.Paged() || c.Object.Outlives() {
		return nil, false
	}
	_, object, rest := h.Elements.Cut()
	dot, value, isPlain := vclock.PeekString(object)
	from, isRead := c.opener.(Flusher)
	if !isRead || !isPlain || len(rest) > 0 {
		return nil, false
	}
	return value, dot.Time > from.Flushed() && !h.Cleared.Covers(dot)
}

// Replace drops whatever the key holds, with its deadline, and returns an empty collection.
func (c *Call) Replace(t Type) *collection.Copy {
	c.Collection(t).Select(t, false)
	if c.mayMissEvents() {
		c.hide(collection.RulesOf(c.opener), c.Object, c.copy.NewDot().Time, t.IsCumulative())
	}
	c.copy.Clear()
	return c.copy
}

// Delete is Remove for a client's command. It leaves the sums of counters in elements behind, where
// another node may continue them; see collection.Copy.Clear.
func (c *Call) Delete() {
	if c.shown.IsCounting() && c.Collection(c.shown).HasSums() {
		c.Replace(c.shown)
		return
	}
	c.Remove()
}

// ReplyPage is the size of the pages of a long reply. The client's node holds two or three at most.
const ReplyPage = 192 << 10

// Emission is the part of a reply that is still to be written.
type Emission struct {
	from, n int
	reverse bool
	format  func(out []byte, e collection.Element) []byte
	write   Pager // replaces the other fields; see EmitBy
}

// Emit ends the reply with n elements of the collection, as Copy.Range yields them. A long reply of
// a read continues in Request.More, so format must refer neither to the call nor to its arguments.
// It must not keep the slices of an element.
func (c *Call) Emit(from, n int, reverse bool, format func(out []byte, e collection.Element) []byte) {
	rest := Emission{from, min(n, c.copy.Len()-from), reverse, format, nil}
	if c.rest == nil {
		c.ReserveElements(rest.n)
	} else {
		c.ReserveElements(min(rest.n, 1)) // a page ends only after an element
	}
	if c.Out = rest.Write(c.Out, c.copy, c.rest != nil); c.rest != nil {
		*c.rest = rest
	}
}

// Pager appends the next piece of a reply, until out has the given size or more. more is false after the
// last piece.
type Pager func(out []byte, size int) (_ []byte, more bool)

// EmitBy is Emit for a reply that is no range of elements. The function may use the collection.
func (c *Call) EmitBy(write Pager) {
	if c.rest != nil {
		*c.rest = Emission{write: write}
		c.Out = c.rest.Write(c.Out, c.copy, true)
		return
	}
	for size, more := vary.ReplyPage.Or(ReplyPage), true; more; size *= 2 { // its length is not known before
		if c.Out, more = write(c.Out, len(c.Out)+size); more {
			c.ReserveReply(2 * size)
		}
	}
}

// IsPaged reports whether a long reply leaves in pages. Otherwise all of it is in memory.
func (c *Call) IsPaged() bool { return c.rest != nil }

// shortReply is the length up to which a page grows as it is written. A longer one gets its full size at once.
const shortReply = 4 << 10

// GrowPage returns the beginning of a page with room for the rest, from package recycle.
func GrowPage(page []byte) []byte {
	size := vary.ReplyPage.Or(ReplyPage)
	return recycle.Grow(page, size+size/8-len(page)) // the last element ends beyond the size
}

// Write appends all elements to out, or one page of them.
func (e *Emission) Write(out []byte, from *collection.Copy, paged bool) []byte {
	if !paged {
		return e.fill(out, from, math.MaxInt)
	}
	size := vary.ReplyPage.Or(ReplyPage)
	if cap(out) < size {
		if out = e.fill(out, from, min(size, shortReply)); !e.More() || len(out) >= size {
			return out
		}
		out = GrowPage(out)
	}
	return e.fill(out, from, size)
}

// fill appends elements until out has a size or more.
func (e *Emission) fill(out []byte, from *collection.Copy, size int) []byte {
	if e.write != nil {
		out, more := e.write(out, size)
		if !more {
			e.write = nil
		}
		return out
	}
	for element := range from.Pass(e.from, e.n, e.reverse) {
		if out, e.n = e.format(out, element), e.n-1; !e.reverse {
			e.from++
		}
		if len(out) >= size {
			return out
		}
	}
	e.n = 0
	return out
}

// noteEdits makes the edits of the collection the effect, unless the call replaces the whole key.
func (c *Call) noteEdits() {
	edited := c.copy != nil && c.copy.Edited()
	switch {
	case c.effect == Expires && (edited || c.shown.IsCollection()):
		c.Collection(c.shown).Expire(c.newDeadline)
	case c.effect != NoEffect || !edited:
		return
	}
	c.effect = Edits
}

// More reports whether elements are left to write.
func (e *Emission) More() bool { return e.n > 0 || e.write != nil }
