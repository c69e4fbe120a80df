package coordinator

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// testPrograms runs programs whose arguments are lines: "op key [value]", "?op key [value]" for an
// undeclared key, "last key" for CommitLast, "flush first|later", "sleep duration", "redo op key [value]",
// "getall key…" for several steps at once, or "alone key", which keeps a program out of groups. The reply has the
// replies of the operations, each with a comma. After an operation, "~" allows a guess and "!" ignores the reply.
type testPrograms struct {
	ops   map[string]*op.Op
	flush func() error
}

func (testPrograms) Keys(lines [][]byte, fn func(uint8, []byte)) (open, readOnly bool) {
	for _, line := range lines {
		if words := bytes.Fields(line); line[0] == '?' || string(words[0]) == "sleep" {
			open = true
		} else if string(words[0]) != "flush" && string(words[0]) != "redo" {
			fn(0, words[1])
		}
	}
	return open, !slices.ContainsFunc(lines, func(line []byte) bool { return !bytes.HasPrefix(line, []byte("get")) })
}

func (p testPrograms) Run(tx op.Tx, _ op.Levels, lines [][]byte, out []byte) []byte {
	for _, line := range lines {
		words := bytes.Fields(bytes.TrimPrefix(line, []byte("?")))
		if string(words[0]) == "sleep" {
			if d, _ := time.ParseDuration(string(words[1])); tx.Detach() == nil {
				time.Sleep(d)
			}
			continue
		}
		if string(words[0]) == "flush" {
			_ = tx.Flush(0, string(words[1]) == "first", p.flush) // the next step has the error
			continue
		}
		if string(words[0]) == "alone" {
			_ = tx.Detach() // the next step has the error
			continue
		}
		if string(words[0]) == "redo" {
			tx.Redo(op.Step{Op: p.ops[string(words[1])], Key: words[2], Args: words[1:]})
			continue
		}
		if string(words[0]) == "last" {
			tx.CommitLast(0, words[1])
			continue
		}
		if string(words[0]) == "getall" {
			out = p.getAll(tx, words[1:], out)
			continue
		}
		name := strings.TrimRight(string(words[0]), "~!")
		needs := map[string]op.Need{"~": op.LikelyReply, "!": op.OnlySuccess}[string(words[0][len(name):])]
		steps := []op.Step{{Op: p.ops[name], Key: words[1], Args: words, Out: out, Needs: needs}}
		if tx.Do(steps) != nil {
			return out
		}
		out = append(steps[0].Out, ',')
	}
	return out
}

func (p testPrograms) getAll(tx op.Tx, keys [][]byte, out []byte) []byte {
	steps := make([]op.Step, len(keys))
	for i, key := range keys {
		steps[i] = op.Step{Op: p.ops["get"], Key: key, Args: keys[:1]}
	}
	_ = tx.Do(steps) // the run keeps its error
	for _, s := range steps {
		out = append(append(out, s.Out...), ',')
	}
	return out
}

// txnScene is three nodes in sloppy mode. Programs and commands write A, B and C for hash tags whose soft
// primaries are a, b and c.
type txnScene struct {
	*testCluster
	a, b, c *testNode
	tags    *strings.Replacer
}

// addWriteOps adds the operations that remove a key, and those on lists.
func addWriteOps(ops map[string]*op.Op) {
	ops["del"] = &op.Op{Name: "del", Write: true, Run: (*op.Call).Remove}
	ops["push"] = &op.Op{Name: "push", Write: true, Run: func(c *op.Call) {
		n, _ := strconv.Atoi(string(c.Args[2]))
		for i := range n {
			c.Collection(op.List).Push(false, fmt.Append(nil, i))
		}
		c.Out = fmt.Append(c.Out, c.Collection(op.List).Len())
	}}
	ops["pop"] = &op.Op{Name: "pop", Write: true, Run: func(c *op.Call) {
		c.Out = append(c.Out, c.Collection(op.List).At(0).Value...)
		c.Collection(op.List).RemoveRange(0, 1)
	}}
}

func inTxnScene(t *testing.T, test func(s *txnScene)) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3, func(o *Options) {
			o.Defaults.Mode = op.Sloppy
			o.Ops["slow"] = &op.Op{Name: "slow", Run: func(*op.Call) { time.Sleep(3 * time.Second) }}
			o.Ops["fail"] = &op.Op{Name: "fail", Write: true, Run: func(c *op.Call) { c.Out = append(c.Out, "-ERR"...) }}
			addWriteOps(o.Ops)
		})
		s := &txnScene{testCluster: tc, a: tc.nodes[1], b: tc.nodes[2], c: tc.nodes[3]}
		var tags []string
		for i, n := range []*testNode{s.a, s.b, s.c} {
			n.SetPrograms(testPrograms{n.node.Options.Ops, s.flush})
			tag := 0
			for tc.preferenceList(strconv.Itoa(tag))[0] != n {
				tag++
			}
			tags = append(tags, "ABC"[i:i+1], fmt.Sprintf("{%d}", tag))
		}
		s.tags = strings.NewReplacer(tags...)
		test(s)
	})
}

