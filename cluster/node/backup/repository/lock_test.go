package repository

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// sluggish is a store whose writes take a second, and take effect even if their caller has given up.
type sluggish struct{ *memory }

func (s sluggish) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	stored := make(chan error, 1)
	time.AfterFunc(time.Second, func() { stored <- s.memory.Put(ctx, name, content, size) })
	select {
	case err := <-stored:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestReleaseDuringARenewalLeavesNoLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := sluggish{newMemory()}
		l, err := New(store).Lock(t.Context(), "n1", "a backup")
		must(t, err)
		time.Sleep(renewEvery + time.Second/2)
		l.Release()
		if time.Sleep(2 * time.Second); len(store.names(locksFolder)) > 0 {
			t.Error("the lock has come back")
		}
	})
}
