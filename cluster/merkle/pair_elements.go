package merkle

import (
	"context"
	"errors"
	"fmt"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// The record of a large collection is its head, whose sum includes the digest of all elements. After
// such a record has gone from one copy to the other, the elements that differ follow it.

// elements returns the other copy as the peer of an exchange of elements.
func (c *pair) elements(ctx context.Context) replica.Peer {
	return func(request []byte) ([]byte, error) {
		of, use, _ := replica.ParseRequest(request)
		if use == replica.AsTarget {
			if err := c.k.checkEdition(c.p, c.own); err != nil {
				return nil, err
			}
		}
		m, err := c.askElements(ctx, request, of, use == replica.AsTarget)
		c.reportMoved(0, len(m.Rest()))
		if err == nil && use == replica.AsSource && c.k.o.PassOn != nil {
			c.k.o.PassOn(ctx, c.peer, request, m.Rest())
		}
		return m.Rest(), err
	}
}

func (c *pair) askElements(ctx context.Context, request []byte, of replica.Key, pushes bool) (*reader, error) {
	body := append(c.records(opElements), request...)
	if !replica.PassesLog(c.k.o.Ring().Agreement, of.DB, replica.IsOfStrict(request)) {
		return c.ask(ctx, body)
	}
	m, isLeftOut, err := c.askRecords(ctx, body, pushes)
	if err == nil && isLeftOut {
		err = errAheadOfLog
	}
	return m, err
}

// pullElements fetches the elements of the large collections among records of the other copy.
func (c *pair) pullElements(ctx context.Context, records []replica.Record) error {
	for _, r := range records {
		if !vclock.IsPaged(r.Value) {
			continue
		}
		k, err := replica.KeyOf(r.Key)
		if err == nil {
			err = c.k.o.Store.Pull(k, c.elements(ctx), replica.MergeRule{Whole: true, ReplaceUpTo: c.replaceUpTo})
		}
		if err != nil && !errors.Is(err, errAheadOfLog) {
			return fmt.Errorf("fetch the elements of a collection: %w", err)
		}
	}
	return nil
}

// pushElements sends the head of a large collection, and the elements that the other copy lacks.
func (c *pair) pushElements(ctx context.Context, name []byte) error {
	k, err := replica.KeyOf(name)
	if err != nil {
		return err
	}
	if err = c.k.o.Store.Push(k, c.elements(ctx), c.sendAfter); errors.Is(err, errAheadOfLog) {
		return nil
	}
	return err
}

// serveElements answers opElements. The edition must be the same before a write and after a read.
func (k *Keeper) serveElements(ctx context.Context, r *ring.Ring, from ring.NodeID, m *reader) (answer []byte, err error) {
	edition := m.Uint32()
	of, use, err := replica.ParseRequest(m.Rest())
	if err != nil {
		return nil, err
	}
	check := func() error {
		err := k.checkEdition(r.PartitionOf(of.Token), edition)
		if errors.Is(err, errDamaged) && use == replica.AsSource && len(k.o.Store.Lost(span{of.Token, of.Token + 1}.bounds())) == 0 {
			return nil // the damage is elsewhere
		}
		return err
	}
	if err := check(); err != nil {
		return nil, err
	}
	task := k.o.Pacer.Begin(ctx)
	if answer, err = k.o.Store.ServeElements(m.Rest(), replica.MergeRule{Whole: true}); err == nil {
		err = check()
	}
	task.Rest()
	if err == nil && use == replica.AsTarget && k.o.PassOn != nil {
		k.o.PassOn(ctx, from, m.Rest(), nil)
	}
	return answer, err
}
