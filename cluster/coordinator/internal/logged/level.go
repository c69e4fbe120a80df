package logged

import (
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"math/bits"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/raft"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
)

// The log gives each request a majority. One that asks for more runs like any other, and its client's node then has the replicas
// of that level catch up: each applies all that is committed by then. So a read at the level one finds each write at the level
// all. A copy with a hole counts for no read, and for a write only if it has not jumped over it. The partner of a move has to answer
// a write too. With a hole it does so at once, because it catches up before it becomes a replica.
//
// A script may use any key, so it waits for all partitions.

// CatchUpMethod is the method of the wire.Branch that asks a node for that. Its body is
//
//	the number of partitions (2) ‖ the time at which a write has begun, or 0 for a read (8)
//	‖ for each partition: its number (2) ‖ 1 if the node is its partner, else 0 ‖ its commit index at that time, or 0 (8)
//
// Numbers are big endian.
const CatchUpMethod = 34

const questionHead, askedPartitionSize = 10, 11

// levelWait is a request on its way to a level above the majority.
type levelWait struct {
	c        *Coordinator
	level    op.Level
	done     op.Completer
	deadline deadline.Deadline
	request  *op.Request
	tokens   []ring.Token                  // of its keys; nil if it may use any
	began    hlc.Timestamp                 // 0 for a read
	commits  map[ring.Partition]raft.Index // as this node knew them then

	mu      sync.Mutex
	v       *quorum.View     // guarded by mu, once the request has succeeded
	tallies []partitionTally // likewise
	id      uint64           // likewise: of the questions that the tallies count
}

// partitionTally counts the replicas of a partition that have caught up.
type partitionTally struct {
	quorum.Tally
	partition ring.Partition
}

// AwaitLevel comes before a request begins. It holds back the reply until a level has caught up, or returns why that cannot be.
func (c *Coordinator) AwaitLevel(v *quorum.View, r *op.Request, level op.Level) error {
	w := &levelWait{c: c, level: level, done: r.Done, request: r, tokens: c.tokensOf(r)}
	if !w.countBy(v) {
		return op.ErrLevel
	}
	if writes(r) {
		w.noteBeginning()
	}
	for _, t := range w.tallies {
		if usable, _, unknown := v.Survey(t.partition); !t.MetBy(usable | unknown) {
			return op.ErrNoQuorum
		}
	}
	r.Done, r.AwaitsLevel = w, true
	return nil
}

// CatchUpLevel is AwaitLevel for a write that has succeeded already. It completes the request. No copy with a hole counts.
func (c *Coordinator) CatchUpLevel(r *op.Request, level op.Level) {
	w := &levelWait{c: c, level: level, done: r.Done, request: r, tokens: c.tokensOf(r), began: 1}
	w.Complete(r)
}

// noteBeginning comes before a write runs.
func (w *levelWait) noteBeginning() {
	o := &w.c.node.Options
	w.began, w.commits = o.Clock.Present(time.Now()), make(map[ring.Partition]raft.Index)
	for _, t := range w.tallies {
		if log := o.Logs.Of(t.partition); log != nil {
			w.commits[t.partition] = log.Progress().Commit
		}
	}
}

// tokensOf returns levelWait.tokens.
func (c *Coordinator) tokensOf(r *op.Request) (tokens []ring.Token) {
	add := func(db uint8, key []byte) { tokens = append(tokens, ring.TokenOf(db, key)) }
	if r.Op != op.Transaction {
		add(r.DB, r.Key)
	} else if isOpen, _ := c.writes.Programs().Keys(r.Args, add); isOpen {
		return nil
	}
	return tokens
}

