package coordinator

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
)

// longPrograms is testPrograms whose replies go on in two pages, which name their run.
type longPrograms struct {
	testPrograms
	runs, open atomic.Int32
	ticket     atomic.Pointer[op.Ticket] // of the last run
}

func (p *longPrograms) Run(tx op.Tx, l op.Levels, lines [][]byte, out []byte) []byte {
	out = p.testPrograms.Run(tx, l, lines, out)
	p.open.Add(1)
	ticket, _ := tx.Continue(&twoPages{of: p, run: p.runs.Add(1)}) // a refusal leaves the pages open
	p.ticket.Store(&ticket)
	return out
}

type twoPages struct {
	of        *longPrograms
	run, read int32
}

func (p *twoPages) Next(context.Context) (page []byte, last bool, err error) {
	if p.read++; p.read == 2 {
		p.Close()
	}
	return fmt.Append(nil, p.run, p.read), p.read == 2, nil
}

func (p *twoPages) Close() { p.of.open.Add(-1) }

func inLongScene(t *testing.T, test func(s *txnScene, p *longPrograms)) {
	inTxnScene(t, func(s *txnScene) {
		p := &longPrograms{testPrograms: testPrograms{ops: s.a.node.Options.Ops}}
		s.a.SetPrograms(p)
		if test(s, p); p.open.Load() != 0 {
			s.t.Errorf("the pages of %d of %d runs are left", p.open.Load(), p.runs.Load())
		}
	})
}

func TestLongReplyIsThatOfTheLastRun(t *testing.T) {
	inLongScene(t, func(s *txnScene, p *longPrograms) {
		s.expect(s.run(s.a, "get A1; sleep 1ms"), ",") // the first run is not detached
		rest := s.a.Rest(*p.ticket.Load())
		for n := 1; n <= 2; n++ {
			if page, last, err := rest.Next(s.t.Context()); string(page) != fmt.Sprint(2, n) || last != (n == 2) || err != nil {
				s.t.Fatalf("page %d: %q, %v, %v", n, page, last, err)
			}
		}
	})
}

func TestFailedTransactionLeavesNoPages(t *testing.T) {
	inLongScene(t, func(s *txnScene, _ *longPrograms) {
		for _, n := range s.nodes {
			n.store.failWrites(op.ErrFull)
		}
		s.expect(s.run(s.a, "set A1 x; sleep 1ms"), op.ErrFull)
	})
}

func TestUnreadPagesExpire(t *testing.T) {
	inLongScene(t, func(s *txnScene, p *longPrograms) {
		s.expect(s.run(s.a, "get A1"), ",")
		time.Sleep(replyIdle + inflight.Tick)
		if _, _, err := s.a.Rest(*p.ticket.Load()).Next(s.t.Context()); err == nil {
			s.t.Error("the pages are still there")
		}
	})
}
