package node

import (
	"context"
	"time"

	"kvstore/cluster/coordinator"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/flush"
	"kvstore/cluster/member"
	"kvstore/cluster/node/votes"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// Requests is the part of a node that runs requests on keys, and tells when their replies may leave.
type Requests struct {
	coord    *coordinator.Coordinator
	state    *nodestate.Node // that of coord
	commits  *committer
	votes    *votes.Census
	ring     *member.View
	replicas int // N until there is a ring
}

// Submit starts a request on one key; see op.Request.
func (q *Requests) Submit(r *op.Request) { q.coord.Submit(r) }

// HasOneLog reports whether one replicated log has all keys of a database.
func (q *Requests) HasOneLog(db uint8) bool { return q.coord.HasOneLog(db) }

// LeadsLog reports whether this node leads that log, so that a burst is likely to run.
func (q *Requests) LeadsLog(db uint8) bool { return q.coord.LeadsLog(db) }

// RunBurst runs as many of the first commands of a pipeline as can run at once, at the leader of a replicated log. It
// returns their number. Unless none has run, the request completes with all their replies, or with the error of each.
func (q *Requests) RunBurst(r *op.Request, commands []op.Plain) (n int) {
	return q.coord.RunBurst(r, commands)
}

// MinRoundTrip returns the time of a round trip to the most distant member without load, with the sync of the log if every
// write waits for one.
func (q *Requests) MinRoundTrip() (d time.Duration) {
	if v := q.state.View(); v != nil {
		d = v.Distance()
	}
	if q.commits.flusher.IsAlways() {
		_, flush := q.commits.db.DiskDelay()
		d += min(flush, maxUsualSync)
	}
	return d
}

// RoundTrip returns how long the slowest member has lately taken to answer a ping.
func (q *Requests) RoundTrip() (d time.Duration) {
	if v := q.state.View(); v != nil {
		d = v.RoundTrip()
	}
	return d
}

// maxUsualSync is the longest sync of a disk that is well.
const maxUsualSync = 50 * time.Millisecond

// CancelAbandoned follows when a client with unanswered requests has given up. Other nodes then drop those that have
// not taken effect. It does not block.
func (q *Requests) CancelAbandoned() { q.coord.CancelAbandoned() }

// EndTurn ends a turn. Replies may leave then, unless they wait for the Flusher, or CommitFailedSince objects.
func (q *Requests) EndTurn() {
	q.coord.RunBatches()
	q.commits.EndTurn()
}

// EndTurnOrGather is EndTurn for an event loop. After true it has to end another turn before it sleeps; see replog.Ending.
func (q *Requests) EndTurnOrGather() (isGathering bool) {
	q.coord.RunBatches()
	return q.commits.endTurn(true)
}

// AfterTurn has fn called at the end of every turn, when all requests are complete that the turn
// completed. fn must not block.
func (q *Requests) AfterTurn(fn func()) { q.commits.AfterTurn(fn) }

// Do runs a request and waits for its end and its commit. The request's timeout bounds the wait,
// and so does the deadline of ctx. It returns the request's Err.
func (q *Requests) Do(ctx context.Context, r *op.Request) error {
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		if left <= 0 {
			r.Out, r.Err = r.Out[:0], op.ErrTimeout
			return r.Err
		}
		own := r.Levels.Timeout
		defer func() { r.Levels.Timeout = own }()
		r.Levels.Timeout = min(left, q.state.Timeout(r))
	}
	done, logFrom := make(completion, 1), q.LogFrom()
	r.Done = done
	q.Submit(r)
	q.EndTurn()
	<-done
	if q.commits.await(r.Needs); r.Err == nil && q.CommitFailedSince(logFrom) {
		r.Err = op.ErrTimeout
	}
	return r.Err
}

// completion is the owner of a request that Do waits for.
type completion chan struct{}

// Complete implements op.Completer.
func (c completion) Complete(*op.Request) { c <- struct{}{} }

