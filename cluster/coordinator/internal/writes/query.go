package writes

import (
	"cmp"
	"context"
	"errors"
	"math/bits"
	"slices"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/coordinator/internal/repeat"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/budget"
)

// A query is a read of a large collection that the client's node cannot answer at once: it has no
// copy, the pages are on its disk, the reply is long, or the replicas differ. The operation runs on a
// snapshot at one replica, on a goroutine.
//
// A query travels as a wire.Write whose ID is the digest of the head that R replicas have reported,
// or 0. The answer is a wire.WriteReply with a page of the reply. Its ID names the rest, or is 0. A
// wire.Ping with that ID asks for the next page.
const (
	// queryPaged on a query: the reply may come in pages.
	queryPaged wire.Flags = 1 << iota
	// queryIfAgreed on a query: run only if the copy has the digest.
	queryIfAgreed
	// queryFound on an answer: the key exists.
	queryFound
	// queryClose on the request for a page: the rest is not needed.
	queryClose
	// queryPending on a query: the leader has to answer, even if it is being filled. A transaction may be about to make
	// the key strict, or no query can take its lead away. R must be a majority, since the leader adopts what it reads.
	queryPending
	// queryInsists on a query: no replica that the sender can reach has the lead, so the receiver is to get it.
	queryInsists
	// queryPatient on a query: its sender waits for nodes that are heard.
	queryPatient
	// queryCurrent beside queryIfAgreed: see reads.Query.IsCurrent.
	queryCurrent
)

const (
	// runningQueries bounds the queries of this node's clients that run at the same time, and so the
	// memory of their first pages. maxQueries bounds those that wait, too.
	runningQueries = 32
	maxQueries     = 16384
	// queryWithin bounds the run of an operation once its quorum has answered, and each further page.
	// It suffices to search a list of many millions.
	queryWithin = 30 * time.Second
)

// Rest returns the pages that a ticket names.
func (c *Coordinator) Rest(t op.Ticket) op.Pages { return &replyRest{c, t.Node, t.Number} }

// StartQuery continues a client's read as a query. It copies key and arguments. A query may wait behind the
// writes of its key, so it has at least their time. That of a strict key has no more, unless the key is large.
func (c *Coordinator) StartQuery(r *op.Request, read reads.Query) { c.startQuery(r, read, false) }

// startQuery begins an attempt. lackedLead says that no replica has led in the last one.
func (c *Coordinator) startQuery(r *op.Request, read reads.Query, lackedLead bool) {
	key, strict := read.Key, read.Strict
	if c.queries.count.Add(1) > maxQueries {
		c.queries.count.Add(-1)
		c.node.Refuse(r, op.ErrOverloaded)
		return
	}
	levels, timeout := c.node.LevelsAndTimeout(r.Effective, strict)
	_, ofWrites := c.node.LevelsAndTimeout(r.Effective, true)
	timeout = max(timeout, ofWrites)
	q := &wire.Message{
		Kind: wire.Write, ID: read.Agreed, Token: key.Token, DB: key.DB, Op: r.Op.WireName(), Proto: r.Proto,
		R: int16(levels.R), Mode: uint8(levels.Mode), Timeout: timeout,
	}
	if _, q.Key, q.Args = inflight.Keep(nil, key.Name, slices.Clone(read.Args)); r.Paged {
		q.Flags = queryPaged
	}
	if levels.Limit > 0 {
		q.Flags |= queryPatient
	}
	if read.IsCurrent {
		q.Flags |= queryCurrent
	}
	if read.Pending {
		q.Flags |= queryPending
	}
	if lackedLead && (strict || levels.Mode == op.Strict) {
		c.insist(q)
	}
	if read.Large || !strict {
		timeout += queryWithin
	}
	now := time.Now()
	r.Submitted = c.node.UptimeAt(now)
	c.node.Options.Collections.Go(now.Add(max(timeout, levels.Limit)), func(ctx context.Context) { c.runQuery(ctx, r, q, read) })
}

// runQuery makes one attempt, and completes the request unless it gets another.
func (c *Coordinator) runQuery(ctx context.Context, r *op.Request, q *wire.Message, read reads.Query) {
	defer c.node.Options.EndTurn()
	epoch, strict := c.node.View().Epoch, read.Strict
	if strict && !startsHere(q) {
		c.node.Metrics.StrictLeaderReads.Add(1)
	}
	err := c.queryWithMemory(ctx, r, q)
	c.queries.count.Add(-1)
	if err != nil && c.repeatQuery(r, q, read, epoch, err) {
		return
	}
	if r.Err = err; err == op.ErrChanging && (strict || op.Mode(q.Mode) == op.Strict) { // no replica leads
		r.Err = op.ErrNoQuorum
	}
	r.Needs = flush.None // answerQuery has waited
	c.node.Metrics.Count(r.Err)
	r.Done.Complete(r)
}

func (c *Coordinator) repeatQuery(r *op.Request, q *wire.Message, read reads.Query, epoch ring.Epoch, err error) bool {
	if err == message.ErrExpiring {
		op.NoteIdle(r)
	}
	again := func(next *op.Request) { c.startQuery(next, read.In(next), err == op.ErrChanging) }
	return c.repeats.Take(repeat.Failure{Request: r, Key: q.Key, Args: q.Args, Epoch: epoch, Err: err, NeedsLeader: read.Strict, Again: again})
}

