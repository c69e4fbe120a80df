package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// Two of three replicas cannot reach each other. Clients of all nodes use the same strict keys, until one of the two
// dies as well.
func TestCutLinkEndsInOneLeader(t *testing.T) {
	need.Long(t)
	t.Run("redis", func(t *testing.T) { playCutLink(t, 90, func(c *Config) { c.Redis = true }) })
	t.Run("registers", func(t *testing.T) { playCutLink(t, 90, func(c *Config) { c.Registers = true }) })
}

// Logs beside sloppy keys have no elections, so the two keep deposing each other. Their clients are slower, and get no error.
func TestCutLinkFailsNoRequestOfMixedLogs(t *testing.T) {
	need.Long(t)
	playCutLink(t, 60, func(*Config) {})
}

// playCutLink expects some replies for each client, of 150 without any wait.
func playCutLink(t *testing.T, least int, configure func(*Config)) {
	const settles = 4 * time.Second
	runScene(t, func(c *Config) {
		configure(c)
		c.Machines, c.N, c.Earlier, c.Preferred = 3, 3, nil, nil
		c.Mode, c.Pipeliners, c.Loops, c.Unrecorded = op.Strict, 1, 2, true
	}, func(s *scene) {
		sent, answered, isJudged, ends := 0, 0, false, false
		var work func(l *listener)
		work = func(l *listener) {
			sent++
			command := []string{"incr n%d", "set lock%d mine nx", "get n%d", "mset n%d 0 other 0"}[sent%4]
			l.send(fmt.Sprintf(command, sent/4%12), func(r redcon.RESP) {
				if isJudged && r.Type == redcon.Error {
					t.Errorf("%s: %.60q", command, r.Raw)
				}
				if answered++; !ends && !t.Failed() {
					s.loop.after(20*time.Millisecond, func() { work(l) })
				}
			})
		}
		judge := func(clients int) {
			s.runFor(settles)
			isJudged, answered = true, 0
			s.runFor(3 * time.Second)
			if isJudged = false; answered < least*clients {
				t.Errorf("%d requests are answered", answered)
			}
		}
		s.runFor(time.Second)
		for m := range s.machines {
			work(s.listen(m))
		}
		s.net.Block(0, 1)
		s.net.Block(1, 0)
		judge(3)
		s.machines[0].kill()
		judge(2)
		ends = true
		s.runFor(time.Second)
	})
}

// While two leaders depose each other, every node reaches a majority. So a write without effect is not refused
// before its time is over, alone or in a batch.
func TestDeposedWriteWithoutEffectRunsAgain(t *testing.T) {
	need.Long(t)
	for _, locks := range []int{1, 60} {
		runScene(t, func(c *Config) {
			c.Machines, c.N, c.Earlier, c.Preferred = 3, 3, nil, nil
			c.Mode, c.Pipeliners, c.Loops, c.Unrecorded = op.Strict, 1, 2, true
		}, func(s *scene) {
			sent, ends := 0, false
			var ask func(l *listener)
			ask = func(l *listener) {
				began := time.Now()
				sent++
				l.send(fmt.Sprintf("set lock%d mine nx", sent%locks), func(r redcon.RESP) {
					if took := time.Since(began); strings.HasPrefix(r.String(), "NOQUORUM") && took < 500*time.Millisecond {
						t.Errorf("%d locks: %.8s after %v", locks, r.String(), took)
					}
					if !ends {
						s.loop.after(10*time.Millisecond, func() { ask(l) })
					}
				})
			}
			s.runFor(time.Second)
			for i := range 12 {
				ask(s.listen(i % 3))
			}
			s.runFor(time.Second)
			s.net.Block(0, 1)
			s.net.Block(1, 0)
			s.runFor(4 * time.Second)
			ends = true
			s.runFor(2 * time.Second)
		})
	}
}
