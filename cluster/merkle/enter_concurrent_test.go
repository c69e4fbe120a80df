package merkle

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

// A node that enters may begin a fill of the same partition, because it hears of a collected horizon.
func TestConcurrentCopiesTakeRecordsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, out := outsider(t)
		names := w.names(p, 200)
		for _, name := range names {
			w.set(name, strings.Repeat("v", 4000), a, b)
		}
		var copies sync.WaitGroup
		var copied atomic.Int64
		for range 2 {
			copies.Go(func() {
				slowly := func(keys int, _ int64) {
					copied.Add(int64(keys))
					time.Sleep(time.Millisecond)
				}
				if err := w.nodes[out].keeper.Enter(t.Context(), p, []ring.NodeID{w.nodes[a].id}, 1, slowly); err != nil {
					t.Error(err)
				}
			})
		}
		if copies.Wait(); copied.Load() != int64(len(names)) {
			t.Errorf("%d records were copied, want %d", copied.Load(), len(names))
		}
	})
}
