package logged

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/flush"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// lagsAfter is how long a follower's read waits for its log, beside the round trips. A busy applier takes less for its backlog.
const lagsAfter = 40 * time.Millisecond

// Lag returns the time after which a follower leaves a read to the leader.
func Lag(v *quorum.View) time.Duration { return lagsAfter + 3*v.RoundTrip() }

// followerRead is a read that waits for its read index, and for the entries on its key. It is registered under an id, and the
// goroutine that removes that id owns it.
type followerRead struct {
	c       *Coordinator
	log     atomic.Pointer[replog.Log]
	request *op.Request
	key     replica.Key
	args    [][]byte
	mem     []byte
	mark    replog.Mark
	until   time.Duration // the uptime from which it waits for no leader
	// stored is the version that the store had at first, if hasStored is set; see op.Sight.WasCurrent.
	stored    vclock.Dot
	hasStored bool
}

// ReadAtFollower begins a read of this node's store, and reports whether it could. The turn has to end afterwards.
func (c *Coordinator) ReadAtFollower(v *quorum.View, r *op.Request) (hasBegun bool) {
	key := replica.Key{Token: ring.TokenOf(r.DB, r.Key), DB: r.DB, Name: r.Key}
	log, size := c.LogOf(v, r.DB, key.Token), inflight.SizeOf(r.Key, r.Args)
	if log == nil || size > inflight.MaxKept {
		return false
	}
	f := c.followerReads.Get().(*followerRead)
	f.log.Store(log)
	if f.request, f.key, f.hasStored = r, key, false; r.Sight != nil {
		f.peek()
	}
	mark, err := log.BeginKeyRead(key.Token, v.Ring.Q)
	if err != nil {
		f.free()
		return false
	}
	f.mem, f.key.Name, f.args = inflight.Keep(f.mem, r.Key, append(f.args[:0], r.Args...))
	if r.More, r.NeedsQuery = nil, false; !isServed(r) {
		c.node.CountRead(r)
	}
	id, ok := c.node.Waiters.Add(f, size)
	if !ok {
		f.free()
		c.node.Refuse(r, op.ErrOverloaded)
		return true
	}
	f.mark, f.until = mark, c.node.Uptime()+c.node.Timeout(r)/2
	f.await(id, Lag(v))
	return true
}

func (f *followerRead) await(id uint64, atMost time.Duration) {
	log, mark := f.log.Load(), f.mark
	f.c.node.Timers.Set(id, inflight.WakeDeadline, atMost)
	if outcome := log.Await(mark, f, id); outcome != replog.Pending {
		f.Decided(id, outcome)
	}
}

// peek notes the version in the store, which is committed. If it is still there after the read index, it is the current one now.
func (f *followerRead) peek() {
	local := f.c.node.Options.Replica
	s, ready, err := local.TryRead(f.key)
	defer local.Release(s)
	if f.request.Sight.WasCold, f.hasStored = !ready, ready && err == nil; f.hasStored {
		f.stored = s.Object.NewestDot()
	}
}

// Decided implements replog.Waiter.
func (f *followerRead) Decided(id uint64, o replog.Outcome) {
	c := f.c
	if !c.node.Waiters.Remove(id) {
		return
	}
	r, isCurrent := f.request, o == replog.Done && judge.AfterSync(c.node, f.key.Token) == 0
	if !isCurrent || !c.reads.ReadStore(c.node.View(), r, f.key, f.args) || f.log.Load().Status().HasHole {
		f.query(isCurrent)
		return
	}
	if r.Err, r.Needs = nil, flush.None; f.hasStored {
		r.Sight.WasCurrent = r.Sight.Event == f.stored
	}
	f.free()
	r.Done.Complete(r)
}

// Wake implements inflight.Waiter. The read becomes a query if this follower lags, or if its leader is silent. A leader that is
// only slow would get more work from that.
func (f *followerRead) Wake(id uint64, why inflight.Reason) {
	node := f.c.node
	if !node.Waiters.Remove(id) {
		return
	}
	f.log.Load().Abandon(f, id)
	if why == inflight.WakeDeadline && f.mayGoOn() {
		if id, ok := node.Waiters.AddBegun(f, len(f.mem)); ok {
			f.await(id, lagsAfter)
			return
		}
	}
	f.query(false)
}

// mayGoOn reports whether the read waits for a leader that is heard, or has no need to wait any more.
func (f *followerRead) mayGoOn() bool {
	node, log := f.c.node, f.log.Load()
	if leader := log.AwaitedLeader(f.mark); leader != 0 {
		return node.NoteOverdue(leader) >= liveness.Heard && node.Uptime() < f.until
	}
	return log.Check(f.mark) == replog.Done
}

// Lost implements inflight.Waiter. The read may be free by now.
func (f *followerRead) Lost(id uint64, node ring.NodeID) {
	if f.log.Load().Status().Leader == node {
		f.Wake(id, inflight.WakeRing)
	}
}

// Receive implements inflight.Waiter. The log has the messages.
func (*followerRead) Receive(uint64, ring.NodeID, *wire.Message) {}

// query goes on with a read that may wait. isCurrent lets it try this node's store first.
func (f *followerRead) query(isCurrent bool) {
	if !declines(f.request) {
		f.c.writes.StartQuery(f.request, queryOf(f.key, f.args, isCurrent))
	}
	f.free()
}

func (f *followerRead) free() {
	f.request = nil
	f.c.followerReads.Put(f)
}
