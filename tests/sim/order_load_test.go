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

// Once its reads have met writes twice, a connection goes straight to the leader for a while.
func TestReadersOfABusyKeyGoToTheLeader(t *testing.T) {
	inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
		s.expect("set busy 0 -> OK", "set quiet x -> OK")
		s.runFor(time.Minute)
		c := &crowd{s: s.scene}
		reads := func(n int) int {
			before := c.transactions()
			for range n {
				s.expect("strlen busy -> 1", "get quiet -> x")
			}
			return int(c.transactions() - before)
		}
		for range 40 { // the node learns when to hedge
			s.runFor(time.Second)
			reads(1)
		}
		writer := s.listen(0)
		s.l = s.listen(0)
		for _, want := range []int{1, 4} {
			writer.waiting = append(writer.waiting, func(redcon.RESP) {})
			writer.later(func() { writer.socket.receive([]byte("incr busy\r\n")) })
			if s.runFor(manyKeysRoundTrip / 4); reads(want) != want {
				t.Errorf("want %d transactions", want)
			}
		}
		if n := reads(4); n != 0 {
			t.Errorf("%d transactions without a write", n)
		}
	})
}
