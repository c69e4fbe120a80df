package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"
)

// A single node runs commands one by one while they need not wait, and shares a run among those behind a wait.
func TestSingleNodeFormsASeriesAfterAWait(t *testing.T) {
	inSeriesScene(t, func(c *Config) { c.Machines, c.Members = 1, 1 }, func(s manyKeys) {
		s.expect(times(400, 0, "set k# #"+strings.Repeat(".", 400)+" -> OK")...)
		s.runFor(time.Minute)
		c := &crowd{s: s.scene}
		before := c.transactions()
		if s.expect(times(8, 0, "append k1#0 x -> 404")...); c.transactions()-before != 1 {
			t.Errorf("%d transactions for cold keys, want one", c.transactions()-before)
		}
		if s.expect(times(8, 0, "append k1#0 x -> 405")...); c.transactions()-before != 1 {
			t.Error("keys in memory have taken a transaction")
		}
	})
}

// A reader of a key that is written all the time does not first try the ways that fail on it.
func TestReadersOfABusyKeyTakeOneRoundTrip(t *testing.T) {
	inSeriesScene(t, withRegisters, func(s manyKeys) {
		s.expect("set busy 1000000 -> OK", "set quiet x -> OK")
		s.runFor(time.Minute)
		isOver := false
		defer func() { isOver = true }()
		for i := range s.machines {
			writer := s.listen(i)
			var write func(redcon.RESP)
			write = func(redcon.RESP) {
				if !isOver {
					writer.waiting = append(writer.waiting, write)
					writer.later(func() { writer.socket.receive([]byte("incr busy\r\n")) })
				}
			}
			write(redcon.RESP{})
			s.runFor(manyKeysRoundTrip / 3)
		}
		const reads = 40
		for i := range s.machines {
			for _, rows := range [][]string{{"get busy -> 1", "get quiet -> x"}, {"mget quiet busy -> x 1"}} {
				trips := 0
				s.l = s.listen(i)
				for range reads {
					trips += s.expect(rows...)
				}
				s.atMost(rows[0], trips, reads*3/2)
			}
		}
	})
}

// A leader under load answers late. Reads that went to it as queries would add to that load.
func TestFollowerWaitsForALeaderThatIsOnlySlow(t *testing.T) {
	inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
		s.net.Steady(time.Millisecond)
		s.expect("set k v -> OK")
		s.runFor(time.Minute)
		list := s.preferenceList("k")
		s.l = s.listen(list[1])
		s.net.Pause(list[0])
		s.loop.after(90*time.Millisecond, func() { s.net.Resume(list[0]) })
		s.expect("get k -> v")
		for _, m := range s.machines {
			if n := m.up().Coordination.Metrics.StrictLeaderReads.Load(); n > 0 {
				t.Errorf("%s counts %d reads at the leader", m.name(), n)
			}
		}
	})
}
