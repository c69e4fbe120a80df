package replog

import (
	"slices"

	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
)

// roster is the other nodes of a Log. It is replaced under Log.mu, and may be read without that.
type roster struct {
	target raft.Target
	// named has the peers that the target names. all also has each other node of the cluster with which there was a message,
	// because members and leaders may be ahead of this node's ring, or behind it.
	named, all []*peer
}

// setRoster follows a target. The caller holds mu.
func (l *Log) setRoster(t raft.Target) {
	next := &roster{target: t}
	if was := l.roster.Load(); was != nil {
		next.all = slices.DeleteFunc(slices.Clone(was.all), func(p *peer) bool { return !t.IsInCluster(p.id) })
	}
	for _, id := range t.Nodes() {
		if id != l.o.Self {
			next.named = append(next.named, next.meet(id))
		}
	}
	l.roster.Store(next)
}

// find returns a peer, or nil.
func (r *roster) find(id ring.NodeID) *peer {
	if i := slices.IndexFunc(r.all, func(p *peer) bool { return p.id == id }); i >= 0 {
		return r.all[i]
	}
	return nil
}

// meet returns a peer, which may be new.
func (r *roster) meet(id ring.NodeID) *peer {
	p := r.find(id)
	if p == nil {
		p = &peer{id: id}
		r.all = append(slices.Clip(r.all), p)
	}
	return p
}

// meet returns a peer, which may be new. The caller holds mu.
func (l *Log) meet(id ring.NodeID) *peer {
	r := l.roster.Load()
	if p := r.find(id); p != nil {
		return p
	}
	next := *r
	defer l.roster.Store(&next)
	return next.meet(id)
}

// named returns the other replicas, and the partner.
func (l *Log) named() []*peer { return l.roster.Load().named }
