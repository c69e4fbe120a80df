package repeat

import (
	"cmp"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// allowTime gives the request the time that the explanation of a failure earns. It returns false if there is none.
func (p *repetition) allowTime(f *Failure) bool {
	n, r := p.node, p.request
	hasMoved := message.TraitsOf(f.Err).Has(message.Moving) || f.Epoch != n.View().Epoch
	if !hasMoved && !p.hasReplicas(f) {
		return false
	}
	isPatient := r.Levels.Timeout == 0
	switch {
	case p.allowProgress():
		return true
	case hasMoved:
	case p.isStrict(f):
		isPatient = n.IsPatient(r)
	default:
		return false
	}
	if isPatient {
		n.AllowHandover(&p.deadline, n.WriteTimeout())
	}
	return true
}

// allowProgress gives the request another timeout if slow work has got on since it got the last one.
func (p *repetition) allowProgress() bool {
	n := p.node
	if !n.AllowRepeat(&p.deadline, cmp.Or(p.excusedAt, n.TimeAt(p.request.Submitted)), n.Timeout(p.request)) {
		return false
	}
	p.excusedAt = time.Now()
	return true
}

func (p *repetition) isStrict(f *Failure) bool {
	return f.NeedsLeader || f.Request.Effective.Or(p.node.Defaults()).Mode == op.Strict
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
