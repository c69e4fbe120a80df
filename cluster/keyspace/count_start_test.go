package keyspace

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// unsteadyStore is empty, and fails some scans first.
type unsteadyStore struct {
	replica.Store
	failures atomic.Int64
}

func (s *unsteadyStore) Scan(_, _ []byte, _ func(key, value []byte) bool) error {
	if s.failures.Add(-1) >= 0 {
		return syscall.EIO
	}
	return nil
}

func TestCountGoesOnAfterFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := new(unsteadyStore)
		store.failures.Store(3)
		r, group := replica.New(store, replica.Options{}), work.NewGroup(func() {})
		defer func() { group.Cancel(); group.Wait(); r.Close() }()
		k := &Keyspace{o: Options{Replica: r, Work: group}, counting: make(chan struct{}, 1)}
		k.countAgain()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := r.Count(ctx, 0, 0, ring.Slots-1); err != nil || store.failures.Load() >= 0 {
			t.Errorf("the count gives %v, with %d failures left", err, store.failures.Load())
		}
	})
}
