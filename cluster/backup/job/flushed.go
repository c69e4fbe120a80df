package job

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"kvstore/cluster/backup"
	"kvstore/cluster/backup/flushed"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// cut implements flushed.Options.Cut.
func (b *Runner) cut() (write func(dir string) (*backup.Manifest, error), err error) {
	r := b.o.Ring()
	if err := b.checkNode(); err != nil {
		return nil, err
	}
	cut, err := b.o.DB.Cut()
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

// Flushed returns the keeper of this node's checkpoints from before flushes.
func (b *Runner) Flushed() *flushed.Keeper { return b.flushed }

// DropFlushed removes those checkpoints at all members, and returns their number. The error names the members
// that may still have some.
func (b *Runner) DropFlushed(ctx context.Context) (dropped int, err error) {
	body, _ := json.Marshal(backupsRequest{Step: "drop"}) // cannot fail for this type
	r := b.o.Ring()
	if r == nil {
		return b.flushed.Drop()
	}
	answers, errs := make([][]byte, len(r.Members)), make([]error, len(r.Members))
	var asking sync.WaitGroup
	for i, m := range r.Members {
		if m.State != ring.Removed {
			asking.Go(func() { answers[i], errs[i] = b.o.Calls.Ask(ctx, m.ID, call.Backups, body) })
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
