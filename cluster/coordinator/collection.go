package coordinator

import (
	"context"
	"time"

	"kvstore/cluster/collection"
	"kvstore/cluster/hlc"
	"kvstore/cluster/ring"
	"kvstore/cluster/version"
)

// Collections is what requests on collections need of the node.
type Collections interface {
	// Go runs fn, which may block, on a goroutine. Its context ends at the deadline, or with the node.
	Go(deadline time.Time, fn func(ctx context.Context))
	// AskElements and AskQuery bring a request to ServeElements or ServeQuery of another node.
	AskElements(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error)
	AskQuery(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error)
}

// ErrTooLarge refuses a command that changes too much of a collection. Nothing was written.
var ErrTooLarge = collection.ErrTooLarge

// opener gives a call the working copy of its object.
type opener interface {
	Collection(o *version.Object) *collection.Copy
}

// Collection returns the elements of the key, which must be absent or hold type t. Edits are the
// effect of the call. A method that needs the disk ends the run by a panic; the operation then runs
// again, so it must not have done anything outside of the call.
func (c *Call) Collection(t Type) *collection.Copy {
	if c.copy == nil {
		c.copy = c.opener.Collection(c.Object)
	}
	if !c.copy.Edited() {
		c.copy.Select(t, c.Exists)
	}
	return c.copy
}

// checkShown makes sure that the collection that shows is not empty. Its head may count elements that
// a flush or a deadline has removed while another node wrote.
func (c *Call) checkShown() {
	if c.Collection(c.shown).Len() == 0 {
		c.shown, c.Exists, c.Deadline = None, false, 0
	}
}

// Replace drops whatever the key holds, with its deadline, and returns an empty collection.
func (c *Call) Replace(t Type) *collection.Copy {
	c.Collection(t).Select(t, false)
	c.copy.Clear()
	return c.copy
}

// ReplyPage is the size of the pages of a long reply. The client's node holds two or three at most.
const ReplyPage = 192 << 10

// emission is the part of a reply that is still to be written.
type emission struct {
	from, n int
	reverse bool
	format  func(out []byte, e collection.Element) []byte
}

// Emit ends the reply with n elements of the collection, as Copy.Range yields them. A long reply of
// a read continues in Request.More, so format must refer neither to the call nor to its arguments.
func (c *Call) Emit(from, n int, reverse bool, format func(out []byte, e collection.Element) []byte) {
	rest := emission{from, min(n, c.copy.Len()-from), reverse, format}
	if c.Out = rest.write(c.Out, c.copy, c.rest != nil); c.rest != nil {
		*c.rest = rest
	}
}

// write appends all elements to out, or one page of them.
func (e *emission) write(out []byte, from *collection.Copy, paged bool) []byte {
	for element := range from.Range(e.from, e.n, e.reverse) {
		if out, e.n = e.format(out, element), e.n-1; !e.reverse {
			e.from++
		}
		if paged && len(out) >= ReplyPage {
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
	case c.effect == effectExpire && (edited || c.shown.IsCollection()):
		c.Collection(c.shown).Expire(c.newDeadline)
	case c.effect != effectNone || !edited:
		return
	}
	c.effect = effectEdit
}

// RunOn runs an operation on an object without a node, for tests of operations, and applies its
// effect to the object. The caller sets the arguments of the call. stamp returns rising dots.
func RunOn(op *Op, c *Call, o *version.Object, now int64, stamp func() version.Dot) error {
	c.opener = stamps(stamp)
	c.load(o, now, nil)
	before := o.Clone()
	err := op.run(c)
	switch {
	case err != nil || c.effect == effectNone:
		*o = *before
		return err
	case c.effect == effectEdit:
		var part version.Object
		c.copy.Seal()
		err = part.Decode(c.copy.AppendPart(nil))
		version.Merge(o, before, &part) // all elements stay in the object
	default:
		_, err = c.apply(o, stamp())
	}
	if *o = *o.Clone(); err == nil && op.After != nil {
		op.After(c)
	}
	return err
}

// stamps is the opener and the collection.Writer of RunOn.
type stamps func() version.Dot

func (s stamps) NextDot(hlc.Timestamp) (version.Dot, error) { return s(), nil }

func (s stamps) Alone() bool { return false }

func (s stamps) Collection(o *version.Object) *collection.Copy {
	c := new(collection.Copy)
	c.Open(o, collection.Env{Writer: s})
	return c
}
