package node

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/quorum"
	"kvstore/cluster/raft"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/transfer"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// logProtocol is the first protocol version that has wire.Log.
const logProtocol = 18

// replicatedLogs connects package replog to a node. It implements replog.Transport and replog.Tenures.
type replicatedLogs struct {
	n          *Node
	openedAt   atomic.Uint64  // the epoch of the ring by which the first log was opened, or 0
	isOriginal bool           // see replog.Options
	refusals   zerolog.Logger // for what each message would repeat
}

// openLogs comes before the parts that use Node.Logs.
func (n *Node) openLogs(isEmptied bool) {
	n.logs.n, n.Logs = n, new(replog.Set)
	n.logs.isOriginal, n.logs.refusals = !isEmptied, n.log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Second})
	n.commits.addLogs(n.Logs)
}

// hasLog reports whether the partitions of a ring have replicated logs. A single node stores directly until it gets a second
// member. It keeps its logs when that leaves.
func (n *Node) hasLog(r *ring.Ring) bool {
	if !r.Agreement.HasLogs() {
		return false
	}
	openedAt := ring.Epoch(n.logs.openedAt.Load())
	return len(r.Members) > 1 || openedAt != 0 && quorum.EpochOf(r) >= openedAt
}

// followWithLogs gives the logs a ring, before requests go by that ring. It opens those that the ring or the store has.
//
// A cluster without data changes its replicas without a move. So a log that has begun counts as data, and so does one that waits for that.
func (n *Node) followWithLogs(before, r *ring.Ring) error {
	if before == nil && r.Agreement == ring.Switching { // an earlier process may have closed them
		n.closeRegisters(r)
	}
	if before != nil && before.Agreement != r.Agreement {
		n.log.Info().Stringer("by", r.Agreement).Msg("strict writes are decided in another way")
	}
	mayHaveDoubled := r.Doublings > 0 && (before == nil || before.Q != r.Q)
	if r.Preparing || mayHaveDoubled { // no journal gets an entry by an earlier ring
		n.Logs.Fence(quorum.EpochOf(r))
	}
	if err := n.Logs.Follow(r.Q, n.logOptions(r)); err != nil || len(n.Logs.All()) == 0 {
		return err
	}
	if slices.ContainsFunc(n.Logs.All(), func(l *replog.Log) bool { return l.Status().Term != 0 || l.Status().AwaitsOrigin }) {
		n.Replica.MarkHoldsData()
	}
	n.Replica.LeaveToLog(r.Agreement)
	n.logs.openedAt.CompareAndSwap(0, uint64(quorum.EpochOf(r)))
	return nil
}

// adoptWithLogs follows followWithLogs, once all other parts go by the ring.
func (n *Node) adoptWithLogs(r *ring.Ring) {
	n.Replica.PassRing(quorum.EpochOf(r))
	n.Logs.Adopted(r.Q)
	n.work.TryGo(n.commits.EndTurn)
}

// logOptions returns the options of each partition in a ring.
func (n *Node) logOptions(r *ring.Ring) func(ring.Partition) replog.Options {
	targetOf, hasLog := targetsOf(r), n.hasLog(r)
	return func(p ring.Partition) replog.Options {
		move, isMoving := r.TransferOf(p)
		return replog.Options{
			Partition: p, Self: n.id.Node, Target: targetOf(p), IsDue: hasLog && transfer.Concerns(r, p, n.id.Node), IsEntrant: isMoving && move.To == n.id.Node,
			DB: n.Storage, Replica: n.Replica, Flusher: n.commits.logFlusher,
			Cluster: uint64(r.ClusterID), Incarnation: n.id.Incarnation, IsOriginal: n.logs.isOriginal, Transport: &n.logs, Stores: &n.logs, Tenures: &n.logs, Clock: n.clock,
			EndTurn: n.commits.EndTurn, Replied: n.logs.replied, Limits: n.o.Testing.LogLimits, Stopped: n.o.Testing.Stopped, Work: n.work, Logger: n.log,
		}
	}
}

