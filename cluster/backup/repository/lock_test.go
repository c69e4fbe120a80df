package repository

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// sluggish is a store whose next write takes long, and takes effect even if its caller has given up.
type sluggish struct {
	*memory
	delay atomic.Int64
}

func (s *sluggish) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	stored := make(chan error, 1)
	time.AfterFunc(time.Duration(s.delay.Swap(0)), func() { stored <- s.memory.Put(context.WithoutCancel(ctx), name, content, size) })
	select {
	case err := <-stored:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestReleaseDuringARenewalLeavesNoLock(t *testing.T) {
	for name, c := range map[string]struct{ write, release time.Duration }{ // from the begin of the renewal
		"a quick write":           {time.Second, time.Second / 2},
		"a slow write":            {20 * time.Second, time.Second},
		"a write beyond a tenure": {holdFor - 2*time.Second, holdFor - 3*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := &sluggish{memory: newMemory()}
				l, err := New(store).Lock(t.Context(), "n1", "a backup")
				must(t, err)
				store.delay.Store(int64(c.write))
				time.Sleep(renewEvery + c.release)
				l.Release()
				if time.Sleep(c.write); len(store.names(locksFolder)) > 0 {
					t.Error("the lock has come back")
				}
			})
		})
	}
}
