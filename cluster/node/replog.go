package node

import (
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/quorum"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// logProtocol is the first protocol version that has wire.Log.
const logProtocol = 18

// replicatedLogs connects package replog to a node that has Testing.ReplicatedLog. It implements replog.Transport and
// replog.Tenures.
type replicatedLogs struct {
	n          *Node
	isOriginal bool           // see replog.Options
	refusals   zerolog.Logger // for what each message would repeat
}

// openLogs comes before the parts that use Node.Logs.
func (n *Node) openLogs(isEmptied bool) {
	if n.logs.n = n; n.o.Testing.ReplicatedLog {
		n.Logs = new(replog.Set)
		n.logs.isOriginal, n.logs.refusals = !isEmptied, n.log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Second})
		n.commits.addLogs(n.Logs)
	}
}

// hasLog reports whether the partition of a ring has a replicated log. A cluster gets it once it has grown to N replicas,
// and permitRing keeps those from then on.
func (n *Node) hasLog(r *ring.Ring) bool {
	if n.Logs == nil || r.Q != 1 || !r.Profile.IsStrict() {
		return false
	}
	return len(r.Replicas(0)) == r.N && len(r.Transfers) == 0
}

// followWithLogs opens the log of a ring, before requests go by that ring.
func (n *Node) followWithLogs(r *ring.Ring) error {
	const p = 0
	if !n.hasLog(r) || !r.Holds(p, n.id.Node) || n.Logs.Of(p) != nil {
		return nil
	}
	l, err := replog.Open(replog.Options{
		Partition: p, Self: n.id.Node, Replicas: r.Replicas(p), DB: n.Storage, Replica: n.Replica, Flusher: n.commits.logFlusher,
		Cluster: uint64(r.ClusterID), Incarnation: n.id.Incarnation, IsOriginal: n.logs.isOriginal, Transport: &n.logs, Stores: &n.logs, Tenures: &n.logs, Clock: n.clock,
		EndTurn: n.commits.EndTurn, Replied: n.logs.replied, Limits: n.o.Testing.LogLimits, Stopped: n.o.Testing.Stopped, Work: n.work, Logger: n.log,
	})
	if err == nil {
		n.Replica.LeaveToLog()
		n.Logs.Add(l)
	}
	return err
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

func (s *replicatedLogs) Send(to ring.NodeID, m *wire.Message) error {
	m.Epoch, m.LogFrom = s.n.ring.Epoch(), s.n.commits.logFrom.Load()
	return s.n.send(to, rpc.Foreground, m)
}

// Tenure outlasts the lead for as long as the operations that it has admitted run.
func (s *replicatedLogs) Tenure(p ring.Partition) vclock.Term {
	if s.n.Coordination.View() == nil { // the log opens first
		return 0
	}
	owner := s.n.Coordination.Owner
	lead, isHeld := owner.Lead(p)
	if l := s.n.Logs.Of(p); !isHeld && l != nil && l.Status().Leader == s.n.id.Node {
		lead, isHeld = owner.LeadForTerm(p)
	}
	if t := s.n.strict.table.At(p).Tenure(lead); isHeld && t != nil {
		return t.Term
	}
	return 0
}

func (s *replicatedLogs) EndTenure(p ring.Partition, term vclock.Term) {
	lead, _ := s.n.Coordination.Owner.LeadForTerm(p)
	state := s.n.strict.table.At(p)
	if t := state.Tenure(lead); t != nil && t.Term == term {
		state.Resign(t)
	}
}

func (s *replicatedLogs) WantLeader(p ring.Partition) {
	if s.n.Coordination.View() != nil && s.n.wired.isOpen.Load() {
		s.n.Coordination.Leaders.Want(p, 0)
	}
}

func (s *replicatedLogs) Promise(p ring.Partition, term vclock.Term) error {
	if s.n.Coordination.View() == nil { // the log opens first, and hears of no new term until then
		return nil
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
