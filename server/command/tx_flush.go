package command

import (
	"context"
	"errors"
	"maps"
	"slices"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/storage/key"
)

// A flush is a time that all nodes store, so it cannot commit together with other writes. A strict transaction that has
// any deletes the keys by name instead.

var errFlushCrossesLine = errors.New("FLUSHALL would delete the sloppy keys of database 252, which a strict transaction cannot do " +
	"beside other writes; nothing was written")

// flushInTx empties a database within the command's transaction, or all if db is negative.
func (c *Ctx) flushInTx(ctx context.Context, db int) error {
	t := c.Tx
	if t.script.stopped != "" {
		return t.script.stopped
	}
	if t.refusal != nil {
		return t.refusal
	}
	if !c.Env.isStrict(c.Session.DB) {
		return t.flushAtOnce(ctx, db)
	}
	if t.writesOnce() {
		if t.mayReadAnyKey() && c.Env.Keys.HasOneLog(c.Session.DB) { // no later run could repeat the flush behind a gate
			if _, err := c.beginListing(true); err != nil {
				return err
			}
		}
		t.listing.flushed = append(t.listing.flushed, db)
		return t.flushAtOnce(ctx, db)
	}
	if err := c.checkFlushByName(ctx, db); err != nil {
		t.refuse(err)
		return err
	}
	return c.flushByName(ctx, db)
}

// writesOnce reports whether at most one command of the transaction can write.
func (t *Tx) writesOnce() bool {
	writers := 0
	for list := t.commands; len(list) > 0; {
		_, args := list.take(nil)
		cmd := t.env.Table.resolveSent(args)
		if cmd == nil {
			continue
		}
		isWritingScript := cmd.RunsScript() && cmd.Flags&ReadOnly == 0
		if cmd.Writes() || isWritingScript {
			writers++
		}
	}
	return writers <= 1
}

// mayReadAnyKey reports whether a command of the transaction lists keys, or runs a script.
func (t *Tx) mayReadAnyKey() bool {
	for list := t.commands; len(list) > 0; {
		_, args := list.take(nil)
		if cmd := t.env.Table.resolveSent(args); cmd != nil && !cmd.Has(Flushes) && (cmd.OpenKeys || cmd.Wait != nil && !cmd.UsesKeys()) {
			return true
		}
	}
	return false
}

// flushAtOnce flushes before the run commits.
func (t *Tx) flushAtOnce(ctx context.Context, db int) error {
	flushed := func(key storedKey) bool { return db < 0 || int(key.db) == db }
	maps.DeleteFunc(t.own.keys, func(key storedKey, _ ownWrite) bool { return flushed(key) })
	t.own.changed = slices.DeleteFunc(t.own.changed, flushed)
	return t.run.Flush(db, len(t.counted) == 0, func() error { return t.env.Keys.Flush(ctx, db) })
}

// checkFlushByName refuses what it can before other clients wait.
func (c *Ctx) checkFlushByName(ctx context.Context, db int) error {
	counts, err := c.Env.Keys.CountAll(ctx, keyspace.Query{Slots: ring.AllSlots(), Levels: c.levels()})
	keys := int64(0)
	for each, count := range counts {
		switch {
		case db >= 0 && each != db:
		case each == key.Sloppy && count.Living > 0:
			return errFlushCrossesLine
		default:
			keys += count.Living
		}
	}
	if keys > op.MaxTxnKeys {
		return op.ErrStrictTooLarge
	}
	return err
}

// flushByName deletes the keys as steps of the run.
func (c *Ctx) flushByName(ctx context.Context, db int) error {
	paused, err := c.beginListing(true)
	if err != nil {
		return err
	}
	dbs := []uint8{uint8(db)}
	if db < 0 {
		if dbs, err = paused.Databases(ctx); err != nil {
			return err
		}
		for written := range c.Tx.own.keys {
			dbs = append(dbs, written.db)
		}
		slices.Sort(dbs)
		dbs = slices.Compact(dbs)
	}
	for _, db := range dbs {
		names, err := namesIn(c, db)
		if err != nil {
			return err
		}
		steps, args := make([]op.Step, len(names)), [][]byte{[]byte(opFlushKey.Name)}
		for i, name := range names {
			steps[i] = op.Step{Op: opFlushKey, DB: db, Key: []byte(name), Args: args}
		}
		if err := c.Tx.do(steps); err != nil {
			return err
		}
	}
	return nil
}
