package sim

import (
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
)

// A comparison of the replicas finds the record that the log has refused.
func TestComparisonFetchesNoFailedWrite(t *testing.T) {
	runScene(t, func(c *Config) { flushEverySecond(c); c.Keys[0].Check, c.Period = Kept, 5*time.Second }, func(s *scene) {
		order := s.preferenceList("k")
		first := s.set(order[0], ones, Acknowledged)
		s.runFor(time.Second)
		full := s.machines[order[1]]
		s.isolate(full.index)
		full.disk.SetCapacity(full.disk.Used())
		s.set(full.index, ones, Unknown)
		s.heal()
		s.runFor(20 * time.Second)
		full.kill()
		full.disk.SetCapacity(-1)
		s.get(order[2], quorums, first)
	})
}

// An event loop stands still between a write and the end of its turn. Meanwhile another turn meets the full disk.
func TestStalledTurnAcknowledgesNoFailedWrite(t *testing.T) {
	runScene(t, func(c *Config) {
		c.Machines, c.Members, c.N, c.Earlier, c.Preferred = 1, 1, 1, nil, nil
		c.Mode, c.Pipeliners, c.Loops, c.Unrecorded = op.Sloppy, 1, 2, true
		flushEverySecond(c)
	}, func(s *scene) {
		m, writer, reader, isClosed := s.machines[0], s.listen(0), s.listen(0), false
		reader.do("set logged 1")
		subscriber, isHeard := s.listen(0), false
		subscriber.pushed = func(redcon.RESP) { isHeard = true }
		subscriber.do("psubscribe news")
		s.runFor(time.Second)
		m.disk.SetCapacity(m.disk.Used())
		writer.closed = func() { isClosed = true }
		writer.waiting = append(writer.waiting, func(r redcon.RESP) { t.Errorf("the refused write gets %q", r.Raw) })
		writer.socket.loop.post(func() {
			writer.socket.receive([]byte("set refused 1\r\n"))
			writer.socket.loop.post(func() { time.Sleep(3 * time.Second) })
		})
		s.runFor(100 * time.Millisecond)
		m.up().Requests.EndTurn()
		if s.runFor(4 * time.Second); !isClosed {
			t.Error("the writer's connection stays open")
		}
		if r := reader.do("get logged"); r.String() != "1" {
			t.Errorf("a later read gets %q", r.Raw)
		}
		reader.do("publish news 1")
		if s.runFor(time.Second); !isHeard {
			t.Error("an idle subscriber misses a later message")
		}
		m.disk.SetCapacity(-1)
	})
}
