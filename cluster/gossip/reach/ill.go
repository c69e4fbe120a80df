package reach

import "kvstore/cluster/ring"

// illness is what package health has found of a node. It outlasts connections.
type illness struct {
	isSkewed  bool // one of the two nodes refuses the messages of the other for their clock
	isOutlier bool
}

// SetSkewed says whether the clock of another node disagrees with this one's. That node is down meanwhile.
func (m *Monitor) SetSkewed(id ring.NodeID, yes bool) {
	if m.changeIllness(id, func(i *illness) { i.isSkewed = yes }) && !yes {
		m.o.Returned(id)
		m.o.Alive(id)
	}
}

// SetOutlier says whether a node, which may be this one, is an outlier. Another one is slow meanwhile.
func (m *Monitor) SetOutlier(id ring.NodeID, yes bool) {
	m.changeIllness(id, func(i *illness) { i.isOutlier = yes })
}

// changeIllness reports whether the illness has changed.
func (m *Monitor) changeIllness(id ring.NodeID, change func(*illness)) bool {
	m.mu.Lock()
	before := m.ill[id]
	after := before
	change(&after)
	if m.ill[id] = after; after == (illness{}) {
		delete(m.ill, id)
	}
	m.requests.SetBehind(m.isBehind())
	owed := m.heard[id].to
	m.mu.Unlock()
	if after != before {
		m.updateOthers(append([]ring.NodeID{id}, owed...))
	}
	return after != before
}

// IsIll reports whether a node is skewed or an outlier.
func (m *Monitor) IsIll(id ring.NodeID) bool { return m.illnessOf(id) != illness{} }

func (m *Monitor) illnessOf(id ring.NodeID) illness {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ill[id]
}
