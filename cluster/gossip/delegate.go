package gossip

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/rs/zerolog"

	"kvstore/cluster/ring"
)

// change is an unreported change of a node. A later one replaces an earlier one.
type change struct {
	what changeKind
	meta Meta
}

type changeKind uint8

const (
	changeAlive changeKind = iota
	changeUpdated
	changeDead
)

// delegate receives memberlist's callbacks. Memberlist holds its own locks during the calls. So a
// delegate never calls memberlist, and leaves the calls of Events to another goroutine.
type delegate struct {
	log    zerolog.Logger
	refuse func(Meta) error // nil: accepts all nodes
	wake   chan struct{}    // of capacity 1; sent when there are changes, never closed

	mu         sync.Mutex
	self       Meta
	encoded    []byte
	known      map[ring.NodeID]Member // other nodes, dead ones until they are forgotten; at most ring.MaxMembers
	living     map[string]ring.NodeID // those of known that are alive, by name
	changes    map[ring.NodeID]change
	order      []ring.NodeID // of changes
	objections []error       // the last keepObjections errors of NotifyMerge
	moves      []Meta        // unreported: see Events.Moved
	// announced contains members that announce another address than gossip has for them, with that
	// address.
	announced map[ring.NodeID]Meta
}

func newDelegate(self Meta, refuse func(Meta) error, log zerolog.Logger) (*delegate, error) {
	d := &delegate{log: log, refuse: refuse, wake: make(chan struct{}, 1), known: make(map[ring.NodeID]Member), living: make(map[string]ring.NodeID),
		changes: make(map[ring.NodeID]change), announced: make(map[ring.NodeID]Meta)}
	return d, d.setSelf(self)
}

func (d *delegate) setSelf(self Meta) error {
	b, err := self.Append(nil)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.self, d.encoded = self, b
	return nil
}

func (d *delegate) local() Meta {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.self
}

// snapshot returns all nodes, including this one.
func (d *delegate) snapshot() map[ring.NodeID]Member {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := maps.Clone(d.known)
	all[d.self.NodeID] = Member{Meta: d.self, Alive: true, Heartbeat: time.Now()}
	return all
}

// deadAddrs returns the last known gossip addresses of dead members, including those that they have
// announced themselves.
func (d *delegate) deadAddrs() (addrs []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(d.known)) {
		if m := d.known[id]; !m.Alive && m.Gossip != "" {
			addrs = append(addrs, m.Gossip)
			if now, moved := d.announced[id]; moved {
				addrs = append(addrs, now.Gossip)
			}
		}
	}
	return addrs
}

func (d *delegate) forget(id ring.NodeID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.known[id].Alive {
		delete(d.known, id)
	}
}

func (d *delegate) takeChanges() []change {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []change
	for _, id := range d.order {
		out = append(out, d.changes[id])
	}
	clear(d.changes)
	d.order = d.order[:0]
	return out
}

// takeMoves returns the members to report by Events.Moved.
func (d *delegate) takeMoves() []Meta {
	d.mu.Lock()
	defer d.mu.Unlock()
	moves := d.moves
	d.moves = nil
	return moves
}

// queueChange queues a change for Events. The caller holds mu.
func (d *delegate) queueChange(c change) {
	before, pending := d.changes[c.meta.NodeID]
	if !pending {
		d.order = append(d.order, c.meta.NodeID)
	} else if c.what == changeUpdated && before.what == changeAlive {
		c.what = changeAlive // its Alive was not reported yet
	}
	d.changes[c.meta.NodeID] = c
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// reasonToRefuse returns why a node cannot be a member together with this one, or nil if it can.
func (d *delegate) reasonToRefuse(name string, b []byte) (Meta, error) {
	var m Meta
	if err := m.Decode(b); err != nil {
		return m, fmt.Errorf("node %s: %w", name, err)
	}
	if m.NodeID.String() != name {
		return m, fmt.Errorf("node %s says that it is %v", name, m.NodeID)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if m.NodeID == d.self.NodeID {
		return m, nil
	}
	if d.refuse != nil {
		if err := d.refuse(m); err != nil {
			return m, err
		}
	}
	if m.ClusterID != 0 && d.self.ClusterID != 0 && m.ClusterID != d.self.ClusterID {
		return m, &ringError{fmt.Errorf("node %q (%v) belongs to cluster %016x, this node to %016x", m.Name, m.NodeID, m.ClusterID, d.self.ClusterID)}
	}
	if m.Name == d.self.Name && m.RPC == d.self.RPC && m.RPC != "" {
		return m, fmt.Errorf("node %v is named %q and is at %s like this node, and is not known to be dead yet", m.NodeID, m.Name, m.RPC)
	}
	if m.Name == d.self.Name {
		return m, &nameError{fmt.Sprintf("node %v at %s is named %q like this node; set node.name", m.NodeID, m.Gossip, m.Name)}
	}
	if id, taken := d.living[m.Name]; taken && id != m.NodeID {
		return m, &nameError{fmt.Sprintf("node %v at %s is named %q like the member %v at %s; set node.name", m.NodeID, m.Gossip, m.Name, id, d.known[id].Gossip)}
	}
	if _, ok := d.known[m.NodeID]; !ok && len(d.known) >= ring.MaxMembers {
		return m, fmt.Errorf("node %q (%v) is over the limit of %d members", m.Name, m.NodeID, ring.MaxMembers)
	}
	return m, nil
}

// NotifyAlive implements memberlist.AliveDelegate: after an error memberlist ignores the node.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	_, err := d.reasonToRefuse(n.Name, n.Meta)
	return err
}

// NotifyMerge implements memberlist.MergeDelegate: an error makes a Join fail, on both sides. It
// checks only living nodes, because a dead one cannot conflict.
func (d *delegate) NotifyMerge(nodes []*memberlist.Node) error {
	for _, n := range nodes {
		if n.State != memberlist.StateAlive {
			continue
		}
		if _, err := d.reasonToRefuse(n.Name, n.Meta); err != nil {
			d.mu.Lock()
			defer d.mu.Unlock()
			if d.objections = append(d.objections, err); len(d.objections) > keepObjections {
				d.objections = d.objections[1:]
			}
			return err
		}
	}
	return nil
}

// keepObjections is larger than the number of concurrent joins.
const keepObjections = 2 * maxConcurrentJoins

// findObjection returns the error of NotifyMerge that the text of another error contains, or nil if
// there is none. The text is unambiguous, because an objection contains the node and its address.
func (d *delegate) findObjection(text string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, err := range d.objections {
		if strings.Contains(text, err.Error()) {
			return err
		}
	}
	return nil
}

// NotifyJoin implements memberlist.EventDelegate.
func (d *delegate) NotifyJoin(n *memberlist.Node) { d.updateMember(n, changeAlive) }

// NotifyUpdate implements memberlist.EventDelegate.
func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.updateMember(n, changeUpdated) }

