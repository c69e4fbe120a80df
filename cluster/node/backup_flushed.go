package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"kvstore/cluster/node/backup"
	"kvstore/cluster/node/flushed"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/storage"
)

// openFlushed connects package flushed to the node.
func (n *Node) openFlushed() (err error) {
	n.backups.flushed, err = flushed.Open(flushed.Options{
		FS: n.dir.FS, Dir: n.dir.Path, For: n.o.KeepFlushed, Cut: n.backups.cut, IsShort: n.needsSpace, Now: n.o.Now, Go: n.work.TryGo, Logger: n.log,
	})
	return err
}

// beforeFlush keeps the data that a flush is about to delete. A cache can lose keys at any time, and its disk is
// sized for its limit alone.
func (n *Node) beforeFlush(at time.Time, keys func() int64) {
	if n.replica.HoldsData() && n.evictor.Stats().Limit == 0 {
		n.backups.flushed.Before(at, keys)
	}
}

// needsSpace reports whether the disk is so full that the node would give data away, or the engine would soon
// put off merges.
func (n *Node) needsSpace() bool {
	const memtables = 8
	room := n.load.Room()
	return room.Part() < roomLow || room.Free < memtables*n.o.Storage.MemtableSize || errors.Is(n.db.WriteError(), storage.ErrFull)
}

// cut implements flushed.Options.Cut.
func (b *backups) cut() (write func(dir string) (*backup.Manifest, error), err error) {
	r := b.ring.Load()
	if err := b.checkNode(); err != nil {
		return nil, err
	}
	cut, err := b.db.Cut()
	if err != nil {
		return nil, err
	}
	return func(dir string) (*backup.Manifest, error) {
		err := cut.Checkpoint(dir)
		if cut.Close(); err != nil {
			return nil, err
		}
		m := new(backup.Manifest)
		return m, b.describe(dir, m, r)
	}, nil
}

// undoFlush is Restore for a checkpoint within o.Dir.
func undoFlush(ctx context.Context, o RestoreOptions) (out *Restored, err error) {
	replaced, err := flushed.Undo(o.FS, o.Dir, o.Now(), func(to string) (err error) {
		o.Dir = to
		out, err = Restore(ctx, o)
		return err
	})
	if err != nil {
		return nil, err
	}
	out.Replaced = replaced
	return out, nil
}

// Flushed returns the checkpoints that this node keeps of the data before flushes.
func (n *Node) Flushed() []flushed.Checkpoint { return n.backups.flushed.List() }

// SetKeepFlushed changes Options.KeepFlushed.
func (n *Node) SetKeepFlushed(d time.Duration) { n.backups.flushed.SetTime(d) }

// DropFlushed removes those checkpoints at all members, and returns their number. The error names the members
// that may still have some.
func (n *Node) DropFlushed(ctx context.Context) (dropped int, err error) {
	body, _ := json.Marshal(backupsRequest{Step: "drop"}) // cannot fail for this type
	r := n.ring.Load()
	if r == nil {
		return n.backups.flushed.Drop()
	}
	answers, errs := make([][]byte, len(r.Members)), make([]error, len(r.Members))
	var asking sync.WaitGroup
	for i, m := range r.Members {
		if m.State != ring.Removed {
			asking.Go(func() { answers[i], errs[i] = n.calls.Ask(ctx, m.ID, call.Backups, body) })
		}
	}
	asking.Wait()
	for i, failure := range errs {
		count, _ := strconv.Atoi(string(answers[i])) // 0 without an answer
		if dropped += count; failure != nil {
			err = errors.Join(err, fmt.Errorf("%s may still have flushed data: %w", r.Members[i].Name, failure))
		}
	}
	return dropped, err
}
