package work

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitRunningEndsWithThePauseOrTheGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, began := NewGroup(nil), time.Now()
		if !g.AwaitRunning(nil) || time.Since(began) != 0 {
			t.Error("a real process has waited")
		}
		const pause = 87 * time.Millisecond
		var stopped atomic.Bool
		stopped.Store(true)
		time.AfterFunc(pause, func() { stopped.Store(false) })
		runs := g.AwaitRunning(stopped.Load)
		if took := time.Since(began); !runs || took < pause || took > pause+resumeEvery {
			t.Errorf("got %v after %v, in a pause of %v", runs, took, pause)
		}
		stopped.Store(true)
		time.AfterFunc(pause, g.Cancel)
		if g.AwaitRunning(stopped.Load) {
			t.Error("a stopped process runs after its end")
		}
	})
}
