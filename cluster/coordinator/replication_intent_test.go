package coordinator

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// leadScene is three nodes in sloppy mode that ask each other for leads. a, b and c are the preference
// list of the key "k". The key is a counter of 1, and a has the lead.
type leadScene struct {
	*testCluster
	a, b, c   *testNode
	partition ring.Partition
	silent    map[ring.NodeID]time.Duration
}

func inLeadScene(t *testing.T, test func(s *leadScene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &leadScene{silent: make(map[ring.NodeID]time.Duration)}
		s.testCluster = newLeaderlessCluster(t, 3, 3, func(o *Options) {
			o.Defaults.Mode = op.Sloppy
			o.Silent = func(id ring.NodeID) time.Duration { return s.silent[id] }
			o.Ops["getset"] = &op.Op{Name: "getset", Write: true, Run: func(c *op.Call) {
				c.Out = append(c.Out, c.Value...)
				c.Put(c.Args[2], 0)
			}}
		})
		list := s.preferenceList("k")
		s.a, s.b, s.c, s.partition = list[0], list[1], list[2], s.ring.PartitionOf(ring.TokenOf(0, []byte("k")))
		for _, n := range list {
			n.SetPrograms(testPrograms{ops: n.node.Options.Ops})
		}
		s.await(s.a.submit("incr", "k"))
		s.a.node.Settle(s.partition, s.a.node.Disturbances(s.partition))
		test(s)
		s.asking.Wait()
	})
}

// forgetHolder makes a node take the lead of "k" instead of sending its writes to the node that has it.
func (tc *testCluster) forgetHolder(n *testNode) {
	p := tc.ring.PartitionOf(ring.TokenOf(0, []byte("k")))
	n.node.Step(owner.Event{Kind: owner.Asked, Request: &owner.Request{Epoch: quorum.EpochOf(tc.ring), Partitions: []ring.Partition{p}}})
}

// plainWrites are the ways to replace the value of "k" without reading it.
var plainWrites = map[string]func(n *testNode, value string) *clientRequest{
	"SET": func(n *testNode, value string) *clientRequest { return n.submit("set", "k", value) },
	"transaction": func(n *testNode, value string) *clientRequest {
		r := &clientRequest{done: make(chan struct{})}
		r.Op, r.Key, r.Args, r.Done = op.Transaction, []byte("k"), [][]byte{[]byte("set k " + value)}, r
		n.Submit(&r.Request)
		return r
	},
}

// Node b takes a for Suspect, as after a restart, while a goes on to run INCR. The sum of a's increments
// must not come back after b's SET.
func TestSetLastsBesideIncrOfAnotherNode(t *testing.T) {
	for name, set := range plainWrites {
		inLeadScene(t, func(s *leadScene) {
			s.b.node.SetReach(s.a.id, quorum.Suspect)
			first := set(s.b, "100")
			synctest.Wait()
			s.deliverBetween(s.b, s.c)
			second := s.a.submit("incr", "k")
			s.await(first, second)
			want := map[string]string{"2": "100", "101": "101"}[string(second.Out)]
			if got := s.getFromAll(s.c, "k"); first.Err != nil || second.Err != nil || got != want {
				t.Errorf("%s: %v; INCR: %q, %v; the value is %s, want %s", name, first.Err, second.Out, second.Err, got, want)
			}
		})
	}
}

// The new holder of the lead has missed an increment. No replica may add that to the next SET, not even
// for a moment.
func TestSetOfNewHolderReplacesMissedIncrements(t *testing.T) {
	for name, set := range plainWrites {
		inLeadScene(t, func(s *leadScene) {
			missed := s.a.submit("incr", "k")
			s.drop(s.a, s.b, wire.Replicate)
			s.await(missed)
			s.b.node.SetReach(s.a.id, quorum.Suspect)
			s.forgetHolder(s.b)
			r := set(s.b, "100")
			s.await(r)
			if stale, got := s.b.node.Metrics.StaleWrites.Load(), s.getFromAll(s.c, "k"); r.Err != nil || stale != 0 || got != "100" {
				t.Errorf("%s: %v, %d stale writes, the value is %s", name, r.Err, stale, got)
			}
			s.b.node.SetReach(s.a.id, quorum.Up)
			s.b.node.Settle(s.partition, s.b.node.Disturbances(s.partition))
			s.b.node.SetReach(s.a.id, quorum.Suspect)
			set(s.b, "200")
			synctest.Wait()
			if slices.ContainsFunc(s.takeAll(), func(e envelope) bool { return e.kind == wire.Read }) {
				t.Errorf("%s reads a quorum although the replicas were compared since", name)
			}
		})
	}
}