// NotifyLeave implements memberlist.EventDelegate.
func (d *delegate) NotifyLeave(n *memberlist.Node) { d.updateMember(n, changeDead) }

func (d *delegate) updateMember(n *memberlist.Node, what changeKind) {
	var m Meta
	if err := m.Decode(n.Meta); err != nil {
		d.log.Error().Str("node", n.Name).Err(err).Msg("member with an invalid description")
		return
	}
	// The address that gossip uses is more reliable than the announced one.
	m.Gossip = net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
	d.mu.Lock()
	defer d.mu.Unlock()
	if m.NodeID == d.self.NodeID {
		return
	}
	now := Member{Meta: m, Alive: what != changeDead, Heartbeat: d.known[m.NodeID].Heartbeat}
	if what == changeAlive {
		now.Heartbeat = time.Now()
		delete(d.announced, m.NodeID)
	}
	if name := d.known[m.NodeID].Name; d.living[name] == m.NodeID {
		delete(d.living, name)
	}
	if d.known[m.NodeID] = now; now.Alive {
		d.living[m.Name] = m.NodeID
	}
	if !now.Alive && m.ClusterID == 0 && d.self.ClusterID != 0 {
		// The node was about to join, and was in no ring. No node misses it, and its address may
		// soon belong to another node.
		delete(d.known, m.NodeID)
	}
	d.queueChange(change{what: what, meta: m})
}

// NotifyConflict implements memberlist.ConflictDelegate: a member announces another address than
// the one at which memberlist believes it alive. Memberlist keeps the old address until that is
// dead, and makes this call for every message of the member.
func (d *delegate) NotifyConflict(_, other *memberlist.Node) {
	var m Meta
	if err := m.Decode(other.Meta); err != nil || m.NodeID.String() != other.Name {
		return // such a node is refused anyway
	}
	m.Gossip = other.Address()
	d.mu.Lock()
	defer d.mu.Unlock()
	if before, told := d.announced[m.NodeID]; m.NodeID == d.self.NodeID || told && before == m {
		return
	}
	d.announced[m.NodeID] = m
	d.moves = append(d.moves, m)
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// AckPayload implements memberlist.PingDelegate: the answer to a probe says which ring this node has.
func (d *delegate) AckPayload() []byte {
	self := d.local()
	return self.appendRing(nil)
}

// NotifyPingComplete implements memberlist.PingDelegate: the node has answered a probe.
func (d *delegate) NotifyPingComplete(n *memberlist.Node, _ time.Duration, payload []byte) {
	id, err := ring.ParseNodeID(n.Name)
	if err != nil {
		return // such a node was never accepted
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if m, ok := d.known[id]; ok {
		m.Heartbeat = time.Now()
		if m.takeRing(payload) && m.Alive {
			d.queueChange(change{what: changeUpdated, meta: m.Meta})
		}
		d.known[id] = m
	}
}

// NodeMeta implements memberlist.Delegate.
func (d *delegate) NodeMeta(int) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.encoded
}

// The remaining methods of memberlist.Delegate handle user messages, which are not used.

// NotifyMsg implements memberlist.Delegate.
func (d *delegate) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (d *delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (d *delegate) MergeRemoteState([]byte, bool) {}
