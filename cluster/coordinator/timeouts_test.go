package coordinator

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// The tests of this file hold up requests beyond their timeouts, for each reason of package deadline.

// longWait exceeds any timeout, with all time for handovers.
const longWait = 8 * time.Second

// holdFor delivers messages for a time, except those that a function picks. It calls each in between. The held messages
// stay queued.
func (s *txnScene) holdFor(d time.Duration, isHeld func(envelope) bool, each func()) {
	var held []envelope
	for end := time.Now().Add(d); time.Now().Before(end); each() {
		time.Sleep(liveness.LongWait / 5)
		for _, e := range s.takeAll() {
			if isHeld(e) {
				held = append(held, e)
			} else {
				s.handle(e)
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = append(held, s.queue...)
}

func anyMessage(envelope) bool { return true }

// heldElections begins no election until it is released.
type heldElections struct {
	nodestate.Elections
	released *sync.WaitGroup
}

func (h heldElections) Want(p ring.Partition, waiter uint64) {
	go func() { h.released.Wait(); h.Elections.Want(p, waiter) }()
}

// wait is a request that is held up.
type wait struct {
	request *clientRequest
	reply   string
	at      *testNode           // the node for which it waits
	isHeld  func(envelope) bool // the messages that do not arrive
	end     func()              // ends the wait, or is nil
}

func (s *txnScene) awaitingTerm(submit func() *clientRequest, reply string) wait {
	released := new(sync.WaitGroup)
	released.Add(1)
	for _, n := range s.nodes {
		n.node.Options.Elections = heldElections{n, released}
	}
	return wait{submit(), reply, s.a, func(envelope) bool { return false }, released.Done}
}

func sentBy(n *testNode) func(envelope) bool { return func(e envelope) bool { return e.from == n.id } }

type waitCase struct {
	scene func(*testing.T, func(*txnScene))
	begin func(s *txnScene) wait
}

// withAndWithout checks that requests outlast a long wait while a sign of progress is given, and only then.
func withAndWithout(t *testing.T, cases map[string]waitCase, prepare func(s *txnScene) (sign func(at *testNode))) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			for _, getsOn := range []bool{true, false} {
				c.scene(t, func(s *txnScene) {
					sign := prepare(s)
					time.Sleep(longWait) // the first ring counts as a handover
					w := c.begin(s)
					s.holdFor(longWait, w.isHeld, func() {
						if getsOn {
							sign(w.at)
						}
					})
					hasEnded := w.request.finished()
					if w.end != nil {
						w.end()
					}
					if s.flowFor(time.Second); getsOn {
						s.expect(w.request, w.reply)
					} else if !hasEnded {
						s.t.Error("the request waits although nothing gets on")
					}
				})
			}
		})
	}
}

func TestRequestsWaitWhileTheirNodesAreHeard(t *testing.T) {
	withAndWithout(t, map[string]waitCase{
		"a write at its soft primary": {inTxnScene, func(s *txnScene) wait {
			return wait{s.plain(s.c, "incr A1"), "1", s.a, anyMessage, nil}
		}},
		"a forwarded write at its replicas": {inTxnScene, func(s *txnScene) wait {
			return wait{s.plain(s.c, "incr A1"), "1", s.b, sentBy(s.a), nil}
		}},
		"a write that was turned away, behind another": {inTxnScene, func(s *txnScene) wait {
			list := s.preferenceList(s.tags.Replace("A1"))
			s.expect(s.plain(list[2], "incr A1"), "1")
			if err := s.a.StopLeading(s.t.Context()); err != nil {
				s.t.Fatal(err)
			}
			first, second := s.plain(list[2], "incr A1"), &clientRequest{done: make(chan struct{})}
			second.Op, second.Key, second.Args, second.Done, second.After = first.Op, first.Key, first.Args, second, &first.Request
			list[2].Submit(&second.Request)
			return wait{second, "3", list[1], func(e envelope) bool { return e.to == list[1].id }, nil}
		}},
		"a write at its replicas": {inTxnScene, func(s *txnScene) wait {
			return wait{s.plain(s.a, "incr A1"), "1", s.b, anyMessage, nil}
		}},
		"a read": {inTxnScene, func(s *txnScene) wait {
			return wait{s.plain(s.a, "get A1"), "", s.b, anyMessage, nil}
		}},
		"a commit for a journal": {inStrictScene, func(s *txnScene) wait {
			s.expect(s.run(s.a, "incr A1; incr B1"), "1,1,")
			r := s.run(s.a, "incr A1; incr B1")
			s.handle(s.flowUntilVote())
			return wait{r, "2,2,", s.b, func(e envelope) bool { return e.from == s.b.id && e.to == s.a.id }, nil}
		}},
	}, hearing)
}

// hearing lets all nodes fall silent after the last sign, from the first wait on.
func hearing(s *txnScene) (sign func(*testNode)) {
	var last atomic.Pointer[time.Time]
	last.Store(new(time.Now().Add(longWait + time.Second)))
	for _, n := range s.nodes {
		n.node.Options.Silent = func(ring.NodeID) time.Duration { return time.Since(*last.Load()) }
	}
	return func(*testNode) { last.Store(new(time.Now().Add(time.Second))) }
}

