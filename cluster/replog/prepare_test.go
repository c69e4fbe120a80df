package replog_test

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

const longSize = 1 << 20

var smallPieces = settings{limits: replog.Limits{Piece: longSize / 16}}

// preparedWrite is a SET of a long value that has been prepared, and waits for its index.
type preparedWrite struct {
	*command
	prepared, proceed chan struct{}
}

func (w *preparedWrite) Prepare(payload []byte) {
	w.command.Prepare(payload)
	close(w.prepared)
	<-w.proceed
}

// beginLong begins such a write.
func (p *process) beginLong(name string) *preparedWrite {
	w := &preparedWrite{prepared: make(chan struct{}), proceed: make(chan struct{})}
	w.command = &command{p: p, term: p.Status().Term, key: keyOf(name), value: strings.Repeat("v", longSize), done: make(chan error, 1)}
	run, err := p.Admit(w.term, partitions)
	p.c.must(err)
	w.Run = run
	go func() {
		g, s := p.replica.NewGroup(), new(replica.Scratch)
		g.SetProposer(w)
		g.LockLong(1, func(int) ring.Token { return w.key.Token })
		defer g.Unlock()
		_, err := g.LoadFor(s, w.key, true, true)
		p.c.must(err)
		write, err := w.Apply(s)
		p.c.must(err)
		g.Stage(s, w.key, write)
		w.done <- g.Store()
	}()
	return w
}

// propose gives the write its index, and returns its outcome.
func (w *preparedWrite) propose() replog.Outcome {
	<-w.prepared
	if close(w.proceed); <-w.done != nil {
		return replog.Void
	}
	return w.p.outcome(w.Mark(0))
}

// countBytes counts those of the messages that a machine sends from now on.
func (m *machine) countBytes() *atomic.Int64 {
	sent := new(atomic.Int64)
	m.loses.Store(new(func(_ ring.NodeID, m *wire.Message) bool { sent.Add(int64(len(m.Body))); return false }))
	return sent
}

func (c *cluster) expectNoPieces() {
	c.Helper()
	for i := range c.machines {
		for id, stream := range c.at(i).db.Streams() {
			if len(stream.Entries) > 0 {
				c.Errorf("machine %d has %d entries in stream %d", i, len(stream.Entries), id)
			}
		}
	}
}

func TestOtherWritesPassALongEntry(t *testing.T) {
	const flush = 10 * time.Millisecond
	runCluster(t, smallPieces, func(c *cluster) {
		for _, m := range c.machines {
			m.flushTakes.Store(int64(flush))
		}
		leader := c.at(0)
		sent, logged := leader.countBytes(), leader.db.Metrics().LogBytes
		long := leader.beginLong("long")
		for range 3 {
			began := time.Now()
			if leader.set("short", "value"); time.Since(began) > 2*flush {
				c.Errorf("a write waits for %v", time.Since(began))
			}
		}
		select {
		case <-long.prepared:
			c.Error("the pieces have taken no time")
		default:
		}
		if long.propose() != replog.Done || sent.Load() > longSize/100 {
			c.Errorf("the log has sent %d bytes", sent.Load())
		}
		if c.expectEqual(2); leader.db.Metrics().LogBytes-logged > longSize+longSize/100 {
			c.Errorf("the leader has logged %d bytes", leader.db.Metrics().LogBytes-logged)
		}
		c.expectNoPieces()
	})
}

func TestReplicaWithoutThePiecesGetsTheWholeEntry(t *testing.T) {
	for name, lose := range map[string]func(c *cluster){
		"restart": func(c *cluster) { c.machines[1].kill(); c.machines[1].start() },
		"erasure": func(c *cluster) { c.at(1).Forget(0); c.at(0).Forget(0) },
		"expiry":  func(*cluster) { time.Sleep(time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			eachPolicy(t, settings{size: 2, limits: smallPieces.limits}, func(c *cluster) {
				long := c.at(0).beginLong("long")
				<-long.prepared
				lose(c)
				if sent := c.at(0).countBytes(); long.propose() != replog.Done || sent.Load() < longSize {
					c.Errorf("the log has sent %d bytes", sent.Load())
				}
				c.expectEqual(1)
				time.Sleep(time.Minute)
				c.expectNoPieces()
			})
		})
	}
}

func TestPiecesOfADeposedLeaderGo(t *testing.T) {
	runCluster(t, smallPieces, func(c *cluster) {
		long := c.at(0).beginLong("long")
		<-long.prepared
		if c.elect(1); long.propose() != replog.Void {
			c.Error("a deposed leader has proposed its entry")
		}
		c.expectEqual(0)
		time.Sleep(time.Minute)
		c.expectNoPieces()
	})
}

func TestPreparedEntryOutlastsAPowerFailure(t *testing.T) {
	for seed := range uint64(5) {
		runCluster(t, smallPieces, func(c *cluster) {
			if c.at(0).beginLong("long").propose() != replog.Done {
				c.Fatal("the write has failed")
			}
			for _, m := range c.machines {
				m.cutPower(rand.New(rand.NewPCG(seed, 0)))
			}
			for _, m := range c.machines {
				m.start()
			}
			c.elect(1)
			c.expectEqual(1)
		})
	}
}
