package writes

import (
	"sync"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/flush"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/pieces"
	"kvstore/storage/prefetch"
	"kvstore/storage/recycle"
)

// forwardState says what a forwardOp waits for.
type forwardState uint8

const (
	forwardSent    forwardState = iota // the answer of the node that it was sent to
	forwardDelayed                     // nothing was done, and the write is to be routed again
)

// forwardOp is a client's write that runs at another node. While id is set, mu guards all fields.
// The goroutine that sets id to 0, under mu, owns the write from then on. Events that come late for
// the old id must not read any other field, because the next use may be changing it.
type forwardOp struct {
	c    *Coordinator
	mu   sync.Mutex
	id   uint64 // always guarded by mu
	to   ring.NodeID
	peer *quorum.Peer // of to
	req  *op.Request

	state       forwardState
	isOverdue   bool      // it has waited for liveness.PingEvery
	withdrawnAt time.Time // or zero; see forward_withdraw.go
	way         route
	since       time.Time // see nodestate.Awaited; or its last sign, if that is later
	key         []byte    // nil if the write cannot be routed again; else kept, like args
	args        [][]byte
	mem         []byte // has the bytes of key and args
	ridden      []byte // see KeepRiders
	room        commandRoom
	name        [lineage.NameSize]byte // memory for the message
}

func newForwardOp(c *Coordinator) *forwardOp {
	f := &forwardOp{c: c}
	f.args, f.mem = f.room.args[:0], f.room.mem[:0]
	return f
}

// forward sends a write to a member; see MemberAt. Its outcome is unknown if no answer comes.
// forward returns false if the member cannot be reached; then nothing
// was sent, and the caller keeps the request.
func (c *Coordinator) forward(r *op.Request, key []byte, args [][]byte, way route, member int) bool {
	f := c.forwards.Get().(*forwardOp)
	prefetch.Value(f)
	v := way.v
	index := v.MemberAt(way.partition, member)
	to := v.Ring.Members[index].ID
	f.mu.Lock()
	f.to, f.peer, f.req, f.way, f.withdrawnAt = to, v.Peers[index], r, way, time.Time{}
	f.isOverdue = false
	f.way.refused |= 1 << uint(member) // if the write comes back, the member has refused it
	size := inflight.SizeOf(key, args) // key and args may be in use for another request once the write is sent
	extra := deadline.SizeTime(size, len(args))
	f.since = way.now.Add(extra)
	id, ok := c.node.Waiters.Add(f, size)
	f.id = id
	if !ok {
		f.mu.Unlock()
		c.putForward(f)
		c.node.Refuse(r, op.ErrOverloaded)
		return true
	}
	m, timeout, l := c.node.GetMessage(), way.deadline.Left(way.now), way.levels
	m.Kind, m.ID, m.Timeout = wire.Write, id, timeout
	c.node.Stamp(m, f.peer, way.now)
	m.Token, m.DB, m.Key, m.Op, m.Args = way.token, r.DB, key, r.Op.WireName(), args
	m.Proto, m.R, m.W, m.Mode = r.Proto, int16(l.R), int16(l.W), c.node.ModeOf(l)
	m.Lineage = way.attempt.Append(f.name[:0])
	if v.Local[way.partition] >= 0 && c.node.ExpectsRefusal(way.now) {
		m.Flags |= wire.Refuses
	}
	if l.Limit > 0 {
		m.Flags, m.Timeout, m.Follows = m.Flags|wire.Patient, way.deadline.Patience(way.now), r.SendAs(id)
	}
	if way.once {
		m.Flags |= wire.Delegated
	}
	if member >= v.Placements[way.partition].N {
		m.Flags |= wire.Fallback
	}
	// The lock keeps a broken connection from completing the request while it is encoded. The
	// caller could reuse key and args then.
	err := c.node.Send(to, v, m)
	c.node.PutMessage(m)
	if err != nil {
		c.node.Waiters.Remove(id)
		f.id = 0
	} else {
		f.keep(key, args)
	}
	f.mu.Unlock()
	switch {
	case err == nil:
		c.node.Metrics.Forwards.Add(1)
		if way.deadline.Patience(way.now) > liveness.PingEvery {
			c.node.Timers.Set(id, inflight.WakeSilent, liveness.PingEvery)
		} else {
			c.node.Timers.Set(id, inflight.WakeDeadline, deadline.ForAnswer(timeout))
		}
		return true
	case c.node.SendError(err) == op.ErrOverloaded:
		c.putForward(f)
		c.node.Refuse(r, op.ErrOverloaded)
		return true
	}
	c.putForward(f)
	return false
}

