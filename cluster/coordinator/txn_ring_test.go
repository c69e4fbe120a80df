package coordinator

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/ringtest"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// ringWithoutKeyOfB returns a key of b, and a ring in which b is no replica of it.
func (s *txnScene) ringWithoutKeyOfB() (*ring.Ring, string) {
	without, _, err := ring.Replan(s.ring, ring.Replication{N: 1})
	for err == nil && len(without.Transfers) > 0 {
		next, step := without.Transfers[0], ringtest.Finish
		if next.Step == ring.Waiting {
			step = ringtest.Begin
		}
		without, err = step(without, next.Driver(), []ring.Partition{next.Partition})
	}
	if err != nil {
		s.t.Fatal(err)
	}
	key := "k"
	for s.preferenceList(key)[0] != s.b || without.Holds(without.PartitionOf(ring.TokenOf(0, []byte(key))), s.b.id) {
		key += "k"
	}
	return without, key
}

// The node of a branch gets a ring without its partition after the claim, or after the steps.
func TestRingChangeLeavesNoHalfTransaction(t *testing.T) {
	for _, requests := range []int{1, 2} {
		inTxnScene(t, func(s *txnScene) {
			without, key := s.ringWithoutKeyOfB()
			r := s.run(s.a, "alone A1; set A1 x; set "+key+" x")
			s.exchange(requests)
			var adopting sync.WaitGroup
			defer adopting.Wait()
			adopting.Go(func() {
				for _, n := range []*testNode{s.b, s.c, s.a} {
					n.SetRing(without, false)
				}
			})
			synctest.Wait()
			s.expect(r, "OK,OK,")
		})
	}
}

func TestProbeHoldsUpNoRing(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		partition := s.ring.PartitionOf(ring.TokenOf(0, []byte(s.tags.Replace("A1"))))
		s.a.node.Note(owner.Stale, partition)
		r := s.run(s.a, "incr A1")
		began := time.Now()
		if s.a.Yield(quorum.EpochOf(s.ring), []ring.Partition{partition}); time.Since(began) > 0 || r.finished() {
			t.Errorf("the ring has waited %v; the transaction has ended: %v", time.Since(began), r.finished())
		}
		s.expect(r, "1,")
	})
}

// The ring takes the partition from the node of a script before its first step.
func TestFormerReplicaRunsNoStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShrinking(t, 3)
		for _, n := range s.nodes {
			n.SetPrograms(testPrograms{ops: n.node.Options.Ops})
		}
		r := &clientRequest{done: make(chan struct{})}
		r.Op, r.Done, r.Key, r.Args = op.Transaction, r, []byte(s.key), [][]byte{[]byte("sleep 100ms"), []byte("incr " + s.key)}
		s.former.Submit(&r.Request)
		time.Sleep(50 * time.Millisecond)
		s.adopt(s.last)
		s.await(r)
		s.asking.Wait()
		if r.Err != nil || string(r.Out) != "1," || s.former.hasRecord(s.key) {
			t.Errorf("%q, %v; the former replica has the key: %v", r.Out, r.Err, s.former.hasRecord(s.key))
		}
	})
}

// The next soft primary may have a long queue, so the wait for it must not use up the time of a transaction.
func TestTransactionGetsTimeAfterAHandover(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		if err := s.a.StopLeading(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
		r := s.run(s.preferenceList(s.tags.Replace("A1"))[2], "incr A1")
		s.deliver(nil, s.a, wire.Write)
		time.Sleep(900 * time.Millisecond)
		s.deliver(s.a, nil, wire.WriteReply)
		s.takeDown(s.a)
		time.Sleep(300 * time.Millisecond)
		s.expect(r, "1,")
	})
}

func TestQueuedTransactionRunsAtThePresentPrimaries(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.run(s.a, "incr A1; sleep 100ms")
		r := s.run(s.a, "incr A1; incr B1")
		for _, n := range []*testNode{s.a, s.c} {
			n.node.SetReach(s.b.id, quorum.Down)
		}
		time.Sleep(150 * time.Millisecond)
		s.expect(r, "2,1,")
		if s.b.node.Incarnation(s.b.node.View(), 0) == s.a.object(s.tags.Replace("B1")).NewestDot().Node {
			s.t.Error("the avoided node has run the step")
		}
	})
}

