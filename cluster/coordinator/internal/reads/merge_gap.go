package reads

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// gaps has the strict collections and the streams of which this replica has missed a part. It pulls such a
// collection from its writer. Later parts wait meanwhile, so that the copy catches up however busy the key is.
type gaps struct {
	pulls sync.Map // by message.KeyName: a channel that is closed when the pull ends

	mu      sync.Mutex
	waiting map[message.KeyName][]*mergeTask // guarded by mu; in order of arrival
	bytes   int                              // guarded by mu
}

const (
	// maxGaps bounds the collections that are pulled at a time, and maxGapBytes the parts that wait.
	// Further parts are refused, and hints or anti-entropy bring them.
	maxGaps     = 64
	maxGapBytes = 64 << 20
	// gapTaskSize is about the memory of a waiting part without its bytes.
	gapTaskSize = 1 << 10
	// maxPulls is how often one part waits for the same key.
	maxPulls = 3
	// pullWithin bounds a pull, and pullStepWithin each of its requests.
	pullWithin     = time.Hour
	pullStepWithin = 5 * time.Second
)

// HasGaps reports whether this node is fetching a collection of which it has missed a part.
func (c *Coordinator) HasGaps() bool {
	c.gaps.mu.Lock()
	defer c.gaps.mu.Unlock()
	return len(c.gaps.waiting) > 0
}

// awaitGap lets a part wait until the copy has what it builds on. It returns false if it cannot.
func (t *mergeTask) awaitGap() bool {
	if t.finished != nil || t.pulls == maxPulls {
		return false
	}
	t.pulls++
	t.Keep()
	if t.isShipped && t.flags&wire.NoAck == 0 { // a late answer would make the line seem full, and cause the next gap
		t.c.node.Reject(t.from, &wire.Message{Kind: wire.Replicate, ID: t.id, Token: t.key.Token}, wire.Failed, replica.ErrGap.Error())
		t.flags |= wire.NoAck
	}
	c, g, key, name := t.c, &t.c.gaps, t.key, message.KeyName{DB: t.key.DB, Name: string(t.key.Name)}
	g.mu.Lock()
	defer g.mu.Unlock()
	_, pulling := g.waiting[name]
	if g.bytes >= maxGapBytes || !pulling && len(g.waiting) == maxGaps {
		return false
	}
	g.waiting[name], g.bytes = append(g.waiting[name], t), g.bytes+t.Size()+gapTaskSize
	if !pulling {
		key.Name = bytes.Clone(key.Name)
		c.node.Options.Collections.Go(time.Now().Add(pullWithin), func(ctx context.Context) { c.closeGap(ctx, key, name) })
	}
	return true
}

// take takes all parts that wait. If there are none, the gap is closed.
func (g *gaps) take(name message.KeyName) []*mergeTask {
	g.mu.Lock()
	defer g.mu.Unlock()
	waiting := g.waiting[name]
	if g.waiting[name] = nil; len(waiting) == 0 {
		delete(g.waiting, name)
	}
	return waiting
}

// closeGap pulls a collection, and merges the parts that have waited. Those that arrive meanwhile mostly fit then.
// One that does not gets another pull, so no part is refused unless pulls after its arrival were in vain.
func (c *Coordinator) closeGap(ctx context.Context, key replica.Key, name message.KeyName) {
	hasPulled := false
	needsPull := func(t *mergeTask) bool { return !hasPulled || t.pulls > 1 }
	for parts := c.gaps.take(name); len(parts) > 0; parts = c.gaps.take(name) {
		if slices.ContainsFunc(parts, needsPull) {
			hasPulled = true
			c.pullFromWriter(ctx, key, parts[len(parts)-1].from) // earlier parts may be those of a dead leader
		}
		for _, t := range parts {
			c.mergeAgain(ctx, t)
		}
	}
}

// pullFromWriter is Pull for a gap. It pauses after a failure, because a busy key asks for the next one at once.
func (c *Coordinator) pullFromWriter(ctx context.Context, key replica.Key, from ring.NodeID) {
	c.awaitArriving(from)
	c.node.Metrics.Repairs.Add(1)
	if err := c.Pull(ctx, key, from, replica.MergeRule{}); err != nil {
		c.node.Options.Logger.Debug().Bytes("key", key.Name).Err(err).Msg("a collection cannot be fetched from its writer")
		select {
		case <-time.After(inflight.RingWait):
		case <-ctx.Done():
		}
	}
}

// mergeAgain merges a part that has waited. It returns when that is done, because the next part builds on it.
func (c *Coordinator) mergeAgain(ctx context.Context, t *mergeTask) {
	c.gaps.mu.Lock()
	c.gaps.bytes -= t.Size() + gapTaskSize
	c.gaps.mu.Unlock()
	tried := make(chan struct{})
	t.tried = tried
	t.runAgain()
	c.node.Options.EndTurn()
	select {
	case <-tried:
	case <-ctx.Done():
	}
}

// runAgain follows a wait.
func (t *mergeTask) runAgain() {
	if t.many {
		t.c.mergeGroup(t)
	} else {
		t.c.node.Options.Replica.Do(t)
	}
}

// awaitArriving waits while a large message of a node arrives. It may be the missing part, which small ones overtake.
func (c *Coordinator) awaitArriving(from ring.NodeID) {
	for until := time.Now().Add(pullStepWithin); c.node.IsArriving(from) && time.Now().Before(until); {
		time.Sleep(inflight.Tick)
	}
}

// Pull is replica.Pull for a collection that may be strict. Such a pull stores nothing before its end, so
// it goes on when ctx ends, and the next caller finds less to do. A key has one pull at a time.
func (c *Coordinator) Pull(ctx context.Context, key replica.Key, from ring.NodeID, trust replica.MergeRule) error {
	key.Name = bytes.Clone(key.Name)
	name, ended := message.KeyName{DB: key.DB, Name: string(key.Name)}, make(chan struct{})
	peer := func(ctx context.Context, request []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, pullStepWithin)
		defer cancel()
		return c.node.Options.Collections.AskElements(ctx, from, request)
	}
	var err error
	for other := true; other; {
		var running any
		if running, other = c.gaps.pulls.LoadOrStore(name, ended); !other {
			c.node.Options.Collections.Go(time.Now().Add(pullWithin), func(ctx context.Context) {
				err = c.node.Options.Replica.Pull(key, func(request []byte) ([]byte, error) { return peer(ctx, request) }, trust)
				c.gaps.pulls.Delete(name)
				close(ended)
			})
		}
		select {
		case <-running.(chan struct{}):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return err
}