// keep keeps the command, because another node may have to run it: this one may be about to stop, have a newer
// ring, or a full disk. The caller holds mu.
func (f *forwardOp) keep(key []byte, args [][]byte) {
	switch f.key, f.args = nil, append(f.args[:0], args...); {
	case f.way.once:
	case f.req.Lends(args):
		f.key = key
	default:
		f.mem, f.key, f.args = inflight.Keep(f.mem, key, f.args)
	}
}

// take makes the caller the owner of the write; false if another goroutine is.
func (f *forwardOp) take(id uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.id != id {
		return false
	}
	f.c.node.Waiters.Remove(id)
	f.id = 0
	return true
}

// complete ends the request of a write that the caller owns.
func (f *forwardOp) complete(out []byte, err error) {
	c, r := f.c, f.req
	if err == nil && f.isOverdue {
		c.node.Progress.Moved()
	}
	if err != nil && !f.way.once {
		home := replica.Key{Token: f.way.token, DB: r.DB, Name: f.key}
		lost := Lost{Request: r, Name: f.way.attempt.Name, Levels: f.way.levels, Home: home, Key: f.key, Args: f.args}
		if hasNotRun := err == message.ErrClockSkew || err == message.ErrExpired; hasNotRun && isFirstAttempt(r) {
			c.noteRefused(&lost, err)
		}
		if err = c.retry(lost, f.way.v, &f.way.deadline, err); err == nil {
			c.putForward(f)
			return
		}
	}
	r.Out, r.Err, r.Needs = pieces.Append(r.Out[:0], out), err, flush.None // the other node has waited
	c.node.Metrics.Count(err)
	c.putForward(f)
	r.Track.End()
	r.Done.Complete(r)
}

// abandon ends a write that the caller owns, because its node has failed.
func (f *forwardOp) abandon() {
	if f.way.attempt.Name.IsSet() {
		f.complete(nil, message.ErrLost)
	} else {
		f.complete(nil, op.ErrTimeout)
	}
}

// putForward returns a write for its next use. It must not be registered any more.
func (c *Coordinator) putForward(f *forwardOp) {
	f.req, f.peer, f.way, f.key, f.state = nil, nil, route{}, nil, forwardSent
	f.ridden = recycle.Release(f.ridden)
	clear(f.args)
	if cap(f.mem) <= inflight.MaxKept {
		c.forwards.Put(f)
	}
}

// Receive implements inflight.Waiter: the soft primary has answered.
func (f *forwardOp) Receive(id uint64, _ ring.NodeID, m *wire.Message) {
	if m.Status == wire.Running && m.Flags&wire.Idle != 0 {
		f.noteIdle(id)
		return
	}
	if m.Status == wire.Running {
		f.noteSign(id)
		return
	}
	if m.Kind != wire.WriteReply {
		return
	}
	isDelayed := m.Status == wire.WrongEpoch && f.awaitRing(id) || f.awaitReach(id, m)
	if isDelayed || !f.take(id) {
		return
	}
	if m.Status == wire.Expired {
		f.takeBack()
		return
	}
	if m.Status == wire.Ridden {
		f.completeRidden(m)
		return
	}
	err := message.ErrorOf(m)
	if err == nil {
		f.peer.NoteRing(m.Epoch)
	}
	if message.IsDiskRefusal(err) {
		f.peer.NoteRefusal()
	} else if err != op.ErrNoQuorum || !f.needsOtherCentre() {
		f.complete(m.Body, err)
		return
	}
	f.allowResend()
	f.way.now = time.Now()
	if f.key == nil || f.way.deadline.Left(f.way.now) <= 0 || f.req.Track.Leave() {
		f.complete(m.Body, err)
		return
	}
	f.c.reroute(f.req, f.key, f.args, f.way, err)
	f.c.putForward(f)
}

