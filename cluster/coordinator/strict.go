package coordinator

import (
	"encoding/binary"
	"errors"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// Elections gets the terms of partitions; see package term. Its methods must not block.
type Elections interface {
	// Want tries to get a tenure, and then passes the waiter to Resume.
	Want(p ring.Partition, waiter uint64)
}

// keeps reports whether a rule of strict keys is in force.
func (c *Coordinator) keeps(r term.Rule) bool { return c.o.Terms.Keeps(r) }

// isLinearizable reports whether a request in a mode and at a level asks to be linearizable.
func (c *Coordinator) isLinearizable(v *view, p ring.Partition, mode op.Mode, l op.Level) bool {
	return mode == op.Strict && c.o.Terms != nil && l.IsMajority(v.placements[p].n)
}

// makesStrict reports whether a write makes its key strict.
func (c *Coordinator) makesStrict(v *view, p ring.Partition, l op.Levels) bool {
	return c.isLinearizable(v, p, l.Mode, l.W)
}

// votes reports whether the records of the local copy count for strict requests.
func (c *Coordinator) votes(p ring.Partition) bool {
	return c.o.Terms == nil || c.o.Terms.At(p).Standing() == term.Votes
}

// vouches is term.State.Vouches for an object that was just read.
func (c *Coordinator) vouches(t ring.Token, o *vclock.Object) bool {
	return o.Term == 0 || c.o.Terms.Of(t).Vouches(o)
}

// HasLate reports whether this node replicates a partition, and does not vouch for all of its records.
func (c *Coordinator) HasLate(p ring.Partition) bool {
	v := c.view.Load()
	isReplica := v != nil && int(p) < len(v.local) && v.local[p] >= 0
	return isReplica && c.o.Terms != nil && c.o.Terms.At(p).HasLate()
}

// mayHaveExpired reports whether only the leader can tell if a strict object still lives.
func (c *Coordinator) mayHaveExpired(o *vclock.Object, now int64) bool {
	_, deadline := o.Shown()
	return o.Term != 0 && vclock.Expired(deadline, now) && c.keeps(term.Expiry)
}

// millis returns the node's clock as the leaders of strict keys use it. now is from time.Now.
func (c *Coordinator) millis(now time.Time) int64 { return c.o.Clock.Physical(now).UnixMilli() }

// promiseFor returns the object of an answer that reports an error. With wire.Superseded, that is the
// partition (2) and its promised term (4), big endian.
func (c *Coordinator) promiseFor(err error, t ring.Token) []byte {
	if !errors.Is(err, term.ErrSuperseded) {
		return nil
	}
	p := c.view.Load().ring.PartitionOf(t)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(nil, uint16(p)), uint32(c.o.Terms.At(p).Promised()))
}

// superseded ends the tenure that a replica has refused, even if its request needed no more answers.
func (c *Coordinator) superseded(m *wire.Message) {
	if v := c.view.Load(); v != nil && len(m.Object) == 6 && int(binary.BigEndian.Uint16(m.Object)) < len(v.states) {
		// After an error the replica refuses the next request too.
		_ = c.o.Terms.At(ring.Partition(binary.BigEndian.Uint16(m.Object))).Raise(vclock.Term(binary.BigEndian.Uint32(m.Object[2:])))
	}
}