// run submits a program, whose lines semicolons separate.
func (s *txnScene) run(n *testNode, program string) *clientRequest {
	return s.submit(n, op.Transaction, op.Levels{}, program)
}

func (s *txnScene) submit(n *testNode, op *op.Op, l op.Levels, program string) *clientRequest {
	r := &clientRequest{done: make(chan struct{})}
	r.Op, r.Levels, r.Done, r.Args = op, l, r, bytes.Split([]byte(s.tags.Replace(program)), []byte("; "))
	r.Key = bytes.Fields(r.Args[0])[1]
	n.Submit(&r.Request)
	synctest.Wait()
	return r
}

func (s *txnScene) plain(n *testNode, command string) *clientRequest {
	words := strings.Fields(s.tags.Replace(command))
	return n.submit(words[0], words[1:]...)
}

// flow delivers messages until all nodes wait for time to pass, and returns their kinds.
func (s *txnScene) flow() (kinds []wire.Kind) {
	for {
		synctest.Wait()
		e, ok := s.take(nil, nil, 0)
		if !ok {
			return kinds
		}
		kinds = append(kinds, e.kind)
		s.handle(e)
	}
}

// exchange delivers some requests of a to its branch at b, and their answers.
func (s *txnScene) exchange(requests int) {
	for range requests {
		s.deliver(s.a, s.b, wire.Branch)
		synctest.Wait()
		s.deliver(s.b, s.a, wire.WriteReply)
		synctest.Wait()
	}
}

// expect waits for a request, compares its reply or error, and returns how long it has waited.
func (s *txnScene) expect(r *clientRequest, want any) time.Duration {
	s.t.Helper()
	began := time.Now()
	for s.flow(); !r.finished(); s.flow() { // messages take no time
		if time.Sleep(time.Millisecond); time.Since(began) > time.Minute {
			s.t.Fatal("the request has not ended")
		}
	}
	if err, _ := want.(error); !errors.Is(r.Err, err) || err == nil && string(r.Out) != want {
		s.t.Fatalf("%q, %v; want %v", r.Out, r.Err, want)
	}
	return time.Since(began)
}

func (s *txnScene) holds(n *testNode, key string, want ...string) {
	s.t.Helper()
	if got := n.values(s.tags.Replace(key)); !slices.Equal(got, want) {
		s.t.Fatalf("node %v holds %q of %s, want %q", n.id, got, key, want)
	}
}

func TestOneSlotTakesOneRoundTrip(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		r := s.run(s.b, "set A1 x; incr A2; incr A2; get A1; get A3")
		s.deliver(s.b, s.a, wire.Write)
		if s.deliver(s.a, s.b, wire.ReplicateMany); !r.finished() {
			s.t.Fatal("the client waits for more")
		}
		if rest := s.flow(); !slices.Equal(rest, []wire.Kind{wire.ReplicateMany, wire.ReplicateAck, wire.ReplicateAck}) {
			s.t.Errorf("further messages: %v", rest)
		}
		s.expect(r, "OK,1,2,x,,")
		for _, n := range s.nodes {
			if s.holds(n, "A1", "x"); n.store.batches != 1 {
				s.t.Errorf("node %v has stored %d batches", n.id, n.store.batches)
			}
		}
	})
}

func TestReplicaStoresAllKeysOrNone(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.plain(s.a, "set A2 old"), "OK")
		s.c.damageRecords()
		release := s.b.hangDisk()
		r := s.run(s.a, "set A1 x; set A2 y")
		s.flow()
		s.holds(s.b, "A1")
		s.holds(s.c, "A1")
		release()
		s.expect(r, "OK,OK,")
		s.holds(s.b, "A1", "x")
		s.holds(s.b, "A2", "y")
		for _, key := range []string{"A1", "A2"} {
			if !slices.Contains(s.a.hintTargets(s.tags.Replace(key)), s.c.id) {
				s.t.Errorf("no hint of %s", key)
			}
		}
	})
}

func TestTransactionTellsOnlyWhatAQuorumHolds(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.storeAtOne(s.a, s.tags.Replace("A1"), "x")
		s.expect(s.run(s.b, "get A1; set A2 y"), "x,OK,")
		if key := s.tags.Replace("A1"); !s.b.hasRecord(key) && !s.c.hasRecord(key) {
			s.t.Error("one replica holds the value")
		}
	})
}