// insist follows an attempt in which no replica has had the lead of a strict key. That may be because the leader is
// being filled. Then another replica takes the lead, or the leader has to answer.
func (c *Coordinator) insist(q *wire.Message) {
	leaderStays := c.node.HasElections() || c.isBusyWith(q.Token)
	if v := c.node.View(); !leaderStays {
		q.Flags |= queryInsists
	} else if c.node.IsLinearizable(v, v.Ring.PartitionOf(q.Token), op.Mode(q.Mode), op.Level(q.R)) {
		q.Flags |= queryPending
	}
}

// query asks one replica after another. The local copy comes first if it has the agreed head.
// Otherwise the soft primary does, because it can make the writes of the key wait for a moment. ErrChanging says that
// another round may succeed, so a later replica without a copy or a quorum does not hide it.
func (c *Coordinator) query(ctx context.Context, r *op.Request, q *wire.Message) (err error) {
	v := c.node.View()
	partition := v.Ring.PartitionOf(q.Token)
	if local := *q; startsHere(q) && v.Local[partition] >= 0 {
		if local.Flags |= queryIfAgreed; c.queryAt(ctx, v.Self, r, &local) == nil {
			return nil
		}
	}
	if c.logs.Covers(v, q.DB) {
		c.awaitReach(ctx, v, partition)
	}
	usable, prompt := v.Reachable(partition)
	place := &v.Placements[partition]
	for usable &= place.All() & place.Scope(op.Level(q.R)); usable != 0; {
		pos := c.node.FirstToAsk(v, partition, usable, prompt)
		usable &^= 1 << uint(pos)
		switch last := c.queryAt(ctx, v.IDAt(partition, pos), r, q); {
		case last == nil, last == message.ErrExpiring, errors.Is(last, op.ErrTimeout):
			return last
		case !errors.Is(err, op.ErrChanging), !errors.Is(last, op.ErrNoQuorum):
			err = last
		}
	}
	return cmp.Or(err, op.ErrNoQuorum)
}

// startsHere reports whether the local copy may be able to answer a query without the leader.
func startsHere(q *wire.Message) bool { return q.ID != 0 || q.Flags&queryCurrent != 0 }

// awaitReach waits while a node that has just started knows too little to tell whether a partition has a majority.
func (c *Coordinator) awaitReach(ctx context.Context, v *quorum.View, p ring.Partition) {
	for {
		changed, all := c.node.ReachChanged(), v.Placements[p].All()
		if usable, _, unknown := v.Survey(p); unknown&all == 0 || 2*bits.OnesCount64(usable&all) > v.Placements[p].N {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// queryAt lets one node answer a request.
func (c *Coordinator) queryAt(ctx context.Context, id ring.NodeID, r *op.Request, q *wire.Message) error {
	a, err := c.askQuery(ctx, id, r.Op, q, r.Out)
	if err != nil {
		return err
	}
	if r.Out, r.Found = a.Body, a.Flags&queryFound != 0; a.ID != 0 {
		r.More = &replyRest{c, id, a.ID}
	}
	return nil
}

func (c *Coordinator) askQuery(ctx context.Context, id ring.NodeID, operation *op.Op, q *wire.Message, out []byte) (a wire.Message, err error) {
	if id == c.node.Options.Self {
		return c.answerQuery(operation, q, out)
	}
	answer, err := c.node.Options.Collections.AskQuery(ctx, id, wire.Append(nil, q))
	if err == nil {
		_, err = a.Decode(answer)
	}
	switch {
	case err == nil:
		return a, message.ErrorOf(&a)
	case ctx.Err() != nil:
		return a, op.ErrTimeout
	}
	return a, op.ErrNoQuorum
}

// replyRest implements Pages.
type replyRest struct {
	c    *Coordinator
	node ring.NodeID
	id   uint64
}

func (p *replyRest) Next(ctx context.Context) (page []byte, last bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryWithin)
	defer cancel()
	a, err := p.c.askQuery(ctx, p.node, nil, &wire.Message{Kind: wire.Ping, ID: p.id}, nil)
	return a.Body, a.ID == 0, err
}

func (p *replyRest) Close() {
	p.c.node.Options.Collections.Go(time.Now().Add(queryWithin), func(ctx context.Context) {
		_, _ = p.c.askQuery(ctx, p.node, nil, &wire.Message{Kind: wire.Ping, ID: p.id, Flags: queryClose}, nil) // else it expires
	})
}

// queryWithMemory runs a query, and repeats it while a node is short of memory. Other queries run meanwhile.
func (c *Coordinator) queryWithMemory(ctx context.Context, r *op.Request, q *wire.Message) error {
	hasTried := false
	return budget.Retry(ctx, func() error {
		if hasTried && budget.TryReserve(budget.Large-1) != nil { // an attempt would read the record for nothing
			return budget.ErrShort
		}
		hasTried = true
		c.queries.running <- struct{}{}
		defer func() { <-c.queries.running }()
		r.Out = r.Out[:0]
		return c.query(ctx, r, q)
	})
}

// isBusyWith reports whether slow work gets on, and all replicas of a key can be reached. The leader is then among
// those that have refused a query. It may only be waiting for that work, which would fail if it lost its lead.
func (c *Coordinator) isBusyWith(t ring.Token) bool {
	v := c.node.View()
	p := v.Ring.PartitionOf(t)
	usable, _ := v.Reachable(p)
	hasAskedAll := v.Placements[p].All()&^usable == 0
	return hasAskedAll && c.node.GetsOn(time.Now())
}
