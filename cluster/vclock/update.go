package vclock

import (
	"errors"
	"fmt"
	"math"
)

const (
	// MaxEntries bounds a context after a write event. The writers of a key are its N replicas and
	// some fallbacks, so further entries belong to incarnations that no longer exist.
	MaxEntries = 32
	// MaxClientSiblings bounds the siblings of one key that clients can create. More of them come
	// from clients that never read. Merge ignores the bound.
	MaxClientSiblings = 100
)

var (
	// ErrTooManySiblings refuses a write that would leave more than
	// MaxClientSiblings siblings.
	ErrTooManySiblings = errors.New("too many concurrent values of one key: read and merge them first")
	// ErrStaleDot refuses a write whose timestamp is not later than everything it has seen, because
	// replicas would treat it as already replaced. The writer's clock must observe Newest first.
	ErrStaleDot = errors.New("timestamp of a write is not later than what it has seen")
	// ErrOverflow refuses an increment that overflows the node's sum of increments.
	ErrOverflow = errors.New("increment would overflow")
	// ErrBadSibling refuses a sibling without a kind or with a negative deadline.
	ErrBadSibling = errors.New("not a value of a key")
)

// Update applies the write event dot to o: s replaces the siblings that ctx covers. A nil ctx
// covers everything in o; the zero Context is concurrent with everything. Update sets the dot of s,
// whose value may be shared with the caller. After an error o and ctx are unchanged. A sibling that is
// no Edit also replaces the elements that ctx covers.
//
// Update also updates ctx, which must not be o's own context, for the client's next write. It then
// covers what it covered before and this event, but none of the siblings that remain beside it.
//
// The node that stores o issues the dot while it holds the key's lock, and o is the stored object.
// So the context never claims an unseen event.
//
// Update returns the number of entries that it dropped to bound the context, for a metric.
func (o *Object) Update(dot Dot, ctx *Context, s Sibling) (dropped int, err error) {
	return Rules{}.update(o, dot, ctx, s)
}

func (r Rules) update(o *Object, dot Dot, ctx *Context, s Sibling) (dropped int, err error) {
	if ctx == nil {
		o.Omitted = 0 // the event replaces that value
	}
	if err := o.checkDot(dot, ctx); err != nil {
		return 0, err
	}
	if err := s.normalize(); err != nil {
		return 0, err
	}
	s.Dot = dot
	if ctx == nil {
		if o.Collection.Used && s.Kind != Edit {
			r.Clear(o, dot, &o.Context)
		}
		clear(o.Siblings)
		o.Siblings = append(o.Siblings[:0], s)
		return o.addEvent(dot), nil
	}
	if o.countUnseen(ctx) >= MaxClientSiblings {
		return 0, ErrTooManySiblings
	}
	if o.Collection.Used {
		r.Clear(o, dot, ctx)
	}
	all, before := ctx.CoversAll(&o.Context), o.Context.lastOf(dot.Node)
	kept := o.Siblings[:0]
	for _, sibling := range o.Siblings {
		if !ctx.replaces(&sibling) {
			kept = append(kept, sibling)
		}
	}
	// The new dot is later than all others, so it belongs at the end.
	o.Siblings = append(kept, s)
	o.Context.Join(ctx)
	dropped = o.addEvent(dot)
	if all {
		ctx.Set(&o.Context)
	} else {
		ctx.recordWrite(dot, before)
	}
	return dropped, nil
}

// addEvent adds the event to the context, and bounds the context.
func (o *Object) addEvent(dot Dot) (dropped int) {
	o.Context.Add(dot)
	o.Context.forgetDots(MaxDots)
	if len(o.Context.Entries) <= MaxEntries {
		return 0
	}
	return o.Context.Bound(MaxEntries)
}

// checkDot refuses a dot that is not later than everything the event has seen.
func (o *Object) checkDot(dot Dot, ctx *Context) error {
	newest := o.Context.Newest()
	if ctx != nil {
		newest = max(newest, ctx.Newest())
	}
	if dot.Time <= newest {
		return fmt.Errorf("%w: %v after %v", ErrStaleDot, dot.Time, newest)
	}
	return nil
}

// countUnseen returns the number of siblings that ctx does not cover.
func (o *Object) countUnseen(ctx *Context) (n int) {
	for i := range o.Siblings {
		if !ctx.replaces(&o.Siblings[i]) {
			n++
		}
	}
	return n
}

// normalize clears the fields that the kind does not use, so that equal siblings are equal in every
// field.
func (s *Sibling) normalize() error {
	if s.Deadline < 0 {
		return fmt.Errorf("%w: deadline %d", ErrBadSibling, s.Deadline)
	}
	switch s.Kind {
	case String, Edit:
		s.Delta = 0
	case Counter:
		if s.Notes == (Notes{}) {
			s.Value = nil // only notes have room for it
		}
	case Tombstone:
		s.Value, s.Delta, s.Deadline = nil, 0, 0
	default:
		return fmt.Errorf("%w: kind %d", ErrBadSibling, s.Kind)
	}
	return nil
}

// addInt64 returns a+b, and whether it fits into 64 bits.
func addInt64(a, b int64) (sum int64, ok bool) {
	if (b > 0 && a > math.MaxInt64-b) || (b < 0 && a < math.MinInt64-b) {
		return 0, false
	}
	return a + b, true
}
