package coordinator

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
)

// flowFor delivers messages for a time.
func (s *txnScene) flowFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); s.flow() {
		time.Sleep(inflight.Tick)
	}
}

func (s *txnScene) succeed(requests ...*clientRequest) {
	s.t.Helper()
	for i, r := range requests {
		if !r.finished() || r.Err != nil {
			s.t.Fatalf("request %d: finished %v, %v", i, r.finished(), r.Err)
		}
	}
}

func TestLongScriptAndTheWritesBehindItSucceed(t *testing.T) {
	for _, step := range []string{"incr A1", "incr B1", "?incr B1"} {
		inTxnScene(t, func(s *txnScene) {
			write := strings.TrimPrefix(step, "?")
			all := []*clientRequest{s.run(s.c, "incr A2; "+step+"; sleep 3s")}
			for range 25 {
				s.flowFor(300 * time.Millisecond)
				all = append(all, s.plain(s.a, write), s.plain(s.b, write), s.run(s.c, write+"; incr C1"), s.run(s.c, write+"; ?incr~ C1"))
			}
			s.succeed(all[0])
			s.flowFor(time.Second)
			s.succeed(all...)
			s.expect(s.plain(s.a, write), fmt.Sprint(len(all)+1))
		})
	}
}

func TestScriptsWaitTheirTurn(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		var all []*clientRequest
		for range 60 {
			all = append(all, s.run(s.c, "incr A1; incr B1; sleep 100ms"))
		}
		s.flowFor(15 * time.Second)
		s.succeed(all...)
		s.expect(s.plain(s.a, "incr B1"), "61")
	})
}

func TestProlongedClaimEndsWithoutItsNode(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		script := s.run(s.a, "incr A1; incr B1; sleep 3s")
		s.flow()
		s.expect(s.plain(s.b, "incr B1"), "1")
		s.flowFor(4 * time.Second)
		write := s.plain(s.b, "incr B1")
		if s.flow(); write.finished() {
			s.t.Fatal("the second run does not hold its key")
		}
		time.Sleep(writes.CommitLease + inflight.Tick) // no message arrives
		s.flow()
		s.succeed(write)
		s.flowFor(5 * time.Second)
		s.expect(script, "1,3,")
	})
}

// branchRequests delivers all messages, and counts the requests to branches.
func (s *txnScene) branchRequests() (n int) {
	for _, kind := range s.flow() {
		if kind == wire.Branch {
			n++
		}
	}
	return n
}

func TestScriptAsksEachNodeTwice(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		r := s.run(s.a, "incr A1; incr! B1; incr~ B1; push~ C1 500; pop! C1; pop~ C1; ?set! B2 x; ?get~ B2")
		if n := s.branchRequests(); n != 4 {
			s.t.Errorf("%d requests", n)
		}
		s.expect(r, "1,,2,500,,1,,x,")
	})
}

func TestWaitingScriptsShareTheirMessages(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		var all []*clientRequest
		for range 30 {
			all = append(all, s.run(s.a, "incr A1; ?incr~ B1"))
		}
		if n := s.branchRequests(); n != 4 {
			s.t.Errorf("%d requests", n)
		}
		for i, r := range all {
			s.expect(r, fmt.Sprintf("%d,%[1]d,", i+1))
		}
	})
}

func TestWrongGuessLeavesNoTrace(t *testing.T) {
	for step, want := range map[string]string{"?get~ B1": "x", "?fail! B1": "-ERR"} {
		inTxnScene(t, func(s *txnScene) {
			s.storeAtOne(s.b, s.tags.Replace("B1"), "x")
			s.expect(s.run(s.a, "incr A1; incr~ C1; "+step), "1,1,"+want+",")
			if s.a.node.Metrics.WrongGuesses.Load() == 0 {
				s.t.Error("no guess was wrong")
			}
		})
	}
}

// pickyPrograms calls fail unless a program has read the value x.
type pickyPrograms struct {
	testPrograms
	fail func(tx op.Tx, key []byte)
}

func (p pickyPrograms) Run(tx op.Tx, l op.Levels, lines [][]byte, out []byte) []byte {
	if out = p.testPrograms.Run(tx, l, lines, out); string(out) != "1,x," && tx.Do(nil) == nil {
		p.fail(tx, bytes.Fields(lines[0])[1])
	}
	return out
}

func TestWrongGuessCausesNoFailure(t *testing.T) {
	for _, fail := range []func(op.Tx, []byte){
		func(tx op.Tx, _ []byte) { tx.Discard() },
		func(tx op.Tx, key []byte) { _ = tx.Do([]op.Step{{Op: &op.Op{Protocol: 99}, Key: key}}) }, // the run keeps the error
	} {
		inTxnScene(t, func(s *txnScene) {
			s.a.node.Options.Protocols = speaking(11)
			s.a.SetPrograms(pickyPrograms{testPrograms{ops: s.a.node.Options.Ops}, fail})
			s.storeAtOne(s.b, s.tags.Replace("B1"), "x")
			s.expect(s.run(s.a, "incr A1; ?get~ B1"), "1,x,")
		})
	}
}

func TestBusyScriptsOfOneNodeShareTheirRecords(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		var last *clientRequest
		for range 30 {
			last = s.run(s.a, "incr A1; ?incr A2")
		}
		if s.expect(last, "30,30,"); s.b.store.batches > 10 {
			s.t.Errorf("a replica has stored %d batches", s.b.store.batches)
		}
	})
}
