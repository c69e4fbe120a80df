package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// During a pause other nodes may have written in place of this one. It reads a quorum for
// operations that depend on the value, even before it notices that its connections are broken.
func TestPauseUnsettlesPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, pause := range []time.Duration{liveness.PauseAfter / 2, 2 * liveness.PauseAfter} {
			tc, list := newFiveNodes(t, op.Sloppy, "k")
			list[0].Heartbeat()
			time.Sleep(pause)
			list[0].submit("setnx", "k", "v")
			tc.settle()
			if got := list[0].node.Metrics.QuorumFirst.Load() != 0; got != (pause > liveness.PauseAfter) {
				t.Errorf("after %v a quorum was read: %v", pause, got)
			}
		}
	})
}

// leavingSender has left once there was a pause, if it is true.
type leavingSender bool

func (s leavingSender) HasLeft(pauses uint64) bool { return bool(s) && pauses > 0 }
func (s leavingSender) IsGone() bool               { return bool(s) }
func (leavingSender) NoteIdle()                    {}

// A write waits for a quorum or for a route when the process pauses for less than its timeout.
func TestWaitingWriteOfAClientThatHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, leaves := range []leavingSender{false, true} {
			for at, command := range []string{"setnx", "set"} {
				tc, list := newFiveNodes(t, op.Sloppy, "k")
				entry, r := list[at], &clientRequest{done: make(chan struct{})}
				entry.Heartbeat()
				if at == 0 {
					time.Sleep(2 * liveness.PauseAfter) // so it has to read a quorum
				} else {
					entry.setUnknown(list[0], list[2])
				}
				client := new(leavingSender)
				r.Op, r.Key, r.Done, r.Sender, r.Levels.Timeout = entry.node.Options.Ops[command], []byte("k"), r, client, time.Minute
				r.Args = [][]byte{[]byte(command), r.Key, []byte("old")}
				entry.Submit(&r.Request)
				synctest.Wait()
				*client = leaves
				time.Sleep(liveness.PauseAfter + inflight.Tick)
				tc.bringUp(list[0], list[2])
				tc.deliverUntil(r)
				if tc.settle(); entry.hasRecord("k") == bool(leaves) {
					t.Errorf("%s, the client leaves: %v; the key has %q; %v", command, leaves, entry.values("k"), r.Err)
				}
			}
		}
	})
}

// A soft primary refuses a write after its pause, and the client's node would send it again.
func TestClientLeavesWhileItsPrimaryPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, leaves := range []impatientSender{false, true} {
			tc, list := newFiveNodes(t, op.Sloppy, "k")
			primary, entry, r := list[0], list[1], &clientRequest{done: make(chan struct{})}
			time.Sleep(inflight.Tick)
			primary.node.Pong(entry.id, 0, entry.node.Uptime(), liveness.Short)
			entry.node.Pong(primary.id, 0, primary.node.Uptime()+1, liveness.Short)
			r.Op, r.Key, r.Done, r.Sender, r.Levels.Timeout = entry.node.Options.Ops["set"], []byte("k"), r, new(impatientSender), time.Minute
			r.Args = [][]byte{[]byte("set"), r.Key, []byte("old")}
			entry.Submit(&r.Request)
			*r.Sender.(*impatientSender) = leaves
			time.Sleep(liveness.LapseAfter + inflight.Tick)
			primary.node.Pong(entry.id, 0, entry.node.Uptime(), liveness.Short)
			tc.deliverAll()
			time.Sleep(inflight.RingWait + 2*inflight.Tick)
			if tc.settle(); primary.hasRecord("k") == bool(leaves) {
				t.Errorf("the client leaves: %v; the key has %q; %v", leaves, primary.values("k"), r.Err)
			}
		}
	})
}

// The soft primary has stood still, and refuses a write as too old. The client's node has not paused.
func TestWriteOfAClientThatHasLeftIsNotSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, leaves := range []impatientSender{false, true} {
			tc, list := newFiveNodes(t, op.Sloppy, "k")
			primary, entry, r := list[0], list[1], &clientRequest{done: make(chan struct{})}
			time.Sleep(time.Second)
			ping := func() {
				entry.node.Pong(primary.id, 0, primary.node.Uptime()+1, liveness.Short)
				primary.node.Pong(entry.id, 0, entry.node.Uptime()+1, liveness.Short)
			}
			ping()
			r.Op, r.Key, r.Done, r.Sender, r.Levels.Timeout = entry.node.Options.Ops["set"], []byte("k"), r, new(impatientSender), time.Minute
			r.Args = [][]byte{[]byte("set"), r.Key, []byte("old")}
			entry.Submit(&r.Request)
			*r.Sender.(*impatientSender) = leaves
			time.Sleep(liveness.LapseAfter + inflight.Tick)
			ping()
			tc.deliverUntil(r)
			if tc.settle(); entry.hasRecord("k") == bool(leaves) {
				t.Errorf("the client leaves: %v; the key has %q; %v", leaves, entry.values("k"), r.Err)
			}
		}
	})
}

