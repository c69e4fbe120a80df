package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	calls "kvstore/cluster/rpc/call"
)

// KEYS reads many ranges in one round trip, and INFO counts all databases with one call to each node.
func TestCostsOfCommandsOnAllKeys(t *testing.T) {
	const machines, keys, roundTrip = 6, 300, 20 * time.Millisecond
	for _, earlier := range [][]int{nil, {0, 9}} {
		c := sceneConfig(1)
		c.Machines, c.Members, c.Partitions, c.Timeout, c.Mode = machines, machines, 256, 0, op.Sloppy
		c.Unrecorded, c.Period, c.Earlier = true, time.Hour, earlier
		inBubble(t, c, func(t *testing.T, c Config) {
			s := &scene{newWorld(c), t}
			defer s.close()
			if !s.awaitFormed() {
				t.Fatal("no cluster has formed")
			}
			l := s.listen(0)
			for i := range keys {
				l.send(fmt.Sprint("set k", i, " v"), nil)
			}
			l.do("select 15")
			l.do("set other v ex 1000")
			l.do("select 0")
			s.runFor(time.Second)
			s.sent()
			if info := l.do("info keyspace").String(); strings.Count(info, "db") != 2 || !strings.Contains(info, "db0:keys=300,expires=0") ||
				!strings.Contains(info, "db15:keys=1,expires=1") {
				t.Errorf("INFO: %q", info)
			}
			if made := s.sent().byClass[fmt.Sprintf("call %d.0", calls.Count)]; earlier == nil && made != machines-1 {
				t.Errorf("INFO has made %d calls", made)
			}
			for m := range machines {
				s.net.Slow(m, roundTrip/4)
			}
			began := time.Now()
			if found, trips := l.do("keys *").Count, time.Since(began)/roundTrip; found != keys || trips > 20 {
				t.Errorf("KEYS has found %d keys in %d round trips", found, trips)
			}
		})
	}
}
