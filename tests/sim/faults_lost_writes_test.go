package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/node/status"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// lossScene has three machines that keep no hints, and a key that the checks of histories leave alone.
func lossScene(t *testing.T, act func(s *scene, order []int)) {
	runScene(t, func(c *Config) { flushEverySecond(c); c.HintBytes, c.Keys[0].Check = 1, Kept }, func(s *scene) { act(s, s.preferenceList("{k}")) })
}

// leaveOneCopy runs write while the machine missed is stopped. The machine lost then loses that write by a fault.
// Both stay down.
func (s *scene) leaveOneCopy(missed, lost int, fault func(*machine), write func()) {
	s.machines[missed].stop(func() {})
	s.runFor(5 * time.Second) // the logs are synced
	synced := s.machines[lost].diskImage()
	write()
	fault(s.machines[lost])
	s.machines[lost].disk = synced.disk
	s.runFor(time.Second)
}

// startBoth starts two machines, and returns as soon as they can form a quorum.
func (s *scene) startBoth(a, b int) {
	s.machines[a].start()
	s.machines[b].start()
	uses := func(m, other int) bool {
		up := s.machines[m].up()
		return up != nil && slices.ContainsFunc(up.Nodes(), func(n status.Member) bool { return n.Connected && n.ID == s.machines[other].nodeID })
	}
	s.await(time.Minute, "a connection", func() bool { return uses(a, b) && uses(b, a) })
}

// Two replicas without a write form a quorum. The third one answers last.
func TestAQuorumWithALostWriteAsksTheThirdReplica(t *testing.T) {
	need.Long(t)
	faults := map[string]func(*machine){"power": (*machine).cutPower, "volume": (*machine).dropVolume}
	for name, fault := range faults {
		for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
			for first := range 3 {
				t.Run(fmt.Sprint(name, " ", mode, " ", first), func(t *testing.T) {
					lossScene(t, func(s *scene, order []int) {
						whole, missed, lost := order[first], order[(first+1)%3], order[(first+2)%3]
						l := op.Levels{R: op.Quorum, W: op.Quorum, Mode: mode, Timeout: 10 * time.Second}
						s.request(whole, l, "set", "{k}read", "set", "{k}read", "a")
						s.leaveOneCopy(missed, lost, fault, func() {
							for _, key := range []string{"{k}read", "{k}append"} {
								s.request(whole, l, "set", key, "set", key, "ab")
							}
						})
						s.net.Slow(whole, lateAnswers)
						s.startBoth(missed, lost)
						if got := s.request(missed, l, "get", "{k}read", "get", "{k}read").String(); got != "ab" {
							t.Errorf("GET: %q, want ab", got)
						}
						if got := s.request(lost, l, "append", "{k}append", "append", "{k}append", "c").Int(); got != 3 {
							t.Errorf("APPEND: %d, want 3", got)
						}
						s.net.Slow(whole, 0)
					})
				})
			}
		}
	}
}

func TestAScanAsksTheThirdReplica(t *testing.T) {
	lossScene(t, func(s *scene, order []int) {
		whole, missed, lost := order[2], order[1], order[0]
		l := op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Sloppy}
		s.leaveOneCopy(missed, lost, (*machine).cutPower, func() { s.request(whole, l, "set", "{k}", "set", "{k}", "a") })
		s.net.Slow(whole, lateAnswers)
		s.startBoth(missed, lost)
		var page keyspace.Page
		var err error
		node, done := s.machines[lost].up(), false
		s.background.Go(func() {
			page, err = node.Keyspace.Scan(context.Background(), keyspace.Query{Levels: l, Count: 100, Slots: []ring.SlotRange{{Last: ring.Slots - 1}}})
			s.loop.after(0, func() { done = true })
		})
		s.await(time.Minute, "the scan", func() bool { return done })
		if err != nil || !slices.ContainsFunc(page.Keys, func(key []byte) bool { return string(key) == "{k}" }) {
			t.Errorf("SCAN: %q, %v", page.Keys, err)
		}
		s.net.Slow(whole, 0)
	})
}

func TestADoubtfulReplicaServesWithoutABetterOne(t *testing.T) {
	for name, fail := range map[string]func(*scene, int){
		"killed": func(s *scene, m int) { s.machines[m].kill() },
		"hung":   func(s *scene, m int) { s.net.Pause(m) },
	} {
		t.Run(name, func(t *testing.T) {
			lossScene(t, func(s *scene, order []int) {
				l := op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Sloppy}
				value := s.set(order[0], l, Acknowledged)
				s.runFor(2 * time.Second)
				s.machines[order[0]].cutPower()
				fail(s, order[2])
				s.runFor(time.Second)
				s.startBoth(order[0], order[1])
				s.runFor(6 * time.Second)
				if s.allVote() {
					t.Error("the replica votes without a comparison")
				}
				s.get(order[0], l, value)
				s.get(order[1], l, value)
				s.set(order[0], l, Acknowledged)
				s.net.Resume(order[2])
			})
		})
	}
}