// needsOtherCentre reports whether the soft primary is in another data centre than the replicas that have to
// acknowledge. A cut link may keep it from them, although this node and the next replica reach them.
func (f *forwardOp) needsOtherCentre() bool {
	v, partition := f.way.v, f.way.partition
	pos := v.ReplicaPosition(partition, f.to)
	return f.way.levels.W.IsNearby() && pos >= 0 && v.Placements[partition].Local>>uint(pos)&1 == 0
}

// Lost implements inflight.Waiter.
func (f *forwardOp) Lost(id uint64, node ring.NodeID) {
	f.mu.Lock()
	ours := f.id == id && f.to == node && f.state == forwardSent
	f.mu.Unlock()
	if ours && f.take(id) {
		f.abandon()
	}
}

// awaitRing holds a write that was refused because of its ring, and was not run, until it is routed
// again. It returns false if the command was not copied, or if another goroutine has ended the
// write.
func (f *forwardOp) awaitRing(id uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.mayReroute(id) {
		return false
	}
	f.state, f.way.refused = forwardDelayed, 0
	f.req.Track.Leave()
	f.allowHandover()
	wait := inflight.RingWait
	if f.c.node.View() != f.way.v {
		wait = 0
	}
	f.c.node.Timers.Set(id, inflight.WakeRing, wait)
	return true
}

// mayReroute reports whether the write still waits under an id, and has its command. The caller holds mu.
func (f *forwardOp) mayReroute(id uint64) bool { return f.id == id && f.key != nil }

// resume routes a delayed write again, unless the write before it is still under way.
func (f *forwardOp) resume(id uint64) {
	f.mu.Lock()
	waits := f.id == id && f.state == forwardDelayed
	if waits && f.req.Blocked() { // that one has a deadline of its own
		f.way.deadline.AllowProgress(time.Now(), f.way.levels.Timeout)
		f.c.node.Timers.Set(id, inflight.WakeRing, inflight.Tick)
		waits = false
	}
	f.mu.Unlock()
	if !waits || !f.take(id) {
		return
	}
	if v := f.c.node.View(); v != f.way.v {
		f.way.v, f.way.partition, f.way.refused = v, v.Ring.PartitionOf(f.way.token), 0
	}
	f.way.now = time.Now()
	f.c.node.Metrics.Rerouted.Add(1)
	f.c.reroute(f.req, f.key, f.args, f.way, op.ErrNoQuorum)
	f.c.putForward(f)
}

// Wake implements inflight.Waiter.
func (f *forwardOp) Wake(id uint64, why inflight.Reason) {
	switch {
	case why == inflight.WakeRing:
		f.resume(id)
	case f.c.node.Timers.IsRunning():
		f.overdue(id)
	default:
		f.expired(id)
	}
}

// overdue acts on a late answer. It ends the request if the soft primary shows no sign of life, or if time is over.
func (f *forwardOp) overdue(id uint64) {
	f.mu.Lock()
	if f.id != id {
		f.mu.Unlock()
		return
	}
	awaited := nodestate.Awaited{To: f.to, Partition: f.c.node.View().Ring.PartitionOf(f.way.token), Since: f.since}
	left, isSent := f.timeLeft(), f.state == forwardSent
	f.isOverdue = true
	f.mu.Unlock()
	again := left
	if isSent {
		again = f.c.node.Overdue(awaited)
	}
	switch {
	case isSent && again == 0:
		if f.take(id) {
			f.c.node.Metrics.AbandonedForwards.Add(1)
			f.abandon()
		}
	case left <= 0:
		f.expired(id)
	default:
		f.c.node.Timers.Set(id, inflight.WakeSilent, min(again, left))
	}
}

// timeLeft returns how much longer the write waits, unless its node is lost. The caller holds mu.
func (f *forwardOp) timeLeft() time.Duration {
	n, d, now := f.c.node, &f.way.deadline, time.Now()
	if f.state == forwardDelayed {
		n.AllowProgress(d, now)
		return d.Left(now)
	}
	if n.IsArriving(f.to) {
		d.AllowProgress(now, deadline.LookAgain)
	}
	return d.WaitsFor(now, f.way.now, f.since)
}

