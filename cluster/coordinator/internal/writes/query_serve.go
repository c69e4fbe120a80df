package writes

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/storage/recycle"
)

const (
	// replyIdle is how long the rest of a reply waits for the request of its next page. Its snapshot
	// keeps the engine from freeing space.
	replyIdle = time.Minute
	// maxReplies bounds the unfinished replies. Each holds some hundred KiB.
	maxReplies = 1024
)

var errReplyGone = errors.New("the rest of a long reply was not read in time")

// queries are the queries of this node's clients, and the replies that this node has begun.
type queries struct {
	count   atomic.Int64  // that wait or run
	running chan struct{} // holds a token for each that runs
	views   viewRounds

	mu      sync.Mutex
	replies map[uint64]*reply // guarded by mu; those that wait for a request
}

// reply is the reply to a query, which is written from a view of the key. Or it is the rest of the reply
// of a transaction, and has only pages.
type reply struct {
	pages  op.Pages
	view   *replica.View
	object *vclock.Object
	copy   *collection.Copy
	rest   op.Emission
	expiry *time.Timer
	// now is the time of the read. It is that of a strict leader that has confirmed the view, if one has.
	now int64
}

func (r *reply) close() {
	if r != nil && r.view != nil {
		r.view.Close()
	}
	if r != nil && r.pages != nil {
		r.pages.Close()
	}
}

// nextPage returns the next page of a reply. It blocks.
func (r *reply) nextPage(ctx context.Context) (page []byte, err error) {
	if r.pages == nil {
		err = collection.Try(func() { page = r.rest.Write(op.GrowPage(nil), r.copy, true) })
		return page, r.view.Check(err)
	}
	page, last, err := r.pages.Next(ctx)
	if last {
		r.pages = nil
	}
	return page, err
}

// park keeps a reply until take, and returns its id, or 0 if there is no room for a new one.
func (q *queries) park(id uint64, r *reply) uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if id == 0 && len(q.replies) < maxReplies {
		id = rand.Uint64() | 1
	}
	if id != 0 {
		q.replies[id], r.expiry = r, time.AfterFunc(replyIdle, func() { q.take(id).close() })
	}
	return id
}

// take returns a parked reply, or nil.
func (q *queries) take(id uint64) *reply {
	q.mu.Lock()
	defer q.mu.Unlock()
	r := q.replies[id]
	if r != nil {
		r.expiry.Stop()
		delete(q.replies, id)
	}
	return r
}

// KeepRest keeps the rest of a transaction's reply. It returns the number of its ticket, or 0 if there is no room.
func (c *Coordinator) KeepRest(rest op.Pages) uint64 {
	return c.queries.park(0, &reply{pages: rest})
}

// DropRest reverses KeepRest.
func (c *Coordinator) DropRest(number uint64) { c.queries.take(number).close() }

// ServeQuery serves a query of another node.
func (c *Coordinator) ServeQuery(_ context.Context, from ring.NodeID, request []byte) ([]byte, error) {
	var q wire.Message
	if _, err := q.Decode(request); err != nil {
		return nil, err
	}
	a, err := c.answerQuery(c.node.Options.Ops[string(q.Op)], &q, nil)
	if err == op.ErrChanging {
		c.node.Redirect(c.node.View().Ring.PartitionOf(q.Token), from)
	}
	if a.Kind = wire.WriteReply; err != nil {
		a.Status, a.Body = message.StatusOf(err), []byte(err.Error())
	}
	defer recycle.Release(a.Body)
	return wire.Append(nil, &a), nil
}

// answerQuery returns the first or the next page of a reply. The first one uses the memory of out. It blocks.
func (c *Coordinator) answerQuery(operation *op.Op, q *wire.Message, out []byte) (a wire.Message, err error) {
	r, id := new(reply), uint64(0)
	if q.Kind == wire.Write {
		a, err = c.beginReply(r, operation, q, out)
	} else if r, id = c.queries.take(q.ID), q.ID; r == nil || q.Flags&queryClose != 0 {
		err = errReplyGone
	} else {
		a.Body, err = r.nextPage(c.node.Tasks.Context())
	}
	if err == nil && (r.rest.More() || r.pages != nil) {
		if a.ID = c.queries.park(id, r); a.ID != 0 {
			return a, nil
		}
		err = op.ErrOverloaded
	}
	r.close()
	return a, message.StoreError(err)
}

// beginReply runs the operation of a query.
func (c *Coordinator) beginReply(r *reply, operation *op.Op, q *wire.Message, out []byte) (a wire.Message, err error) {
	v, key := c.node.View(), replica.Key{Token: q.Token, DB: q.DB, Name: q.Key}
	switch {
	case v == nil, operation == nil, operation.Write:
		return a, op.ErrNoQuorum
	case v.Local[v.Ring.PartitionOf(q.Token)] < 0:
		return a, op.ErrChanging
	}
	log := c.logs.LogOf(v, key.DB, key.Token)
	switch {
	case log == nil, q.Flags&queryPending == 0, c.node.MixesKeys(v):
		err = c.openView(v, r, key, q)
	case q.Flags&queryIfAgreed != 0:
		err = c.openFollowerView(v, log, r, key, q)
	default:
		err = c.openLoggedView(log, r, key, q)
	}
	if err != nil {
		return a, err
	}
	call := op.Run{Call: op.Call{Args: q.Args, Key: q.Key, DB: q.DB, Proto: q.Proto, ClusterID: v.Ring.ClusterID, Out: out[:0]}}
	if call.OpenWith(r.view, nil); q.Flags&queryPaged != 0 {
		call.OpenWith(r.view, &r.rest)
	}
	call.Load(r.object, r.now, nil)
	if call.Exists {
		a.Flags = queryFound
	}
	err = r.view.Check(call.Do(operation))
	r.copy, a.Body = call.Opened(), call.Out
	if flusher := c.node.Options.Flusher; err == nil && !c.logs.Covers(v, key.DB) {
		err = flusher.Wait(flusher.Of(uint64(q.Token)))
	}
	return a, err
}

