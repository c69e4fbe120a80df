package coordinator

import (
	"errors"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/rpc/wire"
)

// inBatchScene is inTxnScene with nodes that batch writes, and with the key Ak hot at its soft primary.
func inBatchScene(t *testing.T, test func(s *txnScene)) {
	inTxnScene(t, func(s *txnScene) {
		s.batchesByHand.Store(true)
		s.plain(s.a, "set Ak 0")
		s.flow()
		test(s)
	})
}

// turn lets the soft primary take all forwarded writes and end its turn. It returns what that node has sent.
func (s *txnScene) turn() (sent []wire.Kind) {
	s.deliverBetween(s.b, s.a)
	s.deliverBetween(s.c, s.a)
	s.a.RunBatches()
	synctest.Wait()
	for _, e := range s.queue {
		sent = append(sent, e.kind)
	}
	return sent
}

func replies(t *testing.T, requests ...*clientRequest) (all []string) {
	t.Helper()
	for _, r := range requests {
		if !r.finished() || r.Err != nil {
			t.Fatalf("%s: finished %v, error %v", r.Args, r.finished(), r.Err)
		}
		all = append(all, string(r.Out))
	}
	return all
}

func TestGatheredWritesShareOneMessage(t *testing.T) {
	inBatchScene(t, func(s *txnScene) {
		here, there := s.plain(s.a, "incr Ak"), []*clientRequest{s.plain(s.b, "incr Ak"), s.plain(s.b, "incr Ak")}
		if sent := s.turn(); !slices.Equal(sent, []wire.Kind{wire.ReplicateMany, wire.ReplicateMany}) || here.finished() {
			t.Fatalf("sent %v, and the first write has ended: %v", sent, here.finished())
		}
		s.deliver(s.a, s.b, wire.ReplicateMany)
		if got := replies(t, there...); !slices.Equal(got, []string{"2", "3"}) {
			t.Errorf("the replies that travel with the object are %q", got)
		}
		s.deliver(s.b, s.a, wire.ReplicateAck)
		if _, again := s.take(s.a, s.b, wire.WriteReply); again || replies(t, here)[0] != "1" {
			t.Errorf("the first write replies %q; other replies are sent again: %v", here.Out, again)
		}
	})
}

func TestGatheredRepliesArriveWithoutTheObject(t *testing.T) {
	inBatchScene(t, func(s *txnScene) {
		first, second := s.plain(s.b, "incr Ak"), s.plain(s.b, "incr Ak")
		s.turn()
		s.drop(s.a, s.b, wire.ReplicateMany)
		s.flow()
		if got := replies(t, first, second); !slices.Equal(got, []string{"1", "2"}) {
			t.Errorf("replies %q", got)
		}
	})
}

// A write that cannot share a batch runs singly, in its place.
func TestGatheringKeepsTheOrder(t *testing.T) {
	inBatchScene(t, func(s *txnScene) {
		var all []*clientRequest
		for _, command := range []string{"incr Ak", "incr Ak", "append Ak 0", "incr Ak", "set Ak 7", "setnx Ak 9", "incr Ak"} {
			all = append(all, s.plain(s.a, command))
		}
		all = append(all, s.run(s.a, "incr Ak; incr Ak"), s.run(s.a, "incr Ak; ?incr Aother"))
		s.turn()
		s.flow()
		if got, want := replies(t, all...), []string{"1", "2", "", "21", "OK", "0", "8", "9,10,", "11,1,"}; !slices.Equal(got, want) {
			t.Errorf("replies %q, want %q", got, want)
		}
	})
}

func TestWriteWithoutEffectDoesNotHoldAHotKey(t *testing.T) {
	inBatchScene(t, func(s *txnScene) {
		for turn := range 3 { // a batch of one cools the key
			idle := s.plain(s.a, "setnx Ak 1")
			s.a.RunBatches()
			s.plain(s.a, "set Ak "+strconv.Itoa(turn))
			if sent := s.turn(); len(sent) != 4 || idle.finished() {
				t.Fatalf("turn %d: sent %v, and SETNX has ended unconfirmed: %v", turn, sent, idle.finished())
			}
			if s.flow(); replies(t, idle)[0] != "0" {
				t.Errorf("SETNX replies %q", idle.Out)
			}
		}
	})
}

