package merkle

import (
	"context"
	"slices"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// send sends the present records of tokens, except those that the other replica has.
func (c *pair) send(ctx context.Context, entries []entry, has map[entry]bool) error {
	head := c.records(opPush)
	p := page{out: slices.Clone(head)}
	theirs := make(map[ring.Token]bool)
	for e := range has {
		theirs[e.token] = true
	}
	var o vclock.Object
	last := ring.TokenEnd
	for _, e := range entries {
		if e.token == last {
			continue
		}
		last = e.token
		records, err := c.ownRecords(e.token, theirs[e.token])
		if err != nil {
			return err
		}
		for _, r := range records {
			if has[entry{e.token, r.sum}] || dead(&o, r.value, c.deathHorizon) || !c.isLater(r.value) {
				continue
			}
			_, written := vclock.PeekStrict(r.value)
			c.sentFrom = vclock.Earlier(c.sentFrom, written)
			if vclock.IsPaged(r.value) {
				if err := c.pushElements(ctx, r.key); err != nil {
					return err
				}
				continue
			}
			r.value = replica.Since(r.value, c.sendAfter)
			if len(p.out) > len(head) && !p.add(r.key, r.value) {
				if err := c.push(ctx, p.out); err != nil {
					return err
				}
				p = page{out: slices.Clone(head)}
			}
			if len(p.out) == len(head) {
				p.out = appendRecord(p.out, r.key, r.value)
			}
		}
	}
	if len(p.out) > len(head) {
		return c.push(ctx, p.out)
	}
	return nil
}

// push sends records, unless this copy's edition has changed.
func (c *pair) push(ctx context.Context, body []byte) error {
	if err := c.k.checkEdition(c.p, c.own); err != nil {
		return err
	}
	_, _, err := c.askRecords(ctx, body, true)
	return err
}

// isLater reports whether a record is late enough to be sent.
func (c *pair) isLater(value []byte) bool {
	if c.sendAfter == 0 {
		return true
	}
	dot, _, _, err := vclock.PeekNewest(value)
	return err == nil && dot.Time > c.sendAfter
}

// ownRecords returns the records of a token. If the other replica has none, the data that is not
// trusted yields first, whole records and old siblings beside newer ones. Otherwise it has yielded
// when their records were merged.
func (c *pair) ownRecords(t ring.Token, theirs bool) ([]sumRecord, error) {
	records, err := c.k.recordsOf(t)
	if err != nil || c.replaceUpTo == 0 || theirs {
		return records, err
	}
	yielded := false
	for _, r := range records {
		some, err := c.k.o.Store.DropOld(r.key, c.replaceUpTo)
		if err != nil {
			return nil, err
		}
		yielded = yielded || some
	}
	if !yielded {
		return records, nil
	}
	return c.k.recordsOf(t)
}