// openView gives a reply a view that may answer a query, and its time.
func (c *Coordinator) openView(v *quorum.View, r *reply, key replica.Key, q *wire.Message) (err error) {
	isSource := c.node.IsSourceOf(key)
	if !isSource && q.Flags&queryPending == 0 { // else the confirmation gets the key, as a strict write does
		return op.ErrNoQuorum
	}
	r.view = c.node.Options.Replica.NewView(key)
	if r.object, err = r.view.Load(); err != nil {
		return err
	}
	now := time.Now().UnixMilli()
	if r.object.Term != 0 {
		now = c.node.Millis(time.Now())
	}
	isAgreed := r.object.Digest() == q.ID || len(v.Ring.Members) == 1
	if c.node.MixesKeys(v) { // its log has decided on a strict record, so no quorum is needed for some value
		isAnyCopy := r.object.Term != 0 && !op.Level(q.R).IsMajority(v.Ring.EffectiveN()) && q.Flags&queryIfAgreed == 0
		isAgreed = (isAgreed || isAnyCopy) && q.Flags&queryPending == 0
	}
	promise := judge.Committed // the read that has agreed on the record has judged all but its expiry
	if op.Mode(q.Mode) == op.Strict {
		promise = judge.Linearizable
	}
	if !isSource || !isAgreed || judge.Judge(judge.AtTime(c.node, r.object, now), promise) != judge.Answers {
		if q.Flags&queryIfAgreed != 0 {
			return reads.ErrHeadsDiffer
		}
		switch log := c.logs.LogOf(v, key.DB, key.Token); {
		case log == nil:
			err = c.confirmView(v, r, key, q)
		case c.node.MixesKeys(v):
			err = c.openMixedView(v, log, r, key, q)
		default:
			err = c.openLoggedView(log, r, key, q)
		}
	}
	r.now = cmp.Or(r.now, now)
	return err
}

// openMixedView is the end of openView for a key that may be logged.
func (c *Coordinator) openMixedView(v *quorum.View, log *replog.Log, r *reply, key replica.Key, q *wire.Message) error {
	if r.object.Term != 0 {
		return c.openLoggedView(log, r, key, q)
	}
	if err := c.confirmView(v, r, key, q); err != nil || r.now == 0 {
		return err
	}
	stored, err := r.view.Load() // the confirmation has turned to the log, and may have seen its overlay
	if err != nil || stored.Term == 0 && stored.NewestDot() == r.object.NewestDot() {
		r.object = stored
		return err
	}
	return c.openLoggedView(log, r, key, q)
}

// awaitReadIndex reports whether the store of a follower has got all acknowledged writes of a key in time.
func (c *Coordinator) awaitReadIndex(v *quorum.View, log *replog.Log, t ring.Token) bool {
	ctx, cancel := context.WithTimeout(c.node.Tasks.Context(), logged.Lag(v))
	defer cancel()
	mark, err := log.BeginKeyRead(t, v.Ring.Q)
	return err == nil && log.Wait(ctx, mark) == replog.Done
}

// openFollowerView is openView for a follower of a replicated log. After an error the leader has to answer.
func (c *Coordinator) openFollowerView(v *quorum.View, log *replog.Log, r *reply, key replica.Key, q *wire.Message) (err error) {
	isCurrent := q.Flags&queryCurrent != 0 || c.awaitReadIndex(v, log, key.Token)
	if !isCurrent || judge.AfterSync(c.node, key.Token) != 0 {
		return op.ErrChanging
	}
	r.view, r.now = c.node.Options.Replica.NewView(key), c.node.Millis(time.Now())
	if r.object, err = r.view.Load(); err == nil && (log.Status().HasHole || judge.AtTime(c.node, r.object, r.now) != 0) {
		return op.ErrChanging
	}
	return err
}

// openLoggedView is openView for a key with a replicated log. A write without an effect confirms the term first, and ends a
// value that has expired. The view then has that version or a later one, which is committed too.
func (c *Coordinator) openLoggedView(log *replog.Log, r *reply, key replica.Key, q *wire.Message) (err error) {
	ctx, cancel := context.WithTimeout(c.node.Tasks.Context(), queryWithin)
	defer cancel()
	for ctx.Err() == nil {
		note := &op.Op{Write: true, Run: func(call *op.Call) { r.now = call.Now }}
		if err := c.confirm(note, key, levelsOfQuery(q), queryPending, time.Now()); err != nil {
			return err
		}
		r.close()
		log.Hurry()
		if r.view, err = log.Store().NewView(ctx, key); err != nil {
			break
		}
		if r.object, err = r.view.Load(); err != nil {
			return err
		}
		if _, deadline := r.object.Shown(); !vclock.Expired(deadline, r.now) {
			return nil
		}
	}
	return op.ErrTimeout
}