// A write has waited at a healthy node while a third one stands still, and is turned away there.
func TestWriteOfAClientThatHasLeftIsNotRoutedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, leaves := range []impatientSender{false, true} {
			tc, list := newFiveNodes(t, op.Sloppy, "k")
			primary, entry, r := list[0], list[1], &clientRequest{done: make(chan struct{})}
			r.Op, r.Key, r.Done, r.Sender, r.Levels.Timeout = entry.node.Options.Ops["set"], []byte("k"), r, new(impatientSender), time.Minute
			r.Args = [][]byte{[]byte("set"), r.Key, []byte("old")}
			entry.Submit(&r.Request)
			*r.Sender.(*impatientSender) = leaves
			time.Sleep(liveness.LapseAfter/2 + inflight.Tick)
			entry.node.SetReach(list[4].id, quorum.Suspect)
			primary.node.Leave()
			tc.deliverAll()
			time.Sleep(inflight.RingWait + 2*inflight.Tick)
			if tc.settle(); entry.hasRecord("k") == bool(leaves) {
				t.Errorf("the client leaves: %v; the key has %q; %v", leaves, entry.values("k"), r.Err)
			}
		}
	})
}

// A forwarded transaction waits at a healthy node. It loses its key to a later write.
func TestTransactionOfAClientThatHasLeftDoesNotRunAgain(t *testing.T) {
	for leaves, want := range map[impatientSender]string{false: "3", true: "2"} {
		inTxnScene(t, func(s *txnScene) {
			key := s.tags.Replace("A1")
			s.a.node.Note(owner.Stale, s.ring.PartitionOf(ring.TokenOf(0, []byte(key))))
			r := &clientRequest{done: make(chan struct{})}
			r.Op, r.Done, r.Sender, r.Key, r.Args = op.Transaction, r, new(impatientSender), []byte(key), [][]byte{[]byte("incr " + key)}
			s.c.Submit(&r.Request)
			s.deliver(s.c, s.a, wire.Write)
			for until := time.Now().Add(liveness.LapseAfter + inflight.Tick); time.Now().Before(until); time.Sleep(inflight.Tick) {
				s.a.Heartbeat()
			}
			if leaves {
				*r.Sender.(*impatientSender) = true
				s.c.CancelAbandoned()
				s.deliver(s.c, s.a, wire.Branch)
			}
			later := s.plain(s.a, "incr A1")
			s.expect(later, "1")
			s.flowFor(time.Second)
			s.expect(s.plain(s.a, "incr A1"), want)
		})
	}
}

// impatientSender has given up without a pause, if it is true.
type impatientSender bool

func (s *impatientSender) HasLeft(uint64) bool { return bool(*s) }
func (s *impatientSender) IsGone() bool        { return bool(*s) }
func (*impatientSender) NoteIdle()             {}

func TestWaitingWriteOfAClientThatGaveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, givesUp := range []impatientSender{false, true} {
			tc, list := newFiveNodes(t, op.Sloppy, "k")
			entry, r, client := list[1], &clientRequest{done: make(chan struct{})}, new(impatientSender)
			entry.setUnknown(list[0], list[2])
			r.Op, r.Key, r.Done, r.Sender = entry.node.Options.Ops["set"], []byte("k"), r, client
			r.Args = [][]byte{[]byte("set"), r.Key, []byte("old")}
			entry.Submit(&r.Request)
			*client = givesUp
			tc.bringUp(list[0], list[2])
			tc.deliverUntil(r)
			if tc.settle(); entry.hasRecord("k") == bool(givesUp) {
				t.Errorf("the client gives up: %v; the key has %q; %v", givesUp, entry.values("k"), r.Err)
			}
		}
	})
}

// doubtedSender may have left until a time. Then it is known to be there, or to be gone.
type doubtedSender struct {
	until  time.Time
	leaves bool
}

func (s *doubtedSender) HasLeft(uint64) bool { return time.Now().Before(s.until) || s.leaves }
func (s *doubtedSender) IsGone() bool        { return !time.Now().Before(s.until) && s.leaves }
func (*doubtedSender) NoteIdle()             {}

func TestWriteWaitsWhileItsClientIsInDoubt(t *testing.T) {
	for _, leaves := range []bool{false, true} {
		for _, hasBegun := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				tc, list := newFiveNodes(t, op.Sloppy, "k")
				entry, r, client := list[0], &clientRequest{done: make(chan struct{})}, new(doubtedSender)
				entry.node.Note(owner.Stale, tc.ring.PartitionOf(ring.TokenOf(0, []byte("k")))) // so the write reads first
				doubt := doubtedSender{time.Now().Add(2 * time.Second), leaves}
				if !hasBegun {
					*client = doubt
				}
				r.Op, r.Key, r.Done, r.Sender = entry.node.Options.Ops["setnx"], []byte("k"), r, client
				r.Args = [][]byte{[]byte("setnx"), r.Key, []byte("v")}
				entry.Submit(&r.Request)
				if synctest.Wait(); hasBegun {
					*client = doubt
				}
				tc.deliverUntil(r)
				if time.Now().Before(doubt.until) || (r.Err != nil) != leaves || entry.hasRecord("k") == leaves {
					t.Errorf("leaves: %v, begun: %v; %v at %v before the end of the doubt", leaves, hasBegun, r.Err, time.Until(doubt.until))
				}
			})
		}
	}
}
