package coordinator

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// read submits a program that only reads.
func (s *txnScene) read(n *testNode, level op.Level, program string) *clientRequest {
	r := &clientRequest{done: make(chan struct{})}
	r.Op, r.Levels, r.Done, r.OnlyReads = op.Transaction, op.Levels{R: level, W: level}, r, true
	r.Args = bytes.Split([]byte(s.tags.Replace(program)), []byte("; "))
	r.Key = bytes.Fields(r.Args[0])[1]
	n.Submit(&r.Request)
	synctest.Wait()
	return r
}

func (s *txnScene) transactions() (sum uint64) {
	for _, n := range s.nodes {
		sum += n.node.Metrics.Transactions.Load()
	}
	return sum
}

// answersWithout reports whether a request succeeds while a node is silent, before any other one gives that node up.
func (s *txnScene) answersWithout(silent *testNode, r *clientRequest) bool {
	for end := time.Now().Add(3 * (rereadHedge + 2*inflight.Tick)); time.Now().Before(end); time.Sleep(time.Millisecond) {
		synctest.Wait()
		s.deliverExcept(silent)
	}
	return r.finished() && r.Err == nil
}

func TestOneReplicaShowsASlotWhole(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "set A1 old; set A2 old"), "OK,OK,")
		s.run(s.a, "set A1 new; set A2 new")
		s.deliver(s.a, s.b, wire.ReplicateMany)
		for n, want := range map[*testNode]string{s.b: "new,new,", s.c: "old,old,"} {
			if r := s.read(n, op.One, "get A1; get A2"); !r.finished() || string(r.Out) != want {
				s.t.Errorf("without a message: %q, %v; want %s", r.Out, r.Err, want)
			}
		}
		s.flow()
	})
}

// A transaction arrives between two reads of the disk, at the reader or at the only replica that it asks.
func TestASlotIsReadTwice(t *testing.T) {
	for _, reader := range []int{2, 3} {
		synctest.Test(t, func(t *testing.T) {
			s, list := fiveNodesScene(t, op.Sloppy)
			s.expect(s.run(s.a, "set A1 old; set A2 old"), "OK,OK,")
			s.run(s.a, "set A1 new; set A2 new")
			late := list[2]
			late.store.uncached = true
			list[3].Lost(list[0].id)
			list[3].Lost(list[1].id)
			write, isDue := s.take(s.a, late, wire.ReplicateMany)
			get := late.node.Options.Ops["get"]
			read := get.Run
			get.Run = func(c *op.Call) {
				if read(c); isDue {
					isDue = false
					s.handle(write)
					time.Sleep(time.Millisecond)
				}
			}
			s.expect(s.read(list[reader], op.One, "getall A1 A2"), "new,new,")
		})
	}
}

// fiveNodesScene returns the replicas of A, and then the other nodes.
func fiveNodesScene(t *testing.T, mode op.Mode) (*txnScene, []*testNode) {
	tc, list := newFiveNodes(t, mode, "{a}")
	for _, n := range list {
		n.SetPrograms(testPrograms{ops: n.node.Options.Ops})
	}
	return &txnScene{testCluster: tc, a: list[0], tags: strings.NewReplacer("A", "{a}")}, list
}

func TestASlotNeedsNoPrimary(t *testing.T) {
	for name, c := range map[string]struct {
		wrote, reads op.Mode
		level        op.Level
		size         int
		isCold       bool
	}{
		"sloppy":                       {op.Sloppy, op.Sloppy, op.Quorum, 1, false},
		"on the disk":                  {op.Sloppy, op.Sloppy, op.Quorum, 1, true},
		"strict":                       {op.Strict, op.Strict, op.Quorum, 1, false},
		"strict keys below a majority": {op.Strict, op.Strict, op.One, 1, false},
		"sloppy keys in strict mode":   {op.Sloppy, op.Strict, op.Quorum, 1, false},
		"a large value":                {op.Sloppy, op.Sloppy, op.Quorum, 2 * op.Large, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, list := fiveNodesScene(t, c.reads)
			value := strings.Repeat("x", c.size)
			s.expect(s.submit(s.a, op.Transaction, op.Levels{Mode: c.wrote}, "set A1 "+value+"; set A2 y"), "OK,OK,")
			list[1].store.uncached, list[2].store.uncached = c.isCold, c.isCold
			for _, n := range list[2:4] {
				if r := s.read(n, c.level, "getall A1 A3 A2"); !s.answersWithout(s.a, r) || string(r.Out) != value+",,y," {
					t.Errorf("%s, at node %v: %.20q, %v", name, n.id, r.Out, r.Err)
				}
			}
			s.flow()
		})
	}
}

func TestASlotTakesOneRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, list := fiveNodesScene(t, op.Sloppy)
		s.expect(s.run(s.a, "set A1 x; set A2 y"), "OK,OK,")
		r := s.read(list[2], op.Quorum, "get A1; get A2")
		if kinds := s.flow(); !slices.Equal(kinds, []wire.Kind{wire.Branch, wire.WriteReply}) {
			t.Errorf("messages: %v", kinds)
		}
		s.expect(r, "x,y,")
		r = s.read(list[2], op.Quorum, "get A1; get A2")
		s.drop(list[2], s.a, wire.Branch)
		if list[2].Lost(s.a.id); s.expect(r, "x,y,") > 0 {
			t.Error("the read has waited for a lost node")
		}
	})
}

func TestRereadLeavesTheRestToTransactions(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.storeAtOne(s.a, s.tags.Replace("Adiffers"), "x")
		s.expect(s.run(s.a, "set Adamaged x"), "OK,")
		s.b.damageRecords()
		s.run(s.a, "set Aheld x; sleep 10ms")
		for _, key := range []string{"Aheld", "Adiffers", "Adamaged"} {
			before := s.transactions()
			if s.expect(s.read(s.b, op.Quorum, "get A1; get "+key), ",x,"); s.transactions() == before {
				s.t.Errorf("%s needs no transaction", key)
			}
		}
	})
}

// A transaction that is too large for the journal reaches one replica after another.
func TestRereadSeesNoPartOfALargeTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, list := fiveNodesScene(t, op.Strict)
		s.expect(s.run(s.a, "set A1 old; set A2 old"), "OK,OK,")
		write := s.run(s.a, "set A1 new; set A3 "+strings.Repeat("x", 5<<20)+"; set A2 new")
		var reads []*clientRequest
		for !write.finished() {
			reads = append(reads, s.read(list[len(reads)%4], op.Quorum, "get A1; get A2"))
			if e, ok := s.take(nil, nil, 0); ok {
				s.handle(e)
			}
			synctest.Wait()
		}
		s.expect(s.read(list[2], op.Quorum, "get A1; get A2"), "new,new,")
		s.flowFor(time.Second)
		for _, r := range reads {
			if got := string(r.Out); got != "old,old," && got != "new,new," {
				t.Errorf("%q, %v", got, r.Err)
			}
		}
	})
}

// Two replicas have only one slot of a sloppy transaction, as when its primary has already doubled the partitions.
func TestSloppySlotsOfOnePartitionNeedTheirPrimary(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		other := s.keyBeside("A1", func(a, b ring.Partition) bool { return a == b })
		s.expect(s.run(s.a, "set A1 new"), "OK,")
		s.storeAtOne(s.a, other, "new")
		r := s.read(s.b, op.Quorum, "get A1; get "+other)
		if s.answersWithout(s.a, r) {
			s.t.Errorf("without the primary: %q", r.Out)
		}
		s.expect(r, "new,new,")
	})
}

// keyBeside returns a key of another slot whose partition has a relation to that of a key.
func (s *txnScene) keyBeside(key string, fits func(a, b ring.Partition) bool) string {
	slot := ring.SlotOf([]byte(s.tags.Replace(key)))
	for i := 0; ; i++ {
		other := "k" + strconv.Itoa(i)
		if at := ring.SlotOf([]byte(other)); at != slot && fits(s.ring.OfSlot(slot), s.ring.OfSlot(at)) {
			return other
		}
	}
}

func TestRereadAnnouncesItsLoads(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		const keys = 20
		program := "getall"
		for i := range keys {
			program += " A" + strconv.Itoa(i)
		}
		s.expect(s.read(s.b, op.Quorum, program), strings.Repeat(",", keys))
		for _, n := range []*testNode{s.a, s.b} {
			if got := n.store.announced.Load(); got != keys {
				s.t.Errorf("node %v has announced %d of %d keys", n.id, got, keys)
			}
		}
	})
}
