package coordinator

import (
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
)

// flush empties the database at all nodes.
func (s *txnScene) flush() error {
	time.Sleep(time.Millisecond)
	at, err := s.a.node.Options.Clock.Now()
	for _, n := range s.nodes {
		n.node.Options.Replica.Flush(0, at)
	}
	time.Sleep(time.Millisecond)
	return err
}

func TestFlushKeepsTheKeysOfItsTransaction(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "incr A1; incr B1; incr C1"), "1,1,1,")
		r := s.run(s.a, "incr A1; incr B1; set B2 x; flush first; incr A1; incr B1")
		s.flow()
		later := s.plain(s.c, "incr B1")
		s.expect(r, "2,2,OK,1,1,")
		s.expect(later, "2")
		s.expect(s.run(s.c, "get A1; get B2; get C1"), "1,,,")
	})
}

// WATCH of a missing key asks for the writes that have vanished.
func TestWriteBeforeItsOwnFlushIsRemembered(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "set A1 x; set B1 x; get B2; flush later"), "OK,OK,,")
		vanished := func(n *testNode, key string) bool {
			return n.node.Options.Replica.Vanished(ring.TokenOf(0, []byte(s.tags.Replace(key)))) != 0
		}
		if here, there, read := vanished(s.a, "A1"), vanished(s.b, "B1"), vanished(s.b, "B2"); !here || !there || read {
			t.Errorf("vanished: the local write %v, the remote one %v, a key that was only read %v", here, there, read)
		}
	})
}

func TestPurgeAfterAFlushIsNoConflict(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.plain(s.a, "incr A1"), "1")
		r := s.run(s.a, "get A1; flush first; incr A1; sleep 50ms")
		time.Sleep(20 * time.Millisecond)
		s.a.store.mu.Lock()
		clear(s.a.store.records) // as the purge does
		s.a.store.mu.Unlock()
		s.expect(r, "1,1,")
		s.expect(s.plain(s.b, "get A1"), "1")
	})
}

func TestTombstoneIsCollectedDuringTheCommit(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "set B1 old; del B1"), "OK,,")
		time.Sleep(time.Second)
		r := s.run(s.a, "incr A1; incr B1")
		s.exchange(1)
		commit, _ := s.take(s.a, s.b, wire.Branch)
		s.b.node.Options.Replica.SetDeathHorizon(0, ring.Slots-1, hlc.FromTime(time.Now().Add(-time.Second/2)))
		s.handle(commit)
		s.expect(r, "1,1,")
		s.expect(s.plain(s.c, "get B1"), "1")
	})
}

func TestRunRepeatsOnlyIfItBeganWithItsFlush(t *testing.T) {
	for program, want := range map[string]any{
		"flush first; incr A1; sleep 1s":         "1,",
		"flush later; incr A1; sleep 1s":         op.ErrTimeout,
		"get A2; flush first; incr A1; sleep 1s": op.ErrTimeout,
	} {
		inTxnScene(t, func(s *txnScene) {
			r := s.run(s.a, program)
			s.flow()
			s.expect(s.plain(s.a, "set A1 5"), "OK")
			s.expect(r, want)
		})
	}
}

// The commit of a branch and a flush may come from different nodes, and so in either order.
func TestFlushDuringTheCommitIsNoConflict(t *testing.T) {
	for program, want := range map[string]string{"incr A1; incr B1": "2,2,", "incr A1; get B1": "2,1,"} {
		inTxnScene(t, func(s *txnScene) {
			s.expect(s.run(s.a, "incr A1; incr B1"), "1,1,")
			r := s.run(s.a, program)
			s.exchange(1)
			commit, _ := s.take(s.a, s.b, wire.Branch)
			if err := s.flush(); err != nil {
				t.Fatal(err)
			}
			s.handle(commit)
			s.expect(r, want)
			s.expect(s.run(s.c, "get A1; get B1"), ",,")
		})
	}
}
