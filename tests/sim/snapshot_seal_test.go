package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

// The node of SWAPDB stalls at each step in turn, for longer than the lease of its pause. Meanwhile a client creates keys, and
// then reads others. If those are not swapped yet, the new keys are older than the swap, and have to move too.
func TestStalledSwapMissesNoKey(t *testing.T) {
	need.Long(t)
	const keys, stall = 6, 900 * time.Millisecond
	inElectorates(t, func(e *electorate, leader *machine) {
		e.net.Steady(oneWay)
		stalled := e.preferenceList("a")[1]
		for at := time.Duration(0); at < 30*oneWay && !e.t.Failed(); at += 2 * oneWay {
			l, reply := e.listen(leader.index), ""
			l.do("flushall")
			for i := range keys {
				l.do(fmt.Sprint("set old", i, " 1"))
			}
			e.listen(stalled).send("swapdb 0 1", func(r redcon.RESP) { reply = r.String() })
			e.runFor(at)
			e.stall(stalled, stall)
			precedesSwap, answered := make([]bool, keys), 0
			for i := range keys {
				c := e.listen(leader.index)
				c.send(fmt.Sprint("set new", i, " 1"), func(set redcon.RESP) {
					c.send(fmt.Sprint("get old", (i+1)%keys), func(get redcon.RESP) {
						precedesSwap[i] = set.String() == "OK" && get.String() == "1"
						answered++
					})
				})
			}
			e.await(time.Minute, "the replies", func() bool { return reply != "" && answered == keys })
			e.runFor(3 * time.Second)
			isSwapped := l.do("exists old0").Int() == 0
			if !isSwapped || reply != "OK" {
				e.t.Errorf("after a stall at %v, SWAPDB replies %q; it has swapped: %v", at, reply, isSwapped)
			}
			for i, precedes := range precedesSwap {
				if precedes && l.do(fmt.Sprint("exists new", i)).Int() == 1 {
					e.t.Errorf("after a stall at %v, the swap has missed the key new%d", at, i)
				}
			}
		}
	})
}
