package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// Each K is another key. The medians are those of a client of one machine, whose keys have their leaders.
// TestCosts has the writes.
func TestRoundTripsOnSeveralKeys(t *testing.T) {
	need.Long(t)
	const keys, turns = 90, 9
	inCrowdScene(t, "one client", func(t *testing.T, c *crowd) {
		l, used := c.s.listen(0), 0
		for i := range keys {
			l.send(fmt.Sprintf("mset k%d 1 k%d 1", i, (i+1)%keys), nil)
			l.do(fmt.Sprintf("rpush list%d x x", i%turns))
		}
		c.s.runFor(time.Minute)
		for _, row := range []struct {
			line           string
			sloppy, strict int
		}{
			{"mget" + strings.Repeat(" K", 10), 1, 2},
			{"exists K K absentTURN", 1, 2},
			{"blpop firstTURN secondTURN listTURN 5", 4, 4},
		} {
			var trips []int
			for turn := range turns {
				line := strings.ReplaceAll(row.line, "TURN", fmt.Sprint(turn))
				for ; strings.Contains(line, "K"); used++ {
					line = strings.Replace(line, "K", fmt.Sprint("k", used%keys), 1)
				}
				began := time.Now()
				c.send(l, line, func(redcon.RESP) { trips = append(trips, int(time.Since(began).Round(crowdRoundTrip)/crowdRoundTrip)) })
				c.s.runFor(time.Second)
			}
			slices.Sort(trips)
			most := map[op.Mode]int{op.Sloppy: row.sloppy, op.Strict: row.strict}[c.s.c.Mode]
			if t.Logf("%.12q: %d", row.line, trips); trips[turns/2] > most {
				t.Errorf("want a median of at most %d", most)
			}
		}
	})
}

// A blocked client trusts the local copy that has woken it. A look at a quorum would take one more round trip.
func TestBlockedClientNeedsNoLookAfterAPush(t *testing.T) {
	need.Long(t)
	inCrowdScene(t, "one push", func(t *testing.T, c *crowd) {
		list := c.s.preferenceList("q")
		pusher, popper := c.s.listen(list[0]), c.s.listen(list[1])
		var pushed time.Time
		var took time.Duration
		for range 2 { // the first push gets the lead
			c.send(popper, "blpop q 0", func(redcon.RESP) { took = time.Since(pushed) })
			c.s.runFor(time.Minute + time.Second/2)
			pushed = time.Now()
			pusher.do("rpush q x")
			c.s.runFor(time.Second)
		}
		if t.Log(took); took > 5*crowdRoundTrip {
			t.Errorf("the item has taken %v", took)
		}
	})
}

// A strict MGET reads its keys one by one, and takes them only if it meets a write.
func TestStrictMGetSeesOneMoment(t *testing.T) {
	need.Long(t)
	inCrowdScene(t, "readers", func(t *testing.T, c *crowd) {
		c.s.listen(0).do(fmt.Sprintf("quorum strict mset q first %s first", c.other))
		reads, ends := 0, false
		var read func(*listener)
		read = func(l *listener) {
			c.send(l, "quorum strict mget OTHER q", func(r redcon.RESP) {
				if both := joined(r); both[:len(both)/2] != both[len(both)/2:] {
					t.Errorf("%q", r.Raw)
				}
				if reads++; !ends {
					read(l)
				}
			})
		}
		c.s.runFor(time.Second)
		before := c.transactions()
		for i := range 9 {
			read(c.s.listen(i % len(c.s.machines)))
			c.s.runFor(crowdRoundTrip / 9)
		}
		if c.s.runFor(10 * crowdRoundTrip); reads < 30 || c.transactions() != before {
			t.Errorf("%d reads have needed %d transactions", reads, c.transactions()-before)
		}
		for i := range 30 {
			c.s.listen(i % len(c.s.machines)).do(fmt.Sprintf("quorum strict mset q %d %s %[1]d", i, c.other))
			c.s.runFor(time.Duration(i) * crowdRoundTrip / 4)
		}
		ends = true
		c.s.runFor(time.Second)
	})
}

func (c *crowd) transactions() (n uint64) {
	for _, m := range c.s.machines {
		n += m.up().Coordination.Metrics.Transactions.Load()
	}
	return n
}
