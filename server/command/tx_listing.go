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
	at      *keyspace.Snapshot // nil while it lists the present
	counts  map[uint8]int64    // of the keys that countListed has found, by database
	flushed []int              // the databases that a plain flush has emptied; negative for all
	// hasTracked says that the client now waits for the changes of a key. It would miss one since an earlier moment.
	hasTracked bool
}

// beginListing comes before a command lists the keys of the selected database. It returns nil unless the command is part
// of a transaction that sees one moment. writes says that the command needs all other writes to wait.
func (c *Ctx) beginListing(writes bool) (*keyspace.Snapshot, error) {
	t := c.Tx
	if t == nil || !c.Env.isStrict(c.Session.DB) {
		return nil, nil
	}
	err := t.list(writes || t.listing.hasTracked && c.Env.Keys.HasOneLog(c.Session.DB))
	return t.listing.at, err
}

func (t *Tx) list(writes bool) error {
	at, err := t.run.List(writes, t.env.takeSnapshot)
	t.listing.at, _ = at.(*keyspace.Snapshot)
	return err
}

// takeSnapshot is an op.TakeSnapshot.
func (e *Env) takeSnapshot(ctx context.Context, pauses bool) (op.Snapshot, error) {
	take := e.Keys.Moment
	if pauses {
		take = e.Keys.Pause
	}
	s, err := take(ctx)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// track has the client told of the next change of each key that a command reads.
func (t *Tx) track(cmd *Command, args [][]byte) error {
	cmd.EachCachedKey(args, func(key []byte) {
		t.env.Broker.Hub.Read(t.trackedAt, t.session.ID, key)
		t.listing.hasTracked = true
	})
	if t.listing.hasTracked && t.listing.at != nil {
		return t.list(true)
	}
	return nil
}

// isPausedAt reports whether a snapshot is the one for which the command's transaction keeps other writes waiting.
func (c *Ctx) isPausedAt(s *keyspace.Snapshot) bool {
	return s != nil && c.Tx != nil && s == c.Tx.listing.at && s.Pauses()
}

// countAt counts the keys of the selected database at the snapshot of the command's transaction, with its writes.
func (c *Ctx) countAt(ctx context.Context, at *keyspace.Snapshot) (int64, error) {
	n, isCounted := at.Count(keyspace.Query{DB: c.Session.DB, Slots: c.slots()})
	if !isCounted {
		n, err := c.countListed(ctx)
		if err != nil {
			return 0, err
		}
		return c.correctCount(n)
	}
	written, err := c.Tx.written()
	for key, w := range written {
		if key.db != c.Session.DB {
			continue
		}
		wasCounted, err := at.IsCounted(key.db, key.name) // a key counts for a while after its deadline
		switch is := w.is(op.None); {
		case err != nil:
			return 0, err
		case is && !wasCounted:
			n++
		case wasCounted && !is:
			n--
		}
	}
	return max(n, 0), err
}

// countListed counts the stored keys of the selected database at a snapshot that has no counts.
func (c *Ctx) countListed(ctx context.Context) (n int64, err error) {
	l := &c.Tx.listing
	if n, isKnown := l.counts[c.Session.DB]; isKnown {
		return n, nil
	}
	for q := (keyspace.Query{DB: c.Session.DB, Count: keysPage, Slots: c.slots()}); ; {
		page, err := l.at.Scan(ctx, q)
		if n += int64(len(page.Keys)); err == nil && n > op.MaxTxnKeys && l.at.Pauses() {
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