// The scripts of another node's clients wait in a group when their node begins to stop.
func TestGroupLeavesANodeThatStops(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		var all []*clientRequest
		for range 3 {
			all = append(all, s.run(s.c, "incr A1; ?incr~ B1"))
			s.deliver(s.c, s.a, wire.Write)
		}
		var stopping sync.WaitGroup
		defer stopping.Wait()
		stopping.Go(func() {
			ctx, cancel := context.WithTimeout(s.t.Context(), 100*time.Millisecond)
			defer cancel()
			if err := s.a.StopLeading(ctx); err != nil {
				s.t.Errorf("the node keeps a script that it cannot run: %v", err)
			}
		})
		synctest.Wait()
		s.flowFor(100 * time.Millisecond)
		s.takeDown(s.a)
		s.flowFor(time.Second)
		s.succeed(all...)
		s.expect(s.plain(s.b, "incr B1"), "4")
	})
}

// The replicas answer only after a doubling, which has given the keys to a new partition. They hold a later version
// of the key that was read, so that one is probed.
func TestTransactionOutlastsADoubling(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		prepared, err := ring.Prepare(s.ring)
		if err != nil {
			t.Fatal(err)
		}
		doubled, err := ring.Double(prepared, prepared)
		if err != nil {
			t.Fatal(err)
		}
		key := "k"
		for s.preferenceList(key)[0] != s.a || int(doubled.PartitionOf(ring.TokenOf(0, []byte(key)))) < s.ring.Q {
			key += "k"
		}
		read, written := "{"+key+"}1", "{"+key+"}2"
		s.expect(s.plain(s.a, "incr "+read), "1")
		r := s.run(s.a, "get "+read+"; incr "+written)
		s.takeAll()
		s.expect(s.plain(s.a, "incr "+read), "2")
		for _, n := range []*testNode{s.a, s.b, s.c} {
			n.SetRing(doubled, false)
		}
		s.expect(r, "1,1,")
	})
}

func TestReadingBranchOutlastsItsPartition(t *testing.T) {
	t.Run("string", func(t *testing.T) { loseReadPartition(t, "incr %s", "1", "2", "1,1,") })
	t.Run("large list", func(t *testing.T) { loseReadPartition(t, "push %s 2000", "2000", "4000", "1,,") })
}

// loseReadPartition has the branch at b read a key between two writes, and lose its partition while it confirms
// that. The branch at a has stored already.
func loseReadPartition(t *testing.T, write, first, second, reply string) {
	inTxnScene(t, func(s *txnScene) {
		without, key := s.ringWithoutKeyOfB()
		s.expect(s.plain(s.b, fmt.Sprintf(write, key)), first)
		r := s.run(s.a, "incr A1; get "+key)
		for {
			synctest.Wait()
			if _, confirms := s.take(s.b, nil, wire.ReplicateMany); confirms {
				break
			}
			e, ok := s.take(nil, nil, 0)
			if !ok {
				t.Fatal("b does not confirm its read")
			}
			s.handle(e)
		}
		s.take(s.b, nil, wire.ReplicateMany)
		s.expect(s.plain(s.b, fmt.Sprintf(write, key)), second)
		for _, n := range []*testNode{s.b, s.c, s.a} {
			n.SetRing(without, false)
		}
		s.expect(r, reply)
	})
}

// A node reads a large list for itself, while a write has reached only one replica.
func TestReadAgreedWaitsForEqualHeads(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.plain(s.a, "push A1 2000"), "2000")
		write, name := s.plain(s.a, "push A1 1"), []byte(s.tags.Replace("A1"))
		toB, _ := s.take(s.a, s.b, wire.Replicate)
		toC, _ := s.take(s.a, s.c, wire.Replicate)
		var newest vclock.Dot
		read := &clientRequest{done: make(chan struct{})}
		key, levels := replica.Key{Token: ring.TokenOf(0, name), Name: name}, op.Levels{R: op.All, W: op.All, Timeout: time.Second}
		s.b.reads.ReadAgreed(key, levels, func(o *vclock.Object, err error) {
			if read.Err = err; err == nil {
				newest = o.NewestDot()
			}
			close(read.done)
		})
		if s.flowFor(100 * time.Millisecond); read.finished() {
			t.Fatalf("the read has ended while the heads differ: %v", read.Err)
		}
		s.handle(toB)
		s.handle(toC)
		s.expect(write, "2001")
		if s.expect(read, ""); newest != s.a.object(string(name)).NewestDot() {
			t.Errorf("the read has seen %v, which is not the last write", newest)
		}
	})
}
