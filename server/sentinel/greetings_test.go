package sentinel

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestManyNodesGreetFewAndStillAgree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes, seconds = 20, 10
		w := newWorldOf(t, nodes)
		first := w.after(t, probation+silence, -1, -1)
		w.greetings = 0
		w.after(t, seconds*time.Second, -1, -1)
		if each := w.greetings / nodes / seconds; each > 2*inTurn {
			t.Errorf("an idle node sends %d greetings a second", each)
		}
		second := w.after(t, 3*greetInterval, first, -1)
		if back := w.after(t, silence, -1, -1); second == first || len(w.servers[second].peers) != nodes-1 {
			t.Errorf("the master is %d, then %d and %d, and knows %d peers", first, second, back, len(w.servers[second].peers))
		}
	})
}

func TestNodesWithoutClientsGreetSeldom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, s := range w.servers {
			clear(s.conns)
		}
		first := w.after(t, probation+silence, -1, -1)
		w.greetings = 0
		w.after(t, 20*time.Second, -1, -1)
		if each := w.greetings / len(w.servers); each > 10 {
			t.Errorf("a node has sent %d greetings in 20 s", each)
		}
		if w.after(t, 3*greetInterval, first, -1) == first {
			t.Error("a master that is cut off keeps its name")
		}
	})
}