// targetsOf returns what a ring says of each partition.
func targetsOf(r *ring.Ring) func(ring.Partition) raft.Target {
	common := raft.Target{Epoch: quorum.EpochOf(r), Partitions: r.Q}
	common.IsInCluster = func(id ring.NodeID) bool {
		m := r.Member(id)
		return m != nil && m.State != ring.Removed
	}
	common.HasLosses = slices.ContainsFunc(r.Members, func(m ring.Member) bool { return m.State == ring.Removed }) ||
		slices.ContainsFunc(r.Gone, func(g ring.Gone) bool { return g.Removed })
	return func(p ring.Partition) raft.Target {
		t := common
		t.Replicas = r.Replicas(p)
		_, t.Partner, _ = r.Partner(p)
		return t
	}
}

// Reaches admits only nodes that requests may use. Before that, either disk may turn out to be an old one.
func (s *replicatedLogs) Reaches(id ring.NodeID) bool {
	n, v := s.n, s.n.Coordination.View()
	isUsable := v != nil && n.Coordination.PeerIn(v, id).Reach() >= quorum.Slow
	return isUsable && n.wired.isOpen.Load() && n.rpc.Speaks(id) >= logProtocol
}

func (s *replicatedLogs) Distance(id ring.NodeID) time.Duration {
	return s.n.Coordination.PeerOf(id).Distance()
}

func (s *replicatedLogs) DistantCentre(id ring.NodeID) string {
	if r := s.n.ring.Load(); r.AreDistant(s.n.id.Node, id) {
		return r.Member(id).DC
	}
	return ""
}

func (s *replicatedLogs) Send(to ring.NodeID, m *wire.Message) error {
	m.Epoch, m.LogFrom = s.n.ring.Epoch(), s.n.commits.logFrom.Load()
	return s.n.send(to, rpc.Foreground, m)
}

// isKnown reports whether requests go by a ring that has the log of a partition. That opens before.
func (s *replicatedLogs) isKnown(p ring.Partition) bool {
	v := s.n.Coordination.View()
	return v != nil && v.Ring.Agreement.HasLogs() && int(p) < v.Ring.Q
}

// Tenure outlasts the lead for as long as the operations that it has admitted run.
//
// No log begins while a cluster without data changes its replicas.
func (s *replicatedLogs) Tenure(p ring.Partition) vclock.Term {
	l := s.n.Logs.Of(p)
	if l == nil || !s.isKnown(p) {
		return 0
	}
	owner := s.n.Coordination.Owner
	_, isHeld := owner.Lead(p)
	leads := l.Status().Leader == s.n.id.Node
	if !isHeld && (leads || !s.n.Coordination.HasElections()) { // without elections, those operations may wait for the log to serve
		_, isHeld = owner.LeadForTerm(p)
		isHeld = isHeld || leads && owner.HasGrantsOfWhole(p)
	}
	t := s.n.strict.table.At(p).LastTenure()
	if !isHeld || t == nil {
		return 0
	}
	if begins := l.Status().Term == 0; begins && !s.n.Replica.MarkUnlessFrozen() {
		return 0
	}
	return t.Term
}

func (s *replicatedLogs) EndTenure(p ring.Partition, term vclock.Term) {
	state := s.n.strict.table.At(p)
	if t := state.LastTenure(); t != nil && t.Term == term {
		state.Resign(t)
	}
}

func (s *replicatedLogs) WantLeader(p ring.Partition) {
	switch n := s.n; {
	case !s.isKnown(p), !n.wired.isOpen.Load():
	case n.Coordination.HasElections():
		n.Coordination.Leaders.Want(p, 0)
	default:
		n.coord.LeadIfPrimary(p)
	}
}

func (s *replicatedLogs) Promise(p ring.Partition, term vclock.Term) error {
	if !s.isKnown(p) { // the log hears of no new term until then
		return nil
	}
	if term != 0 {
		s.n.Replica.MarkHoldsData()
	}
	return s.n.strict.table.At(p).Raise(term)
}

func (s *replicatedLogs) replied(sign replog.Signature) { s.n.coord.TakeSignedReply(sign) }

// receive takes a message of the kind wire.Log. The timestamps of its entries must not be ahead of this node's clock.
func (s *replicatedLogs) receive(from ring.NodeID, m *wire.Message) {
	n := s.n
	l := n.Logs.Of(ring.Partition(m.ID))
	if l == nil {
		return
	}
	err := n.clock.Observe(hlc.Timestamp(m.Now))
	if err == nil {
		err = l.Receive(from, m)
	} else {
		n.noteClockSkew(from, true)
	}
	if err != nil {
		s.refusals.Warn().Str("node", n.ring.Name(from)).Err(err).Msg("a message of the replicated log is refused")
	}
}
