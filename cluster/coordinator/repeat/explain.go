package repeat

import (
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// allowTime gives the request the time that the explanation of a failure earns. It returns false if there is none.
func (p *repetition) allowTime(f *Failure) bool {
	n, r := p.node, p.request
	a := deadline.Attempt{Sent: n.TimeAt(r.Submitted), Began: n.TimeAt(f.Request.Submitted), Timeout: n.Timeout(r)}
	isPatient := r.Levels.Timeout == 0
	switch {
	case message.TraitsOf(f.Err).Has(message.Moving), f.Epoch != n.View().Epoch:
	case !p.hasReplicas(f):
		return false
	case n.AllowRepeat(&p.deadline, a):
		return true
	case p.isStrict(f):
		isPatient = isPatient && (r.Op.Write || n.HasDefaultReadTimeout())
	case r.Op != op.Transaction, !p.hasWaitedForPause(a):
		return false
	}
	if isPatient {
		n.AllowHandover(&p.deadline, n.WriteTimeout())
	}
	return true
}

func (p *repetition) isStrict(f *Failure) bool {
	return f.NeedsLeader || f.Request.Effective.Or(p.node.Defaults()).Mode == op.Strict
}

func (p *repetition) hasWaitedForPause(a deadline.Attempt) bool {
	return time.Since(a.Began) > quorum.AbandonAfter && p.node.HasPeerPausedSince(p.node.UptimeAt(a.Began))
}

// hasReplicas reports whether enough nodes are connected for all keys that a request may use. So dead nodes cost no wait.
func (p *repetition) hasReplicas(f *Failure) bool {
	r, v, programs := f.Request, p.node.View(), p.programs()
	levels, has := r.Effective.Or(p.node.Defaults()), true
	if !r.Op.Write {
		levels.W = levels.R
	}
	check := func(db uint8, key []byte) { has = has && v.Serves(v.Ring.PartitionOf(ring.TokenOf(db, key)), levels) }
	if r.Op != op.Transaction || programs == nil {
		check(r.DB, f.Key)
		return has
	}
	isOpen, _ := programs.Keys(f.Args, check)
	return has && (!isOpen || p.node.Unserved() == 0)
}
