package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
)

func (s *txnScene) snapshot(n *testNode, level op.Level, program string) *clientRequest {
	return s.submit(n, op.Snapshot, op.Levels{R: level}, program)
}

func TestSnapshotOfOneReplicaIsWhole(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "set A1 old; set A2 old"), "OK,OK,")
		s.run(s.a, "set A1 new; set A2 new")
		s.deliver(s.a, s.b, wire.ReplicateMany)
		for n, want := range map[*testNode]string{s.b: "new,new,", s.c: "old,old,"} {
			if r := s.snapshot(n, op.One, "get A1; get A2"); !r.finished() || string(r.Out) != want {
				s.t.Errorf("without a message: %q, %v; want %s", r.Out, r.Err, want)
			}
		}
		s.flow()
	})
}

func TestSnapshotGoesOnWithoutASilentSoftPrimary(t *testing.T) {
	for _, cached := range []bool{true, false} {
		inTxnScene(t, func(s *txnScene) {
			s.expect(s.run(s.a, "set A1 x; set A2 y"), "OK,OK,")
			s.b.store.uncached, s.c.store.uncached = !cached, !cached
			r := s.snapshot(s.c, op.Quorum, "get A1; get A3; get A2")
			s.drop(s.c, s.a, wire.Branch)
			time.Sleep(snapshotHedge + 2*inflight.Tick)
			synctest.Wait()
			if waited := s.expect(r, "x,,y,"); waited > 0 {
				s.t.Errorf("the read has waited %v after its hedge", waited)
			}
			r = s.snapshot(s.c, op.All, "get A1; get A2")
			s.drop(s.c, s.a, wire.Branch)
			s.expect(r, op.ErrNoSnapshot)
			r = s.snapshot(s.c, op.Quorum, "get A1; get A2")
			s.drop(s.c, s.a, wire.Branch)
			if s.c.Lost(s.a.id); s.expect(r, "x,y,") > 0 {
				s.t.Error("the read has waited for a lost node")
			}
		})
	}
}

func TestSnapshotLeavesTheRestToTransactions(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.storeAtOne(s.a, s.tags.Replace("Adiffers"), "x")
		s.expect(s.run(s.a, "push Alist 1; set Adamaged x"), "1,OK,")
		script := s.run(s.a, "set Aheld x; sleep 100ms")
		for _, step := range []string{"get Adiffers", "get Aheld", "get Alist", "get B1", "set A2 x", "sleep 0s"} {
			s.expect(s.snapshot(s.b, op.Quorum, "get A1; "+step), op.ErrNoSnapshot)
		}
		s.expect(script, "OK,")
		s.b.damageRecords()
		s.expect(s.snapshot(s.b, op.One, "get Adamaged"), op.ErrNoSnapshot)
	})
}

// A transaction has committed, and clients see its effect on B. The leader of A fails before its effects have
// left it. The other replicas of A have them only in the journal, so their equal records are no answer.
func TestSnapshotMeetsPendingEffects(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "set A1 old; set A2 old; set B1 old"), "OK,OK,OK,")
		s.run(s.a, "set A1 new; set A2 new; set B1 new")
		key := s.tags.Replace("A1")
		for e, ok := s.take(nil, nil, 0); ok; e, ok = s.take(nil, nil, 0) {
			if isEffect := e.from == s.a.id && e.kind == wire.ReplicateMany && s.a.values(key)[0] == "new"; !isEffect {
				s.handle(e)
				synctest.Wait()
			}
		}
		s.takeDown(s.a)
		for _, n := range s.preferenceList(key)[1:] {
			s.holds(n, "A1", "old")
			s.holds(n, "B1", "new")
			s.expect(s.snapshot(n, op.Quorum, "get A1; get A2"), op.ErrNoSnapshot)
		}
	})
}
