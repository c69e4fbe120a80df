package nodestate

import (
	"encoding/binary"
	"errors"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// KeepsRule reports whether a rule of strict keys is in force.
func (n *Node) KeepsRule(r term.Rule) bool { return n.Options.Terms.Keeps(r) }

// IsLinearizable reports whether a request in a mode and at a level asks to be linearizable.
func (n *Node) IsLinearizable(v *quorum.View, p ring.Partition, mode op.Mode, l op.Level) bool {
	return mode == op.Strict && l.IsMajority(v.Placements[p].N)
}

// MakesStrict reports whether a write makes its key strict.
func (n *Node) MakesStrict(v *quorum.View, p ring.Partition, l op.Levels) bool {
	return n.IsLinearizable(v, p, l.Mode, l.W)
}

// Votes reports whether the local copy has all that it has acknowledged, so that its records count for reads.
func (n *Node) Votes(p ring.Partition) bool {
	return n.Options.Terms.At(p).Role() == term.Votes
}

// Vouches is term.State.Vouches for an object that was just read. A mixed log stores only what is decided.
func (n *Node) Vouches(t ring.Token, o *vclock.Object) bool {
	return o.Term == 0 || n.MixesKeys(n.View()) || n.Options.Terms.Of(t).Vouches(o)
}

// HasLate reports whether this node replicates a partition, and does not vouch for all of its records.
func (n *Node) HasLate(p ring.Partition) bool {
	v := n.View()
	isReplica := v != nil && int(p) < len(v.Local) && v.Local[p] >= 0
	return isReplica && n.Options.Terms.At(p).HasLate()
}

// fieldMargin is the time before the deadline of a field from which the leader answers for its hash. The end of a key
// is a write, so a clock that is behind cannot bring the key back. The end of a field is none.
const fieldMargin = 10 * time.Second

// MayHaveExpired reports whether only the leader can tell if a strict object, and each of its fields, still lives.
func (n *Node) MayHaveExpired(o *vclock.Object, now int64) bool {
	_, deadline := o.Shown()
	isDue := vclock.Expired(deadline, now) || vclock.Expired(o.Collection.Summary.Deadlines.First, now+fieldMargin.Milliseconds())
	return o.Term != 0 && isDue && n.KeepsRule(term.Expiry)
}

// Millis returns the node's clock as the leaders of strict keys use it. now is from time.Now.
func (n *Node) Millis(now time.Time) int64 { return n.Options.Clock.Physical(now).UnixMilli() }

// PromiseFor returns the object of an answer that reports an error. With wire.Superseded, that is the
// partition (2) and its promised term (4), big endian.
func (n *Node) PromiseFor(err error, t ring.Token) []byte {
	if !errors.Is(err, term.ErrSuperseded) {
		return nil
	}
	p := n.View().Ring.PartitionOf(t)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(nil, uint16(p)), uint32(n.Options.Terms.At(p).Promised()))
}

// NoteSuperseded ends the tenure that a replica has refused, even if its request needed no more answers.
func (n *Node) NoteSuperseded(m *wire.Message) {
	if v := n.View(); v != nil && len(m.Object) == 6 && int(binary.BigEndian.Uint16(m.Object)) < v.Ring.Q {
		p := ring.Partition(binary.BigEndian.Uint16(m.Object))
		// After an error the replica refuses the next request too.
		_ = n.Options.Terms.At(p).Raise(vclock.Term(binary.BigEndian.Uint32(m.Object[2:])))
		n.noteRival(v, p)
	}
}
