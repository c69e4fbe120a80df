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

// Each of these seeds finds the fault that its profile was made for.
func TestScenarios(t *testing.T) {
	need.Release(t)
	limitGC(t)
	for name, seeds := range map[string][]uint64{
		"last replicas":      {1000033, 1000070},
		"pauses and repeats": {1000071, 1000145},
		"planned operations": {1000007, 1000045, 1000425},
		"keyspace events":    {1000035, 1000109, 9000222},
	} {
		for _, seed := range seeds {
			t.Run(fmt.Sprint(seed, " ", name), func(t *testing.T) { report(t, simulate(t, profileConfig(t, name, seed))) })
		}
	}
}

// The last replica of a key loses its connection while it is asked. The answers of fallbacks are no result.
func TestFallbacksDoNotAnswerForALostConnection(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) { c.Machines, c.Pipeliners, c.Loops, c.Mode = 5, 1, 1, op.Sloppy }, func(s *scene) {
		const key = "k4706" // is in the first partition, where KEYS begins
		order := s.preferenceList(key)
		outside := slices.IndexFunc(s.machines, func(m *machine) bool { return !slices.Contains(order[:3], m.index) })
		l := s.listen(outside)
		l.do("quorum call all all set " + key + " v")
		s.machines[order[0]].kill()
		s.machines[order[1]].kill()
		s.runFor(time.Second)
		s.net.Pause(order[2])
		l.send("keys *", func(r redcon.RESP) {
			if r.Type != redcon.Error && r.Count != 1 {
				t.Errorf("KEYS: %q", r.Raw)
			}
		})
		s.runFor(50 * time.Millisecond)
		s.net.Cut(outside, order[2])
		l.do("ping")
	})
}

// A client's write waits at a paused node. After TIMEOUT the client deletes the keys, which must stay
// deleted. Its clock is ahead, so the request looks new to the node that wakes.
func TestPausedNodeRunsNothingThatWasGivenUp(t *testing.T) {
	need.Release(t)
	writes := []string{"set K old", "hset K f old", "rpush K old", "multi;set K old;exec", "multi;set other old;set K old;exec"}
	for _, timeout := range []time.Duration{100 * time.Millisecond, time.Second, 5 * time.Second} {
		t.Run(timeout.String(), func(t *testing.T) {
			runScene(t, func(c *Config) { c.Pipeliners, c.Loops, c.Mode, c.Timeout = 1, 1, op.Sloppy, timeout }, func(s *scene) {
				order := s.preferenceList("k")
				s.machines[order[1]].setClock(300 * time.Millisecond)
				for pause := 100 * time.Millisecond; pause <= 3*time.Second; pause += 100 * time.Millisecond {
					s.awaitSettled()
					s.runFor(time.Second)
					s.net.Pause(order[0])
					var deleted []string
					for i := range 2 * len(writes) { // the later half is sent to a node that has long been silent
						key, l := fmt.Sprintf("{k}%v.%d", pause, i), s.listen(order[1])
						s.loop.after(time.Duration(i/len(writes))*pause/2, func() {
							l.writeThenDelete(strings.ReplaceAll(writes[i%len(writes)], "K", key), key, func() { deleted = append(deleted, key) })
						})
					}
					s.runFor(pause)
					s.net.Resume(order[0])
					s.awaitWhole("to be whole again")
					for _, key := range deleted {
						if s.listen(order[2]).do("quorum call all - exists "+key).Int() != 0 {
							t.Errorf("a pause of %v has brought %s back", pause, key)
						}
					}
				}
				counts := &s.machines[order[1]].up().Coordination.Metrics
				if givenUp := counts.Timeouts.Load() + counts.RetriesRun.Load(); givenUp < 50 {
					t.Errorf("only %d writes were given up", givenUp)
				}
			})
		})
	}
}

// writeThenDelete sends commands. After the last reply, which may be that of a retry or TIMEOUT, it deletes
// a key until that is acknowledged.
func (l *listener) writeThenDelete(commands, key string, deleted func()) {
	var remove func()
	remove = func() {
		l.send("del "+key, func(r redcon.RESP) {
			if r.Type == redcon.Error {
				l.s.loop.after(10*time.Millisecond, remove)
			} else {
				deleted()
			}
		})
	}
	all := strings.Split(commands, ";")
	for _, command := range all[:len(all)-1] {
		l.send(command, nil)
	}
	l.send(all[len(all)-1], func(redcon.RESP) { remove() })
}
