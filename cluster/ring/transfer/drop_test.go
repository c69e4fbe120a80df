package transfer

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestForeignDataGoesSoonAfterItsHints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 5)
		w.hinted.Store(true)
		w.mu.Lock()
		for _, n := range w.nodes {
			for p := range n.data {
				n.data[p][p], w.acked[p] = 1, 1
			}
		}
		w.mu.Unlock()
		time.Sleep(foreignInterval + 5*checkInterval)
		before := w.unfinished()
		w.hinted.Store(false)
		time.Sleep(10 * checkInterval)
		if after := w.unfinished(); before == "" || after != "" {
			t.Errorf("with hints %q is left, and without them %q", before, after)
		}
		for _, n := range w.nodes {
			n.crash()
		}
		w.wg.Wait()
	})
}