// partitions returns those of the request in a ring.
func (w *levelWait) partitions(r *ring.Ring) (all []ring.Partition) {
	for _, t := range w.tokens {
		all = append(all, r.PartitionOf(t))
	}
	for p := 0; w.tokens == nil && p < r.Q; p++ {
		all = append(all, ring.Partition(p))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// countBy begins the tallies, and reports whether the view has enough replicas for them.
func (w *levelWait) countBy(v *quorum.View) (isPossible bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	newTally := quorum.NewReadTally
	if writes(w.request) {
		newTally = quorum.NewWriteTally
	}
	w.v, w.id, w.tallies = v, 0, nil
	for _, p := range w.partitions(v.Ring) {
		tally, isPossible := newTally(w.level, &v.Placements[p])
		if !isPossible {
			return false
		}
		w.tallies = append(w.tallies, partitionTally{tally, p})
	}
	return true
}

// Complete implements op.Completer.
func (w *levelWait) Complete(r *op.Request) {
	node := w.c.node
	if r.Done, r.AwaitsLevel = w.done, false; r.Err != nil {
		r.Done.Complete(r)
		return
	}
	levels, timeout := node.LevelsAndTimeout(r.Effective, r.Op.Write)
	w.deadline = node.Deadline(time.Now(), timeout, levels.Limit)
	w.ask()
}

// ask asks the replicas of the present ring. The caller owns the wait.
func (w *levelWait) ask() {
	node, v, now := w.c.node, w.c.node.View(), time.Now()
	left, patience := w.deadline.Left(now), w.deadline.Patience(now)
	if left <= 0 || !w.countBy(v) {
		w.end(op.ErrTimeout)
		return
	}
	questions := w.questions()
	w.mu.Lock()
	id, ok := node.Waiters.AddBegun(w, len(w.request.Out))
	w.id = id
	if w.mu.Unlock(); !ok {
		w.end(op.ErrTimeout)
		return
	}
	node.Timers.Set(id, inflight.WakeDeadline, left)
	for _, to := range slices.Sorted(maps.Keys(questions)) {
		m := wire.Message{Kind: wire.Branch, Method: CatchUpMethod, ID: id, Timeout: patience, Body: questions[to]}
		if to == v.Self {
			w.c.catchUp(&m, func(ok bool) { w.note(id, to, ok) })
		} else if node.Send(to, v, &m) != nil {
			w.note(id, to, false)
		}
	}
}

// questions returns the body of the message for each node. The caller owns the wait.
func (w *levelWait) questions() map[ring.NodeID][]byte {
	bodies := make(map[ring.NodeID][]byte)
	for _, t := range w.tallies {
		place := &w.v.Placements[t.partition]
		asked := place.All()
		if writes(w.request) {
			asked = place.Writers()
		}
		for ; asked != 0; asked &= asked - 1 {
			pos := bits.TrailingZeros64(asked)
			id := w.v.IDAt(t.partition, pos)
			if bodies[id] == nil {
				bodies[id] = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(nil, uint16(w.v.Ring.Q)), uint64(w.began))
			}
			bodies[id] = append(binary.BigEndian.AppendUint16(bodies[id], uint16(t.partition)), flag(pos == place.N))
			bodies[id] = binary.BigEndian.AppendUint64(bodies[id], uint64(w.commits[t.partition]))
		}
	}
	return bodies
}

func flag(isSet bool) byte {
	if isSet {
		return 1
	}
	return 0
}

// note takes the outcome at a node.
func (w *levelWait) note(id uint64, from ring.NodeID, ok bool) {
	w.mu.Lock()
	if id != w.id {
		w.mu.Unlock()
		return
	}
	isMet, isHopeless := true, false
	for i := range w.tallies {
		t := &w.tallies[i]
		if pos := w.v.ReplicaPosition(t.partition, from); pos >= 0 && ok {
			t.OK |= 1 << uint(pos)
		} else if pos >= 0 {
			t.Bad |= 1 << uint(pos) &^ t.OK
		}
		isMet, isHopeless = isMet && t.Met(), isHopeless || t.Hopeless()
	}
	w.mu.Unlock()
	switch {
	case !isMet && !isHopeless, !w.c.node.Waiters.Remove(id):
	case isMet:
		w.end(nil)
	case writes(w.request):
		w.end(op.ErrTimeout)
	default:
		w.end(op.ErrNoQuorum)
	}
}

// Receive implements inflight.Waiter.
func (w *levelWait) Receive(id uint64, from ring.NodeID, m *wire.Message) {
	if m.Status != wire.WrongEpoch {
		w.note(id, from, m.Status == wire.OK)
	} // else the newer ring wakes the wait
}

// Lost implements inflight.Waiter.
func (w *levelWait) Lost(id uint64, node ring.NodeID) { w.note(id, node, false) }

// Wake implements inflight.Waiter. A patient request goes on waiting while its level can be reached, up to its limit.
func (w *levelWait) Wake(id uint64, _ inflight.Reason) {
	node, now := w.c.node, time.Now()
	v := node.View()
	w.mu.Lock()
	if slices.ContainsFunc(w.tallies, func(t partitionTally) bool { return v.Changed(t.partition, w.v) }) {
		w.mu.Unlock()
		w.askAgain(id)
		return
	}
	late, mayBeMet := w.late(v)
	if mayBeMet {
		w.deadline.AwaitHeard(now)
	}
	left := w.deadline.Left(now)
	w.mu.Unlock()
	for _, to := range late {
		node.NoteOverdue(to)
	}
	if waits := left > inflight.Tick && node.Timers.Set(id, inflight.WakeDeadline, left); !waits && node.Waiters.Remove(id) {
		w.end(op.ErrTimeout)
	}
}

// late returns the other nodes that may still answer, and whether these suffice. The caller holds mu.
func (w *levelWait) late(v *quorum.View) (ids []ring.NodeID, mayBeMet bool) {
	mayBeMet = true
	for _, t := range w.tallies {
		usable, _ := v.Reachable(t.partition)
		late := usable & v.Placements[t.partition].Writers() &^ t.OK
		for mayBeMet = mayBeMet && t.MetBy(t.OK|late&^t.Bad); late != 0; late &= late - 1 {
			if id := v.IDAt(t.partition, bits.TrailingZeros64(late)); id != v.Self && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids, mayBeMet
}

// askAgain follows a change of the replicas.
func (w *levelWait) askAgain(id uint64) {
	if node := w.c.node; node.Waiters.Remove(id) {
		w.deadline.AwaitHeard(time.Now())
		w.ask()
	}
}

func (w *levelWait) end(err error) {
	r := w.request
	if r.Err = err; err != nil {
		if r.Out = r.Out[:0]; r.More != nil {
			r.More.Close()
			r.More = nil
		}
		w.c.node.Metrics.Count(err)
	}
	r.Done.Complete(r)
}

// AcceptCatchUp takes a message with CatchUpMethod.
func (c *Coordinator) AcceptCatchUp(v *quorum.View, from ring.NodeID, m *wire.Message) {
	reply := wire.Message{Kind: wire.WriteReply, ID: m.ID, Needs: flush.None}
	c.catchUp(m, func(ok bool) {
		if !ok {
			reply.Status = wire.Timeout
		}
		_ = c.node.Send(from, v, &reply) // the other node notices a lost connection
	})
}

// catchUp does what a message with CatchUpMethod asks for. It does not block.
func (c *Coordinator) catchUp(m *wire.Message, then func(ok bool)) {
	if len(m.Body) < questionHead || (len(m.Body)-questionHead)%askedPartitionSize != 0 {
		then(false)
		return
	}
	timeout, flusher := m.Timeout, c.node.Options.Flusher
	partitions, began := int(binary.BigEndian.Uint16(m.Body)), hlc.Timestamp(binary.BigEndian.Uint64(m.Body[2:]))
	asked := slices.Clone(m.Body[questionHead:])
	hasBegun := c.node.Tasks.Go(0, func() {
		ctx, cancel := context.WithTimeout(c.node.Tasks.Context(), timeout)
		defer cancel()
		err := c.catchUpOnce(ctx, asked, began)
		for ; err == raft.ErrHole && ctx.Err() == nil; err = c.catchUpOnce(ctx, asked, began) {
			time.Sleep(lagsAfter)
		}
		if c.node.View().Ring.Q > partitions { // the logs have only halves of the partitions now
			return // the newer ring wakes the wait
		}
		if err == nil && partitions > 1 { // a transaction on several partitions is answered after its votes
			c.node.AwaitEffects()
		}
		if err == nil && began != 0 {
			err = flusher.Wait(flusher.Resolve(flush.All))
		}
		then(err == nil)
	})
	if !hasBegun {
		then(false)
	}
}

// catchUpOnce lets the logs of a question catch up. A node that has yet to get the sender's ring has only holes.
func (c *Coordinator) catchUpOnce(ctx context.Context, asked []byte, began hlc.Timestamp) error {
	var logs []*replog.Log
	questions := make(map[*replog.Log][]byte)
	for p := range slices.Chunk(asked, askedPartitionSize) {
		if log := c.node.Options.Logs.Of(ring.Partition(binary.BigEndian.Uint16(p))); log != nil {
			logs, questions[log] = append(logs, log), p
		} else if p[2] != 1 {
			return raft.ErrHole
		}
	}
	return cmp.Or(replog.AtOnce(logs, func(log *replog.Log) error {
		isPartner, commit := questions[log][2] == 1, raft.Index(binary.BigEndian.Uint64(questions[log][3:]))
		if began != 0 && !isPartner {
			return log.CatchUpSince(ctx, replog.Beginning{Time: began, After: commit})
		}
		switch err := log.CatchUp(ctx); {
		case err != raft.ErrHole:
			return err
		case isPartner:
			return nil
		case c.node.Owner.Lacks(log.Partition())&owner.LacksPast != 0: // a fill takes too long to wait for
			return op.ErrNoQuorum
		}
		return raft.ErrHole
	})...)
}
