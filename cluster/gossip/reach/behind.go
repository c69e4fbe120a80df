package reach

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
)

// A node that is owed hints knows less than the other replicas. If it ran the writes of a large collection, it
// would have to fetch the missing elements first. So requests avoid it. All nodes have to agree in that, the
// node itself too, or they would take the leads from each other. So each node tells the others whom it owes
// hints. The body of that call is a list of node ids, of 8 bytes each, big endian. A node that is being filled names itself.
//
// Hints for a data centre with its own primaries do not count. Its nodes would all be avoided while the line is full.
//
// A list may stay the same for as long as a node is down. So all members hear only of its changes, and are
// reminded of it in turn: the nodes in it each time, and one further member. A change is repeated once to all.

// debts is a list of the nodes that one node owes hints.
type debts struct {
	to []ring.NodeID
	at time.Time // when it was sent or heard
	// turn counts how often the list was repeated.
	turn int
}

// isOwed reports whether another node has lately said that it owes a node hints. An ill node does not count, because
// it owes them to all healthy ones. The caller holds mu.
func (m *Monitor) isOwed(id ring.NodeID) bool {
	for from, d := range m.heard {
		if slices.Contains(d.to, id) && m.ill[from] == (illness{}) {
			return true
		}
	}
	return false
}

// isBehind reports whether this node is avoided. The caller holds mu.
func (m *Monitor) isBehind() bool { return m.isOwed(m.o.Self) || slices.Contains(m.told.to, m.o.Self) }

// SaysBehind reports whether a node, which may be this one, names itself in its list.
func (m *Monitor) SaysBehind(id ring.NodeID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if id == m.o.Self {
		return slices.Contains(m.told.to, id)
	}
	return slices.Contains(m.heard[id].to, id)
}

// ServeOwed takes the list of another node.
func (m *Monitor) ServeOwed(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	d := debts{at: time.Now()}
	for ; len(body) >= 8; body = body[8:] {
		d.to = append(d.to, ring.NodeID(binary.BigEndian.Uint64(body)))
	}
	m.hear(from, d)
	return nil, nil
}

func (m *Monitor) hear(from ring.NodeID, d debts) {
	m.mu.Lock()
	changed := slices.Concat(m.heard[from].to, d.to)
	if m.heard[from] = d; len(d.to) == 0 {
		delete(m.heard, from)
	}
	m.requests.SetBehind(m.isBehind())
	m.mu.Unlock()
	m.updateOthers(changed)
}

// shareDebts tells the members this node's list if that is due, and forgets the lists that are too old.
func (m *Monitor) shareDebts(r *ring.Ring, now time.Time) {
	var owed []ring.NodeID
	hasGaps, isOutdated := m.requests.HasGaps(), m.o.Outdated != nil && m.o.Outdated()
	m.mu.Lock()
	for i := range r.Members {
		id := r.Members[i].ID
		// Hints are replayed before requests use a connection, and new ones come until then.
		stillMisses := id != m.o.Self && slices.Contains(m.told.to, id) && !m.usable(id)
		if (stillMisses || m.o.OwesHints(id)) && !r.AreApart(m.o.Self, id) {
			owed = append(owed, id)
		}
	}
	// Of a strict collection, a node has to fetch what was written while the hint was replayed.
	if hasGaps && m.isBehind() || isOutdated {
		owed = append(owed, m.o.Self)
	}
	isNew, turn := !slices.Equal(owed, m.told.to), 0
	if !isNew {
		turn = m.told.turn + 1
	}
	isRepeated := len(owed) > 0 || turn == 1 && !m.told.at.IsZero()
	isDue := isNew || isRepeated && now.Sub(m.told.at) >= liveness.OwedEvery
	if isDue {
		m.told = debts{owed, now, turn}
		m.requests.SetUnfilled(m.o.Self, slices.Contains(owed, m.o.Self))
		m.requests.SetBehind(m.isBehind())
	}
	m.mu.Unlock()
	m.expireDebts(now, 2*time.Duration(len(r.Members))*liveness.OwedEvery)
	if !isDue {
		return
	}
	for i := range r.Members {
		id := r.Members[i].ID
		isReminded := turn <= 1 || turn%len(r.Members) == i || slices.Contains(owed, id)
		if id != m.o.Self && isReminded {
			m.tell(id, owed)
		}
	}
}

// expireDebts forgets what other nodes have not repeated in time.
func (m *Monitor) expireDebts(now time.Time, lasts time.Duration) {
	var changed []ring.NodeID
	m.mu.Lock()
	for from, d := range m.heard {
		switch age := now.Sub(d.at); {
		case age <= liveness.OwedFor:
		case age > lasts || !m.o.Connected(from):
			changed = append(changed, d.to...)
			delete(m.heard, from)
		case slices.Contains(d.to, m.o.Self): // as after greet
			d.to = slices.DeleteFunc(slices.Clone(d.to), func(id ring.NodeID) bool { return id == m.o.Self })
			m.heard[from], changed = d, append(changed, m.o.Self)
		}
	}
	if len(changed) > 0 {
		m.requests.SetBehind(m.isBehind())
	}
	m.mu.Unlock()
	m.updateOthers(changed)
}

func (m *Monitor) updateOthers(ids []ring.NodeID) {
	for _, id := range ids {
		if id != m.o.Self {
			m.Update(id)
			m.endHearsay(id)
		}
	}
}

// greet tells a node that has just connected this node's list. That node also learns what others have said of
// it, because it may not be connected to them yet.
func (m *Monitor) greet(id ring.NodeID) {
	m.mu.Lock()
	owed, p := slices.Clip(m.told.to), m.peers[id]
	if p.hasHearsay = m.isOwed(id); p.hasHearsay {
		owed = append(owed, id)
	}
	m.peers[id] = p
	m.mu.Unlock()
	if len(owed) > 0 {
		m.tell(id, owed)
	}
}

// endHearsay takes back what greet has passed on, once it is no longer true. The node would otherwise send its
// writes to another primary than the others do.
func (m *Monitor) endHearsay(id ring.NodeID) {
	m.mu.Lock()
	owed, p := m.told.to, m.peers[id]
	isOver := p.hasHearsay && !m.isOwed(id)
	if isOver {
		p.hasHearsay = false
		m.peers[id] = p
	}
	m.mu.Unlock()
	if isOver {
		m.tell(id, owed)
	}
}

func (m *Monitor) tell(id ring.NodeID, owed []ring.NodeID) {
	var body []byte
	for _, to := range owed {
		body = binary.BigEndian.AppendUint64(body, uint64(to))
	}
	m.o.TellOwed(id, body)
}