// All nodes are heard while votes are missing, so only progress prolongs that wait.
func TestRequestsWaitForATermWhileSlowWorkGetsOn(t *testing.T) {
	withAndWithout(t, map[string]waitCase{
		"a write for a term": {inStrictScene, func(s *txnScene) wait {
			return s.awaitingTerm(func() *clientRequest { return s.plain(s.a, "incr A1") }, "1")
		}},
		"a transaction for a term": {inStrictScene, func(s *txnScene) wait {
			return s.awaitingTerm(func() *clientRequest { return s.run(s.a, "alone A1; incr A1") }, "1,")
		}},
		"a query for a term": {inStrictScene, func(s *txnScene) wait {
			return s.awaitingTerm(func() *clientRequest { return s.queryAt(s.a, "A1") }, "")
		}},
	}, func(*txnScene) func(*testNode) { return func(at *testNode) { at.node.Progress.Moved() } })
}

func TestWritesWaitWhileRingsCome(t *testing.T) {
	withAndWithout(t, map[string]waitCase{
		"for a term at another node": {inStrictScene, func(s *txnScene) wait {
			return s.awaitingTerm(func() *clientRequest { return s.plain(s.b, "incr A1") }, "1")
		}},
	}, func(s *txnScene) func(*testNode) {
		last, at := s.ring, time.Now()
		return func(*testNode) {
			if time.Since(at) < 300*time.Millisecond {
				return
			}
			next := *last
			next.Epoch++
			last, at = &next, time.Now()
			for _, n := range s.nodes {
				n.SetRing(last, false)
			}
		}
	})
}

func TestRequestsWaitWhileTheirAnswerArrives(t *testing.T) {
	withAndWithout(t, map[string]waitCase{
		"a forwarded write": {inTxnScene, func(s *txnScene) wait {
			return wait{s.submit(s.c, s.a.node.Options.Ops["incr"], op.Levels{W: op.One}, "incr A1; x"), "1", s.a, sentBy(s.a), nil}
		}},
		"a read": {inTxnScene, func(s *txnScene) wait {
			return wait{s.plain(s.a, "get A1"), "", s.b, func(e envelope) bool { return e.to == s.a.id }, nil}
		}},
		"a branch": {inTxnScene, func(s *txnScene) wait {
			return wait{s.run(s.a, "alone A1; incr B1"), "1,", s.b, sentBy(s.b), nil}
		}},
	}, func(s *txnScene) func(*testNode) {
		var from atomic.Uint64
		for _, n := range s.nodes {
			n.node.SetTimeouts(400*time.Millisecond, 900*time.Millisecond) // so no request waits for a node that is only heard
			n.node.Options.Arriving = func(id ring.NodeID) bool { return uint64(id) == from.Load() }
		}
		return func(at *testNode) { from.Store(uint64(at.id)) }
	})
}

func TestLargeValuesGetTheirTime(t *testing.T) {
	need.Long(t)
	large, key := strings.Repeat("x", 4<<20), func(s *txnScene) string { return s.tags.Replace("A1") }
	for name, begin := range map[string]func(s *txnScene) wait{
		"a large command": func(s *txnScene) wait {
			return wait{request: s.c.submit("set", key(s), large), reply: "OK", isHeld: anyMessage}
		},
		"a small command with a large result": func(s *txnScene) wait {
			s.expect(s.a.submit("set", key(s), large), "OK")
			return wait{request: s.plain(s.a, "append A1 x"), isHeld: anyMessage}
		},
		"a read": func(s *txnScene) wait {
			s.expect(s.a.submit("set", key(s), large), "OK")
			return wait{request: s.a.submitAt(op.Levels{R: op.All}, "get", key(s)), reply: large, isHeld: anyMessage}
		},
		"a repair": func(s *txnScene) wait {
			s.storeAtOne(s.a, key(s), large)
			r := s.b.submitAt(op.Levels{R: op.All, Mode: op.Strict}, "get", key(s))
			return wait{request: r, reply: large, isHeld: func(e envelope) bool { return e.is(wire.Replicate) }}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inTxnScene(t, func(s *txnScene) {
				for _, n := range s.nodes {
					n.node.SetTimeouts(100*time.Millisecond, 100*time.Millisecond)
				}
				w := begin(s)
				if s.holdFor(deadline.TransferTime(len(large))/2, w.isHeld, func() {}); w.request.finished() {
					s.t.Fatalf("the request has ended early: %v", w.request.Err)
				}
				s.expect(w.request, w.reply)
			})
		})
	}
}

func TestReadWaitsForTheLocalDisk(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		release := s.a.hangDisk()
		r := s.a.submitAt(op.Levels{R: op.All}, "get", s.tags.Replace("A1"))
		s.flowFor(4 * time.Second)
		release()
		s.expect(r, "")
	})
}

