package command

import (
	"context"
	"slices"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
)

// snapshot returns a snapshot for a read of a database, or nil if the database or the levels promise less.
func (e *Env) snapshot(ctx context.Context, db uint8, levels op.Levels) (*keyspace.Snapshot, error) {
	if !e.isStrict(db) {
		return nil, nil
	}
	if n, configured := e.Requests.Replication(); !levels.Or(configured).R.IsMajority(n) {
		return nil, nil
	}
	return e.Keys.Snapshot(ctx)
}

// listing is what a run knows of the keys that it lists.
type listing struct {
	paused  *keyspace.Snapshot // nil while other clients write
	counts  map[uint8]int64    // of the keys in paused, by database
	flushed []int              // the databases that a plain flush has emptied; negative for all
}

// beginListing comes before a command lists the keys of the selected database. It returns nil unless the command is part
// of a transaction that keeps all other writes waiting. writes says that the command needs that in any case.
func (c *Ctx) beginListing(writes bool) (*keyspace.Snapshot, error) {
	t := c.Tx
	if t == nil || !c.Env.isStrict(c.Session.DB) {
		return nil, nil
	}
	err := t.run.List(writes, func() (_ op.Pause, err error) {
		if t.listing.paused, err = c.Env.Keys.Pause(t.Context()); err != nil {
			return nil, err
		}
		return t.listing.paused, nil
	})
	return t.listing.paused, err
}

// isPausedAt reports whether a snapshot is the one for which the command's transaction keeps other writes waiting.
func (c *Ctx) isPausedAt(s *keyspace.Snapshot) bool {
	return s != nil && c.Tx != nil && s == c.Tx.listing.paused
}

// countPaused counts the stored keys of the selected database. Only a list is exact enough for a transaction that writes.
func (c *Ctx) countPaused(ctx context.Context) (n int64, err error) {
	l := &c.Tx.listing
	if n, isKnown := l.counts[c.Session.DB]; isKnown {
		return n, nil
	}
	for q := (keyspace.Query{DB: c.Session.DB, Count: keysPage, Slots: c.slots()}); ; {
		page, err := l.paused.Scan(ctx, q)
		if n += int64(len(page.Keys)); err == nil && n > op.MaxTxnKeys {
			err = op.ErrStrictTooLarge
		}
		if err != nil {
			return 0, err
		}
		if q.Cursor = page.Cursor; q.Cursor == 0 {
			break
		}
	}
	if l.counts == nil {
		l.counts = make(map[uint8]int64)
	}
	l.counts[c.Session.DB] = n
	return n, nil
}

// hasFlushed reports whether the command's transaction has emptied the selected database, and writes nothing else.
func (c *Ctx) hasFlushed() bool {
	isSelected := func(db int) bool { return db < 0 || db == int(c.Session.DB) }
	return c.Tx != nil && slices.ContainsFunc(c.Tx.listing.flushed, isSelected)
}

// eachPage calls fn with the pages of a query on the selected database, as the command's transaction sees it. from may
// be nil.
func (c *Ctx) eachPage(ctx context.Context, from *keyspace.Snapshot, q keyspace.Query, fn func(keys [][]byte) error) error {
	q.Count = keysPage
	for listed := 0; ; {
		page, err := c.scanAt(ctx, from, q)
		if listed += len(page.Keys); listed > op.MaxTxnKeys && c.isPausedAt(from) {
			return op.ErrStrictTooLarge
		}
		if err == nil {
			err = fn(page.Keys)
		}
		if q.Cursor = page.Cursor; err != nil || q.Cursor == 0 {
			return err
		}
	}
}
