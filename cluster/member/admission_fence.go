package member

import (
	"encoding/binary"
	"fmt"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/storage/key"
)

// spaceIncarnation is the space of the system keys that hold the incarnation of each member that
// this node has last let in. The key has the id of the member, 8 bytes. The record has the
// incarnation and when it began, 8 bytes each. All numbers are big endian.
const spaceIncarnation = 0x47

// fence lets one incarnation of each member in, and refuses the others.
//
// Several directories may claim one place in the ring: an old disk after the node was filled again,
// a copy, or two machines that were both started in the place of a lost one. Each claims it in an
// incarnation of its own. The incarnation that began last has the place, once the one before it is
// dead. A node that lets it in remembers that for good, and refuses earlier incarnations.
//
// The ring names the incarnation too, as soon as its voters have agreed on it (announcer). From
// that, members that were away learn that an earlier incarnation is over (follow).
type fence struct {
	*shared

	mu chan struct{} // holds a token while the fence is locked; no mutex, because save waits for the disk
	// met are the incarnations that this process has let in. Guarded by mu.
	met map[ring.NodeID]rpc.Life
	// promised are the members whose place this node has agreed to give to another incarnation.
	// Guarded by mu.
	promised map[ring.NodeID]bool
	// unmet is what incarnations that are not let in said last by gossip. Guarded by mu.
	unmet map[ring.NodeID]gossip.Meta
}

// knowAfter is how long a node has to run before it takes members that it has not met for dead.
// Until then they may just not be connected yet.
const knowAfter = 3 * time.Second

func newFence(s *shared) *fence {
	return &fence{shared: s, mu: make(chan struct{}, 1), met: make(map[ring.NodeID]rpc.Life),
		promised: make(map[ring.NodeID]bool), unmet: make(map[ring.NodeID]gossip.Meta)}
}

func (f *fence) lock()   { f.mu <- struct{}{} }
func (f *fence) unlock() { <-f.mu }

// admit lets an incarnation of a member in, or says why not.
func (f *fence) admit(id ring.NodeID, l rpc.Life) error {
	f.lock()
	defer f.unlock()
	known, found := f.last(id)
	earlier := l.Since < known.Since || l.Since == known.Since && l.Incarnation < known.Incarnation
	switch {
	case found && known.Incarnation == l.Incarnation:
	case found && earlier:
		return fmt.Errorf("%w: node %s was started with another directory, at %s, which has its place since: this directory is old and takes no part any more; "+
			"stop the other one and empty this directory to be filled from the others, or keep the other one and leave this stopped",
			rpc.ErrDisplaced, f.ring.Name(id), hlcTime(known.Since))
	case found && f.mayLive(id):
		return fmt.Errorf("%w: node %s is there, or may be, with another directory: stop that one, or give this node a directory and a node.name of its own",
			rpc.ErrHeld, f.ring.Name(id))
	default:
		f.save(id, l)
		if found {
			f.log.Warn().Str("node", f.ring.Name(id)).Str("incarnation", fmt.Sprintf("%x", l.Incarnation)).Msg("the node is in a new incarnation; an earlier one is refused from now on")
		}
	}
	f.met[id] = l
	delete(f.promised, id)
	return nil
}

// follow ends the incarnations of members whose place has another one by a newer ring. It makes up
// the time at which the new one began, because the ring does not say it.
func (f *fence) follow(before, r *ring.Ring) {
	if before == nil {
		return
	}
	f.lock()
	defer f.unlock()
	for i := range r.Members {
		m := &r.Members[i]
		was := before.Member(m.ID)
		if was == nil || was.Incarnation == m.Incarnation || m.ID == f.self {
			continue
		}
		known, found := f.last(m.ID)
		if !found || known.Incarnation != was.Incarnation {
			continue // this node has met the new incarnation, or a later one
		}
		now := rpc.Life{Incarnation: m.Incarnation, Since: known.Since + 1}
		f.save(m.ID, now)
		f.met[m.ID] = now
	}
}

// mayLive reports whether the incarnation that was let in may still run. The caller holds mu.
func (f *fence) mayLive(id ring.NodeID) bool {
	if f.calls.Connected(id) || f.promised[id] {
		return f.calls.Connected(id)
	}
	_, met := f.met[id]
	return time.Since(f.o.Began) < knowAfter || met && f.o.Reach.State(id) != gossip.Dead
}

// mayReplace reports whether another node may take the place of a member: the member is known to be
// dead.
func (f *fence) mayReplace(id ring.NodeID) bool {
	f.lock()
	defer f.unlock()
	return !f.mayLive(id) && f.o.Reach.State(id) == gossip.Dead
}

// promise lets the next incarnation of a member in, whatever this node knows of the last one. It
// returns when that began, 0 when it is not known.
func (f *fence) promise(id ring.NodeID) (since uint64) {
	f.lock()
	defer f.unlock()
	f.promised[id] = true
	l, _ := f.last(id)
	return l.Since
}

// refuses reports whether gossip speaks of another incarnation than the one that is connected: of
// an old disk or a copy, which is not where the member is.
func (f *fence) refuses(m gossip.Meta) bool {
	f.lock()
	defer f.unlock()
	l, met := f.met[m.NodeID]
	if !met || l.Incarnation == m.Incarnation || !f.calls.Connected(m.NodeID) {
		return false
	}
	f.unmet[m.NodeID] = m
	return true
}

// keep keeps what gossip says of an incarnation until that is let in.
func (f *fence) keep(m gossip.Meta) {
	f.lock()
	defer f.unlock()
	f.unmet[m.NodeID] = m
}

// kept returns what gossip has said of an incarnation before it was let in.
func (f *fence) kept(id ring.NodeID, incarnation uint64) (m gossip.Meta, found bool) {
	f.lock()
	defer f.unlock()
	m, found = f.unmet[id]
	delete(f.unmet, id)
	return m, found && m.Incarnation == incarnation
}

// incarnation returns the incarnation in which another member is connected.
func (f *fence) incarnation(id ring.NodeID) (incarnation uint64, known bool) {
	f.lock()
	defer f.unlock()
	l, known := f.met[id]
	return l.Incarnation, known
}

// last returns the incarnation of a member that was let in last. A record that is lost to damage
// counts as none. The caller holds mu.
func (f *fence) last(id ring.NodeID) (l rpc.Life, found bool) {
	if l, found = f.met[id]; found {
		return l, true
	}
	b, found, err := f.o.Store.Get(nil, incarnationKey(id))
	if err != nil || !found || len(b) != 16 {
		return l, false
	}
	return rpc.Life{Incarnation: binary.BigEndian.Uint64(b), Since: binary.BigEndian.Uint64(b[8:])}, true
}

// save stores the incarnation that has a place. The caller holds mu.
func (f *fence) save(id ring.NodeID, l rpc.Life) {
	b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, l.Incarnation), l.Since)
	if err := f.o.Store.SetDurably(incarnationKey(id), b); err != nil {
		f.log.Error().Err(err).Str("node", f.ring.Name(id)).Msg("the incarnation of a member cannot be stored; it is known until this node ends")
	}
}

func incarnationKey(id ring.NodeID) []byte {
	return key.AppendSystem(nil, spaceIncarnation, binary.BigEndian.AppendUint64(nil, uint64(id)))
}
