package reread

import (
	"sync/atomic"

	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// The first of two rounds only shows that a quorum had the versions before the second began. One round can show both.
// Each answer names a replica.Moment of its node. A later question brings that moment back, and its answer says whether
// all its keys are unchanged since. If so, that replica had them when the round began. The run knows the same of the
// local copy once it has read that again.
//
// A round is steady if it has asked about all keys, and all its answers say so. After any other, the second follows.

// moments has a recent moment of each member, by its index. After a change of the ring it may be that of another node.
// That costs a round, because a replica knows its own.
type moments [ring.MaxMembers]atomic.Uint64

func (m *moments) of(v *quorum.View, id ring.NodeID) *atomic.Uint64 {
	i, _ := v.Ring.Index(id) // only members are asked
	return &m[i]
}

// gainsByMoments reports whether the next round could save another one.
func (r *run) gainsByMoments() bool {
	needsTwo := !r.inOneBatch && len(r.keys) > 1
	return needsTwo && r.confirmed == 0
}

// momentOf returns the moment for a new question. It must be from before the first question has left, so a hedge
// can only repeat one.
func (d *round) momentOf(to *quorum.Peer) (_ replica.Moment, ok bool) {
	if d.sent == 0 && d.isSteady {
		return replica.Moment(d.r.c.moments.of(d.r.v, to.ID).Load()), true
	}
	for _, q := range d.questions[:d.sent] {
		if q.to == to {
			return q.moment, q.hasMoment
		}
	}
	return 0, false
}

// needsNoRound reports whether a quorum has had the versions of all keys at one moment.
func (r *run) needsNoRound() bool {
	if r.steady == len(r.keys) && r.atOneMoment != len(r.keys) && r.readsTheSameAgain() {
		r.atOneMoment = len(r.keys)
	}
	return r.atOneMoment == len(r.keys)
}

// readsTheSameAgain reports whether the local copy still confirms the keys for which it has counted in a round.
func (r *run) readsTheSameAgain() bool {
	reader := r.c.readerFor(r.query)
	defer reader.release()
	for i := range r.keys {
		k := &r.keys[i]
		if r.v.Local[r.v.Ring.PartitionOf(k.Token)] < 0 {
			continue
		}
		if version, err := reader.load(k.Key, false); err != nil || version != k.version {
			return false
		}
	}
	return true
}

// areUnchangedSince reports whether the copy had all noted versions at a moment.
func (r *copyReader) areUnchangedSince(since replica.Moment) bool {
	for _, k := range r.versions {
		r.group.Unlock()
		if !r.group.IsUnchangedSince(k.Token, since) {
			return false
		}
	}
	return true
}
