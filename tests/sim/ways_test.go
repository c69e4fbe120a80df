package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/storage"
)

// These scenes take ways to run a command that random commands and faults do not reach.

// wayScene runs act on three machines in sloppy mode. change may adapt the configuration.
func wayScene(t *testing.T, change func(c *Config), act func(s *scene)) {
	c := sceneConfig(1)
	c.Machines, c.Members, c.Mode, c.Timeout, c.Earlier, c.Preferred = 3, 3, op.Sloppy, 0, nil, nil
	c.Unrecorded, c.Period, c.Storage = true, time.Hour, storage.Options{MemtableSize: 8 << 20, CacheSize: 8 << 20}
	if change != nil {
		change(&c)
	}
	inBubble(t, c, func(t *testing.T, c Config) {
		s := &scene{newWorld(c), t}
		defer s.close()
		if !s.awaitFormed() {
			t.Fatal("no cluster has formed")
		}
		s.awaitSettled()
		act(s)
	})
}

// Replicas compare only the beginning of a long string, which has its version. A replica that is behind must not
// answer with its own bytes.
func TestPartsOfALongString(t *testing.T) {
	wayScene(t, nil, func(s *scene) {
		order := s.preferenceList("k")
		writer, reader := s.listen(order[0]), s.listen(order[2])
		set := func(version int) {
			writer.call([]string{"set", "k", fmt.Sprint(strings.Repeat("x", 300_000), "v", version)})
		}
		set(0)
		reader.expectLast(0, "quorum set r all", "+OK")
		for i, c := range []struct{ read, want string }{
			{"getrange k -2 -1", "$2 v%d"},
			{"multi;getrange k -2 -1;strlen k;exec", "*2 $2 v%d :300002"},
		} {
			s.runFor(time.Second)
			reader.expectLast(0, c.read, fmt.Sprintf(c.want, i))
			s.net.SlowLink(order[0], order[2], 50*time.Millisecond)
			set(i + 1)
			reader.expectLast(0, c.read, fmt.Sprintf(c.want, i+1))
			s.net.SlowLink(order[0], order[2], 0)
		}
	})
}

// A SET at the level one reaches a replica after APPEND has read there, and before its effect arrives. APPEND then
// takes back its first run, and runs on the new value.
func TestWriteRunsAgainOnAValueThatItMissed(t *testing.T) {
	wayScene(t, nil, func(s *scene) {
		const oneWay = 10 * time.Millisecond
		order := s.preferenceList("k")
		primary, rival := s.listen(order[0]), s.listen(order[1])
		rival.expectLast(0, "quorum set w one", "+OK")
		s.separate(order[0], order[1])
		s.net.Steady(oneWay)
		s.runFor(10 * time.Second)
		secondRuns, ranAgain := &s.machines[order[0]].up().Coordination.Metrics.StaleWrites, false
		for lag := time.Duration(0); lag < 4*oneWay; lag += oneWay / 2 {
			primary.expectLast(0, "set k 5", "+OK")
			s.runFor(time.Second)
			before, length := secondRuns.Load(), int64(0)
			primary.send("append k 7", func(r redcon.RESP) { length = r.Int() })
			s.runFor(lag)
			rival.expectLast(0, "set k 100", "+OK")
			s.runFor(time.Second)
			value := primary.do("get k").String()
			if secondRuns.Load() == before {
				continue
			}
			if ranAgain = true; length != 4 || value != "1007" {
				t.Errorf("with the SET %v later, APPEND replies %d and leaves %q", lag, length, value)
			}
		}
		if !ranAgain {
			t.Error("no APPEND had a second run")
		}
	})
}

// A transaction reports a missing key once, although it may begin without claims and run again.
func TestTransactionsReportMissesOnce(t *testing.T) {
	wayScene(t, func(c *Config) { c.Events = "Em" }, func(s *scene) {
		var missed []string
		subscriber, l := s.listen(1), s.listen(0)
		subscriber.pushed = func(r redcon.RESP) { missed = append(missed, lastOf(r).String()) }
		subscriber.do("psubscribe __keyevent@0__:keymiss")
		l.expectLast(0, "multi;get a;get b;exec", "*2 $-1 $-1")
		l.expectLast(0, "multi;get c;incr d;exec", "*2 $-1 :1")
		s.runFor(time.Second)
		if slices.Sort(missed); !slices.Equal(missed, []string{"a", "b", "c"}) {
			t.Errorf("the misses are %q", missed)
		}
	})
}

// Commands that use no key run between the programs of an EXEC: on the event loop, or on a worker if they may wait.
func TestExecWithCommandsOfTheServer(t *testing.T) {
	wayScene(t, nil, func(s *scene) {
		l := s.listen(0)
		l.expectLast(0, "multi;incr a;client setname x;incr a;client getname;exec", "*4 :1 +OK :2 $1 x")
		l.expectLast(0, "multi;incr b;keys b;incr b;exec", "*3 :1 *1 $1 b :2")
	})
}