// Rest returns the rest of a transaction's long reply.
func (q *Requests) Rest(t op.Ticket) op.Pages { return q.coord.Rest(t) }

// IsFollower reports whether another node is the elected leader of a key.
func (q *Requests) IsFollower(db uint8, key []byte) bool {
	v := q.state.View()
	return v != nil && q.state.Followed(v, v.Ring.PartitionOf(ring.TokenOf(db, key))) >= 0
}

// IsReplica reports whether this node is a replica of a key.
func (q *Requests) IsReplica(t ring.Token) bool {
	v := q.state.View()
	return v != nil && v.Local[v.Ring.PartitionOf(t)] >= 0
}

// HasGroups reports whether transactions share runs at this node.
func (q *Requests) HasGroups() bool { return q.coord.HasGroups() }

// Preview runs a read on the local copy; see reads.Coordinator.Preview.
func (q *Requests) Preview(r *op.Request) { q.coord.Preview(r) }

// SetPrograms sets the interpreter of transactions; see op.Transaction.
func (q *Requests) SetPrograms(p op.Programs) { q.coord.SetPrograms(p) }

// LevelsFor returns the levels at which a request on a key runs; see nodestate.Node.LevelsFor.
func (q *Requests) LevelsFor(db uint8, key []byte, asked op.Levels) op.Levels {
	return q.state.LevelsFor(db, key, asked)
}

// Pauses returns how often the process has stood still until now. It reads no clock.
func (q *Requests) Pauses(now time.Time) uint64 { return q.state.PausesAt(now) }

// CountKey counts a client's use of a key towards the hot keys; see op.Request.IsCounted.
func (q *Requests) CountKey(db uint8, key []byte, isWrite bool) { q.state.CountKey(db, key, isWrite) }

// HasUnavailableKeys reports whether IsUnavailable holds for any key. It takes no lock.
func (q *Requests) HasUnavailableKeys() bool { return q.votes.LastObstacle() != "" }

// IsUnavailable reports whether a request on a key would only wait for missing votes, until its timeout.
func (q *Requests) IsUnavailable(db uint8, key []byte, levels op.Levels) bool {
	r := q.ring.Load()
	isBlocked := r != nil && q.votes.IsBlocked(r.OfSlot(ring.SlotOf(key))) && !q.state.IsSloppy(db)
	return isBlocked && q.LevelsFor(db, key, levels).Or(q.state.Defaults()).Mode == op.Strict
}

// Replication returns N, the ring's once there is one, and the levels of requests that name none.
func (q *Requests) Replication() (int, op.Levels) {
	if r := q.ring.Load(); r != nil {
		return r.N, q.state.Defaults()
	}
	return q.replicas, q.state.Defaults()
}

// SetReplication changes the levels of requests that name none.
func (q *Requests) SetReplication(l op.Levels) { q.state.SetDefaults(l.Or(q.state.Defaults())) }

// Flusher returns what lets replies wait for the disk. It is nil with fsync=never.
func (q *Requests) Flusher() *flush.Flusher { return q.commits.flusher }

// AfterQuorum returns the position for which the news of a complete write waits; see nodestate.Node.AfterQuorum.
func (q *Requests) AfterQuorum() flush.Position { return q.state.AfterQuorum() }

// LogFrom returns a position in the log. Work that begins now sees no operation before it that the log lacks.
func (q *Requests) LogFrom() uint64 { return q.commits.logFrom.Load() }

// CommitFailedSince reports whether work that began at a LogFrom may have seen an operation that the log has refused, and still
// lacks. It follows the commit for the work's output.
func (q *Requests) CommitFailedSince(logFrom uint64) bool { return q.commits.withholds(logFrom) }

// requestPath serves the parts whose interfaces have methods of both the coordinator and its state.
type requestPath struct {
	*coordinator.Coordinator
	*nodestate.Node
}