// The next soft primary is known only some time after the first one was given up.
func TestRedoHasATimeoutOfItsOwn(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		time.Sleep(longWait)
		r := s.run(s.a, "alone A1; set A1 x; set B1 x; redo set B1 x")
		s.exchange(2)
		s.a.node.SetReach(s.b.id, quorum.Unknown)
		s.a.node.SetReach(s.c.id, quorum.Unknown)
		s.holdFor(1500*time.Millisecond, func(e envelope) bool { return e.to == s.b.id }, func() {})
		s.takeAll()
		s.takeDown(s.b)
		s.a.node.SetReach(s.c.id, quorum.Up)
		s.expect(r, "OK,OK,")
	})
}

func TestSignsReachTheClientOfADelegatedWrite(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		list := s.preferenceList(s.tags.Replace("A1"))
		script := s.run(s.a, "incr A1; sleep 3s")
		s.expect(s.plain(s.a, "incr A1"), "1")
		list[1].reconnect(list[2])
		list[2].node.SetReach(s.a.id, quorum.Unknown)
		s.flowFor(3 * time.Second) // the second run holds the key
		if s.expect(s.plain(list[2], "incr A1"), "3"); list[1].node.Metrics.Forwards.Load() == 0 {
			s.t.Error("the write was not delegated")
		}
		s.expect(script, "2,")
	})
}

// The node of the client gets a ring later than the others.
func TestRequestsWaitForARing(t *testing.T) {
	for name, submit := range map[string]func(s *txnScene, key string) *clientRequest{
		"a read":        func(s *txnScene, key string) *clientRequest { return s.plain(s.a, "get "+key) },
		"a write":       func(s *txnScene, key string) *clientRequest { return s.plain(s.a, "incr "+key) },
		"a transaction": func(s *txnScene, key string) *clientRequest { return s.run(s.a, "incr "+key) },
		"a branch":      func(s *txnScene, key string) *clientRequest { return s.run(s.a, "alone A1; incr "+key) },
	} {
		inTxnScene(t, func(s *txnScene) {
			without, key := s.ringWithoutKeyOfB()
			s.b.SetRing(without, false)
			s.c.SetRing(without, false)
			time.Sleep(longWait)
			r := submit(s, key)
			if s.flowFor(2 * time.Second); r.finished() {
				t.Fatalf("%s has ended before the ring: %v", name, r.Err)
			}
			s.a.SetRing(without, false)
			if s.flowFor(time.Second); !r.finished() || r.Err != nil {
				t.Errorf("%s: finished %v, %v", name, r.finished(), r.Err)
			}
		})
	}
}

// The node of a script gets one ring after another, and only the last one lets it reach its key.
func TestScriptOutlastsManyRings(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		without, key := s.ringWithoutKeyOfB()
		last := *without
		last.Epoch += 100
		s.b.SetRing(&last, false)
		s.c.SetRing(&last, false)
		r := s.run(s.a, "alone A1; incr "+key)
		for step := range ring.Epoch(10) {
			next := *s.ring
			next.Epoch += 1 + step
			s.flowFor(time.Second)
			s.a.SetRing(&next, false)
		}
		s.a.SetRing(&last, false)
		s.expect(r, "1,")
	})
}

// A transaction waits in vain for the term of one ring, and gets that of the next.
func TestRunThatMeetsARingIsRepeated(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		w := s.awaitingTerm(func() *clientRequest { return s.run(s.a, "alone A1; incr A1") }, "1,")
		next := *s.ring
		next.Epoch++
		s.flowFor(500 * time.Millisecond)
		for _, n := range s.nodes {
			n.SetRing(&next, false)
		}
		s.flowFor(time.Second)
		w.end()
		s.expect(w.request, w.reply)
	})
}

func TestClaimWaitsForAWriteInAHandover(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		w := s.awaitingTerm(func() *clientRequest {
			return s.a.submitAt(op.Levels{Timeout: longWait}, "incr", s.tags.Replace("A1"))
		}, "1")
		r := s.run(s.a, "alone A2; incr A1")
		s.holdFor(2500*time.Millisecond, w.isHeld, s.a.node.NoteHandover)
		w.end()
		s.expect(r, "2,")
	})
}

func TestStrictScriptsOfAnotherNodeWaitTheirTurn(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		s.expect(s.plain(s.b, "incr A1"), "1")
		time.Sleep(longWait)
		var all []*clientRequest
		for range 40 {
			all = append(all, s.run(s.b, "incr A1; sleep 100ms"))
		}
		s.flowFor(longWait)
		s.succeed(all...)
	})
}

func TestLargeVoteGetsItsTime(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "incr A1; incr B1"), "1,1,")
		for _, n := range s.nodes {
			n.node.SetTimeouts(150*time.Millisecond, 150*time.Millisecond)
		}
		r := s.run(s.a, "set A1 "+strings.Repeat("x", 3<<20)+"; incr B1")
		s.handle(s.flowUntilVote())
		s.holdFor(300*time.Millisecond, func(e envelope) bool { return e.from == s.a.id && e.is(wire.Replicate) }, func() {})
		if s.expect(r, "OK,2,"); s.a.node.Metrics.JournalRecoveries.Load() > 0 {
			s.t.Error("the vote has timed out")
		}
	})
}