func TestTransactionMeetsAnUnseenWrite(t *testing.T) {
	for program, want := range map[string]any{
		"set A1 new; set A2 new": "OK,OK,",
		"get A1; get A2":         "unseen,,",
		"append A1 new":          op.ErrTimeout,
		"get A1; set A2 new":     op.ErrTimeout,
	} {
		inTxnScene(t, func(s *txnScene) {
			s.b.node.SetReach(s.a.id, quorum.Down)
			s.c.node.SetReach(s.a.id, quorum.Down)
			s.expect(s.plain(s.b, "set A1 unseen"), "OK")
			s.bringUp(s.a)
			time.Sleep(inflight.Tick)
			if s.expect(s.run(s.a, program), want); want == "OK,OK," {
				s.holds(s.b, "A1", "new")
			}
		})
	}
}

func TestLongScriptsDelayOnlyTheirKeysAndBriefly(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		long := s.run(s.b, "incr A1; sleep 3s")
		s.flow()
		readers := []*clientRequest{s.run(s.a, "setxx A3 x; get A1; sleep 1s"), s.run(s.a, "get A1; sleep 1s")}
		if waited := s.expect(s.plain(s.c, "incr A2"), "1") + s.expect(s.plain(s.c, "get A1"), ""); waited > 0 {
			s.t.Errorf("another key and a read have waited %v", waited)
		}
		if waited := s.expect(s.plain(s.c, "incr A1"), "1"); waited == 0 || waited > 200*time.Millisecond {
			s.t.Errorf("a write has waited %v", waited)
		}
		s.expect(readers[0], "0,1,")
		s.expect(readers[1], "1,")
		s.expect(long, "2,")
	})
}

func TestWritesPassQueuedScripts(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		var scripts []*clientRequest
		for range 20 {
			scripts = append(scripts, s.run(s.a, "get A1; sleep 1s"))
		}
		first, second := s.plain(s.a, "incr A1"), s.plain(s.a, "incr A1")
		if waited := s.expect(first, "1") + s.expect(second, "2"); waited > 200*time.Millisecond {
			s.t.Errorf("the writes have waited %v", waited)
		}
		for _, r := range scripts {
			s.expect(r, "2,")
		}
	})
}

func TestQueuedScriptsDelayTransactionsOnce(t *testing.T) {
	for _, keys := range []string{"get A1", "get A1; get A2", "get A1; get B1; get C1", "get C1; get A1"} {
		inTxnScene(t, func(s *txnScene) {
			var scripts []*clientRequest
			for range 30 {
				scripts = append(scripts, s.run(s.b, keys+"; sleep 1s"))
				s.flow()
			}
			want := strings.Repeat(",", strings.Count(keys, "get"))
			txn, short := s.run(s.b, keys), s.run(s.b, keys+"; sleep 0s")
			if waited := s.expect(txn, want) + s.expect(short, want); waited > 200*time.Millisecond {
				s.t.Errorf("%s: a transaction and a short script have waited %v", keys, waited)
			}
			for _, r := range scripts {
				for s.flow(); !r.finished(); s.flow() {
					time.Sleep(inflight.Tick)
				}
			}
		})
	}
}

func TestLongScriptOverSeveralNodes(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		r := s.run(s.a, "incr A1; incr B1; sleep 1s; ?incr C1")
		s.flow()
		s.expect(s.plain(s.c, "incr B1"), "1")
		s.expect(r, "1,2,1,")
	})
}

func TestUndeclaredKeysInOppositeOrder(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		one, other := s.run(s.a, "incr A1; ?incr B1"), s.run(s.b, "incr B1; ?incr A1")
		s.flow()
		if got := string(one.Out) + string(other.Out); got != "1,1,2,2," && got != "2,2,1,1," {
			s.t.Errorf("%q: %v, %v", got, one.Err, other.Err)
		}
	})
}

func TestClaimsEndWithoutTheirNode(t *testing.T) {
	for lost, most := range map[bool]time.Duration{true: 0, false: writes.CommitLease + inflight.Tick} {
		inTxnScene(t, func(s *txnScene) {
			r := s.run(s.a, "incr A1; incr B1")
			s.exchange(1)
			if s.drop(s.a, s.b, wire.Branch); lost {
				s.b.Lost(s.a.id)
			}
			if waited := s.expect(s.plain(s.b, "incr B1"), "1"); waited > most {
				s.t.Errorf("a write has waited %v", waited)
			}
			s.expect(r, op.ErrTimeout)
		})
	}
}