func TestWhichPlainWritesTakeTheirTurn(t *testing.T) {
	for _, c := range []struct {
		name    string
		level   op.Level
		prepare func(s *leadScene) (runs *testNode)
		waits   bool
	}{
		{"at the holder", op.Quorum, func(s *leadScene) *testNode { return s.a }, false},
		{"beside a suspect that answers", op.Quorum, func(s *leadScene) *testNode { s.b.node.SetReach(s.a.id, quorum.Suspect); return s.b }, true},
		{"below a majority", op.One, func(s *leadScene) *testNode { s.b.node.SetReach(s.a.id, quorum.Suspect); return s.b }, false},
		{"beside a silent node", op.Quorum, func(s *leadScene) *testNode {
			s.silent[s.a.id] = liveness.QuietAfter
			s.b.node.SetReach(s.a.id, quorum.Suspect)
			return s.b
		}, false},
		{"beside a slow node", op.Quorum, func(s *leadScene) *testNode { s.b.node.SetReach(s.a.id, quorum.Slow); return s.b }, false},
		{"beside a node that is down", op.Quorum, func(s *leadScene) *testNode { s.b.node.SetReach(s.a.id, quorum.Down); return s.b }, false},
		{"beside a node that is down and asks for the lead", op.Quorum, func(s *leadScene) *testNode {
			s.b.node.SetReach(s.a.id, quorum.Down)
			s.a.reconnect(s.c)
			s.await(s.a.submit("incr", "k"))
			return s.b
		}, true},
		{"in place of a replica that is up, while another one is down", op.Quorum, func(s *leadScene) *testNode {
			s.b.node.SetReach(s.a.id, quorum.Suspect)
			s.b.node.SetReach(s.c.id, quorum.Down)
			return s.b
		}, true},
		{"just after the first connection", op.Quorum, func(s *leadScene) *testNode { s.start(s.a, s.b); return s.a }, true},
		{"long after the first connection", op.Quorum, func(s *leadScene) *testNode {
			s.start(s.a, s.b)
			time.Sleep(liveness.QuietAfter)
			return s.a
		}, false},
	} {
		inLeadScene(t, func(s *leadScene) {
			n := c.prepare(s)
			before := n.node.Metrics.LeadWaits.Load() + n.node.Metrics.Forwards.Load()
			r := n.submitAt(op.Levels{W: c.level}, "set", "k", "v")
			waits := n.node.Metrics.LeadWaits.Load()+n.node.Metrics.Forwards.Load() > before
			if s.await(r); waits != c.waits || r.Err != nil {
				t.Errorf("%s: waits for the lead: %v, want %v; error %v", c.name, waits, c.waits, r.Err)
			}
		})
	}
}

// start makes a node know only one other, as after a start.
func (s *leadScene) start(n, connected *testNode) {
	n.node.SetStarting(true)
	n.setUnknown(s.b, s.c)
	n.node.SetReach(connected.id, quorum.Up)
}

// A SET stops waiting for the lead when a replica that has to give it up falls silent.
func TestSetDoesNotWaitForSilentHolder(t *testing.T) {
	inLeadScene(t, func(s *leadScene) {
		s.a.node.Options.LeadsDue = func() {}
		s.a.reconnect(s.c)
		r := s.a.submit("set", "k", "v")
		s.silent[s.b.id] = liveness.QuietAfter
		s.a.node.SetReach(s.b.id, quorum.Suspect)
		if s.await(r); r.Err != nil {
			t.Error(r.Err)
		}
	})
}

// A node that is about to stop stays connected for a while. The next replica must not go on sending
// operations to it as the holder of the lead.
func TestLeadIsTakenFromStoppingHolder(t *testing.T) {
	inLeadScene(t, func(s *leadScene) {
		if err := s.a.StopLeading(context.Background()); err != nil {
			t.Fatal(err)
		}
		s.b.node.SetReach(s.a.id, quorum.Suspect)
		r := s.b.submit("incr", "k")
		if s.await(r); r.Err != nil || string(r.Out) != "2" {
			t.Errorf("INCR replies %q, %v", r.Out, r.Err)
		}
	})
}
