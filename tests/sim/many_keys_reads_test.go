package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/server/command"
)

// inFarKeysScene runs a test on five machines. far are some keys of which the first machine has no copy.
func inFarKeysScene(t *testing.T, events string, act func(s manyKeys, far []string)) {
	inSeriesScene(t, func(c *Config) { onMachines(5)(c); c.Events, c.Storage.MemtableSize = events, 16<<20 }, func(s manyKeys) {
		s.net.Steady(time.Millisecond)
		far := slices.DeleteFunc(times(60, 0, "key#"), func(key string) bool { return !slices.Contains(s.nonReplicas(key), 0) })
		act(s, far[:8])
	})
}

// countRuns counts the runs of programs at all machines from now on. A second run would be one on a goroutine.
func (s manyKeys) countRuns() *atomic.Int64 {
	runs := new(atomic.Int64)
	for _, m := range s.machines {
		m.up().Requests.SetPrograms(countedPrograms{&command.Programs{Env: m.process.frontend.env}, runs})
	}
	return runs
}

func TestReadsOfFarKeysRunOnce(t *testing.T) {
	inFarKeysScene(t, "", func(s manyKeys, far []string) {
		s.l.do("mset " + far[0] + " a " + far[2] + " c")
		s.runFor(time.Second)
		keys, runs := strings.Join(far[:3], " "), s.countRuns()
		for _, row := range []string{"mget " + keys + " -> a nil c", "exists " + keys + " -> 2"} {
			runs.Store(0)
			if s.expect(row); runs.Load() != 1 {
				t.Errorf("%s: %d runs", row, runs.Load())
			}
		}
	})
}

func TestLongValuesOfFarKeysAreReadOnce(t *testing.T) {
	inFarKeysScene(t, "", func(s manyKeys, far []string) {
		const size = 3 * op.Large / 4 // all together are too long for an event loop
		for _, key := range far {
			s.l.do(fmt.Sprint("setrange ", key, " ", size, " ", key))
		}
		s.runFor(time.Second)
		runs, rest := s.countRuns(), far
		s.l.do("mget " + strings.Join(far, " ")).ForEach(func(value redcon.RESP) bool {
			if value.String() != strings.Repeat("\x00", size)+rest[0] {
				t.Errorf("%s has another value, of %d bytes", rest[0], len(value.Data))
			}
			rest = rest[1:]
			return true
		})
		if len(rest) > 0 || runs.Load() != 1 {
			t.Errorf("%d runs, and no values of %q", runs.Load(), rest)
		}
	})
}

func TestReadOfFarKeysIsTrackedAndReportsMissesOnce(t *testing.T) {
	inFarKeysScene(t, "Em", func(s manyKeys, far []string) {
		var missed, invalidated []string
		subscriber, writer := s.listen(1), s.listen(2)
		subscriber.pushed = func(r redcon.RESP) { missed = append(missed, lastOf(r).String()) }
		s.l.pushed = func(keys redcon.RESP) { invalidated = append(invalidated, lastOf(keys).String()) }
		subscriber.do("psubscribe __keyevent@0__:keymiss")
		writer.do("mset " + far[0] + " a " + far[1] + " b")
		s.l.do("hello 3")
		s.l.do("client tracking on")
		s.runFor(time.Second)
		s.expect("mget " + far[0] + " " + far[1] + " -> a b")
		s.expect("mget " + far[1] + " " + far[2] + " -> b nil")
		writer.do("set " + far[0] + " new")
		s.runFor(time.Second)
		if !slices.Equal(missed, far[2:3]) || !slices.Equal(invalidated, far[:1]) {
			t.Errorf("of %q, %q were missed and %q invalidated", far[:3], missed, invalidated)
		}
	})
}