// Batched writes must not tell of a value that the other replicas have replaced.
func TestGatheringNoticesAMissedWrite(t *testing.T) {
	for command, wantErr := range map[string]error{"setnx Ak 1": op.ErrTimeout, "set Ak 1": nil} {
		inBatchScene(t, func(s *txnScene) {
			key := s.tags.Replace("Ak")
			s.b.node.SetReach(s.a.id, quorum.Down)
			s.plain(s.b, "del Ak")
			for range 2 { // the read of a new holder of the lead, and the write
				s.awaitCalls()
				s.deliverExcept(s.a)
				s.b.RunBatches()
			}
			s.takeAll()
			s.b.node.SetReach(s.a.id, quorum.Up)
			time.Sleep(time.Millisecond)
			first, second := s.plain(s.a, command), s.plain(s.a, command)
			s.turn()
			s.flow()
			if !first.finished() || !errors.Is(first.Err, wantErr) || !errors.Is(second.Err, wantErr) {
				t.Errorf("%s: finished %v, errors %v and %v, want %v", command, first.finished(), first.Err, second.Err, wantErr)
			}
			if got := s.getFromAll(s.c, key); (got == "1") != (wantErr == nil) {
				t.Errorf("%s: the key holds %q", command, got)
			}
		})
	}
}

// After a change of the ring the local copy may be behind. An expired value is still reported, once.
func TestGatheringReportsExpiryOfUnsettledCopy(t *testing.T) {
	inBatchScene(t, func(s *txnScene) {
		seen := s.observeExpiries()
		key, sloppy := s.tags.Replace("Ak"), op.Levels{Mode: op.Sloppy}
		for range 2 { // so that the key stays hot
			s.a.submitAt(sloppy, "brief", key, "1")
		}
		s.turn()
		s.flow()
		s.expireUnsettled()
		first, second := s.b.submitAt(sloppy, "set", key, "2"), s.b.submitAt(sloppy, "set", key, "3")
		s.turn()
		s.flow()
		if replies(t, first, second); len(seen.keys) != 1 {
			t.Errorf("the expiry is reported %d times", len(seen.keys))
		}
	})
}

// A transaction on several keys runs the batched writes first, and needs no claim.
func TestTransactionDoesNotWaitForTheTurn(t *testing.T) {
	inBatchScene(t, func(s *txnScene) {
		write, program := s.plain(s.a, "incr Ak"), s.run(s.a, "incr Aother; incr Ak")
		s.flow()
		if got := replies(t, write, program); !slices.Equal(got, []string{"1", "1,2,"}) || s.a.node.Metrics.TransactionWaits.Load() > 0 {
			t.Errorf("replies %q after %d claims", got, s.a.node.Metrics.TransactionWaits.Load())
		}
	})
}

// A node begins to stop while two writes of one client wait for the end of its turn.
func TestNoWriteOvertakesOneThatIsTurnedAway(t *testing.T) {
	for name, second := range map[string]func(*txnScene) *clientRequest{
		"write":       func(s *txnScene) *clientRequest { return s.plain(s.b, "set Ak 7") },
		"transaction": func(s *txnScene) *clientRequest { return s.run(s.b, "set Ak 7") },
	} {
		t.Run(name, func(t *testing.T) {
			inBatchScene(t, func(s *txnScene) {
				s.plain(s.b, "append Ak 1")
				second(s)
				s.deliverBetween(s.b, s.a)
				if err := s.a.StopLeading(s.t.Context()); err != nil {
					s.t.Fatal(err)
				}
				if sent := s.turn(); !slices.Equal(sent, []wire.Kind{wire.WriteReply, wire.WriteReply}) {
					s.t.Errorf("sent %v, want two refusals", sent)
				}
			})
		})
	}
}