// allowHandover leaves the time for another node. The wait for the one that has refused the write does not count.
func (f *forwardOp) allowHandover() {
	f.way.deadline.Prolong(time.Now())
	f.c.node.AllowHandover(&f.way.deadline, f.way.levels.Timeout)
}

// allowResend is allowHandover for a patient write of a client, and for any transaction.
func (f *forwardOp) allowResend() {
	if f.way.levels.Limit > 0 && !f.way.once || f.req.Op == op.Transaction {
		f.allowHandover()
	}
}

// expired ends the request, because its time is over.
func (f *forwardOp) expired(id uint64) {
	if !f.take(id) {
		return
	}
	switch c, to := f.c, f.to; {
	case f.state == forwardSent:
		f.complete(nil, op.ErrTimeout)
		c.node.NoteOverdue(to)
	case f.way.unsure: // nothing was done
		f.complete(nil, op.ErrNoQuorum)
	default:
		f.complete(nil, op.ErrChanging)
	}
}

// awaitReach holds a write that was refused as given up or for clock skew, until it is routed again.
// It returns false if there is too little time, if the command was not copied, or if another write
// follows this one.
func (f *forwardOp) awaitReach(id uint64, m *wire.Message) bool {
	if m.Status != wire.Expired && m.Status != wire.Refused {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if m.Status == wire.Refused && f.id == id && isFirstAttempt(f.req) {
		return false // package retry takes it, in the order of its pipeline
	}
	if !f.mayReroute(id) {
		return false
	}
	f.c.node.AllowProgress(&f.way.deadline, time.Now())
	f.allowResend()
	needsOrder := f.mayRetry() && f.req.HasNeighbours()
	if needsOrder || !f.hasTimeToResend() || f.req.Track.Leave() {
		return false
	}
	f.state, f.way.refused, f.way.unsure = forwardDelayed, 0, true
	f.c.node.Timers.Set(id, inflight.WakeRing, inflight.RingWait)
	return true
}

// hasTimeToResend reports whether a soft primary can answer once more before the deadline. Without that answer, the
// outcome would be unknown.
func (f *forwardOp) hasTimeToResend() bool {
	return f.way.deadline.Left(time.Now()) >= 4*inflight.RingWait
}

// takeBack goes on with a write that the caller owns, which was refused as given up and cannot simply be routed again.
// Its neighbours in the pipeline mostly come back too, and package retry keeps their order.
func (f *forwardOp) takeBack() {
	if f.way.once || f.mayRetry() {
		f.complete(nil, message.ErrExpired)
	} else {
		f.abandon()
	}
}

func (f *forwardOp) mayRetry() bool {
	isWanted := f.withdrawnAt.IsZero() && f.hasTimeToResend() && f.req.Levels.Timeout == 0
	return isWanted && isFirstAttempt(f.req) && f.req.Op != op.Transaction
}

// noteSign notes that the forwarded request still runs, or waits behind a transaction.
func (f *forwardOp) noteSign(id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.id != id {
		return
	}
	now := time.Now()
	if f.way.deadline.HeardSign(now); now.After(f.since) {
		f.since = now
	}
	f.withdrawIfGivenUp(now)
	if d, ok := f.req.Done.(*delegated); ok && !d.w.HasLocalClient() {
		f.c.node.Progress.Relay(d.w.Sender())
	}
}

// CompleteForwarded answers the clients of writes that this node has forwarded, and passes riders to their calls.
// id may be wire.Several. links are those of the message.
func (c *Coordinator) CompleteForwarded(id uint64, body, links []byte, epoch ring.Epoch) {
	complete := func(id uint64, reply []byte) {
		switch w := c.node.Waiters.Find(id).(type) {
		case *forwardOp:
			if w.take(id) {
				w.peer.NoteRing(epoch)
				w.complete(reply, nil)
			}
		case *inflight.Call:
			w.TakeRider(reply)
		}
	}
	if id != wire.Several {
		complete(id, body)
		return
	}
	for id, reply := range message.RepliesIn(body, links) {
		complete(id, reply)
	}
}

// ClientOf returns Request.Client of a forwarded write that has no answer yet, or 0.
func (c *Coordinator) ClientOf(request uint64) uint64 {
	if f, ok := c.node.Waiters.Find(request).(*forwardOp); ok {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.id == request {
			return f.req.Client
		}
	}
	return 0
}