func TestSoftPrimaryDiesBeforeTheCommit(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		r := s.run(s.a, "alone A1; incr A1; incr B1")
		s.exchange(1)
		s.takeDown(s.b)
		s.expect(r, "1,1,")
	})
}

func TestMovedValueOutlivesItsDestination(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "set A1 x; last C1; del C1"), "OK,,")
		r := s.run(s.a, "last A1; set B1 x; del A1")
		s.exchange(1)
		s.drop(s.a, s.b, wire.Branch)
		s.takeDown(s.b)
		s.expect(r, op.ErrTimeout)
		s.holds(s.a, "A1", "x")
		s.expect(s.plain(s.a, "set A1 y"), "OK")
	})
}

func TestWriteOfAnotherNodeDuringTheCommit(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		r := s.run(s.a, "append A1 x; append B1 x")
		s.exchange(1)
		commit, _ := s.take(s.a, s.b, wire.Branch)
		s.flow()
		time.Sleep(inflight.Tick)
		key := s.tags.Replace("B1")
		s.whileIsolated(s.c, func() { s.storeAtOne(s.c, key, "other") })
		s.getFromAll(s.c, key)
		s.handle(commit)
		s.expect(r, op.ErrTimeout)
		s.holds(s.b, "B1", "x", "other")
	})
}

func TestFullDiskLeavesNoHalfTransaction(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.b.store.failWrites(op.ErrFull)
		s.expect(s.run(s.a, "set A1 x; set B1 x"), "OK,OK,")
		s.expect(s.run(s.a, "set B2 x; set A2 x"), "OK,OK,")
		s.a.store.failWrites(op.ErrFull)
		s.c.store.failWrites(op.ErrFull)
		s.expect(s.run(s.a, "set A3 x; set B3 x"), op.ErrFull)
	})
}

func TestLargeCollectionsInTransactions(t *testing.T) {
	for _, cached := range []bool{true, false} {
		inTxnScene(t, func(s *txnScene) {
			for _, n := range s.nodes {
				n.store.uncached = !cached
			}
			s.expect(s.run(s.c, "push A1 2000; pop A1; push A2 2"), "2000,0,2,")
			s.expect(s.run(s.c, "push B1 2000; pop A1; pop B1; push A1 1; pop A1"), "2000,1,0,1999,2,")
			s.expect(s.run(s.c, "pop A1; set B1 x; get B1; del B1; push B1 500; pop B1"), "3,OK,x,,500,0,")
			r := s.run(s.a, "push A1 0; sleep 1s; pop A1") // its pages change while it sleeps
			s.expect(s.plain(s.a, "pop A1"), "4")
			if s.expect(r, "1996,5,"); len(s.a.node.Options.Replica.Broken()) > 0 {
				s.t.Error("a changed page counts as damaged")
			}
			s.takeDown(s.a)
			s.expect(s.run(s.c, "pop A1; push A1 0; pop B1; push B1 0"), "6,1994,1,498,")
		})
	}
}

func TestSlowStepAtAnotherNode(t *testing.T) {
	inTxnScene(t, func(s *txnScene) { s.expect(s.run(s.c, "incr A1; slow B1; incr B1"), "1,,1,") })
}

func TestTransactionsKeepToTheirLevels(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "set A1 x; set B1 y"), "OK,OK,")
		s.takeDown(s.c)
		s.a.node.SetDefaults(op.Levels{R: op.All, W: op.All, Mode: op.Strict})
		s.expect(s.run(s.a, "set A1 z; set B1 z"), op.ErrNoQuorum)
		s.a.node.SetDefaults(op.Levels{R: op.One, W: op.One, Mode: op.Strict})
		s.expect(s.run(s.a, "get A1; get B1"), "x,y,")
		s.takeDown(s.b)
		s.expect(s.run(s.a, "get A1; get B1"), "x,y,")
		s.expect(s.run(s.a, "set A1 z; set B1 z"), "OK,OK,")
	})
}

// The verdict lets the next run take another soft primary while the transaction has time left.
func TestSilentNodeOfABranchIsJudged(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		var lost atomic.Uint64
		s.a.node.Options.Silent = func(ring.NodeID) time.Duration { return liveness.LostAfter }
		s.a.node.Options.Lost = func(id ring.NodeID) { lost.Store(uint64(id)) }
		r := s.run(s.a, "incr A1; incr B1")
		if time.Sleep(liveness.PingEvery + inflight.Tick); ring.NodeID(lost.Load()) != s.b.id {
			s.t.Errorf("node %d is lost", lost.Load())
		}
		s.expect(r, "1,1,")
	})
}
