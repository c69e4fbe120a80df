package sim

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/ping"
)

// MessageFaults sets the probabilities of faults that strike single messages. TCP has none of these
// faults, but the protocol tolerates them. The exception is a request to run an operation (Write,
// Control), which is never duplicated: connections guarantee that it runs at most once.
//
// Sync relies on the order of a connection, so it overtakes no message. Nodes do not use it in runs
// with lost or late messages.
type MessageFaults struct {
	Drop, Duplicate, Reorder, Late float64 // probabilities per message
}

const (
	// unnoticed is the time after which peers hear of a machine without power. Their pings tell them earlier.
	unnoticed = time.Hour
	// maxLateness is the maximum extra delay of a late message.
	maxLateness = 3 * time.Second
	// stallEvery is the mean number of batches between two stalls of a connection.
	stallEvery = 40
)

// Network connects transports. Two transports that know each other have a session unless a fault
// separates them.
type Network struct {
	loop     *loop
	seed     uint64
	traffic  traffic
	attempts attempts

	mu              sync.Mutex
	messageFaults   MessageFaults              // guarded by mu
	transports      map[ring.NodeID]*Transport // guarded by mu
	listening       map[string]*Transport      // guarded by mu
	pairs           map[[2]ring.NodeID]*pair   // guarded by mu
	links           map[linkKey]*link          // guarded by mu
	blocked         map[[2]int]bool            // guarded by mu: by machine, from and to
	unacknowledged  map[[2]int][]func()        // guarded by mu: see carry and pass
	slowLinks       map[[2]int]time.Duration   // guarded by mu: extra delay from one machine to another
	slow            map[int]time.Duration      // guarded by mu: extra delay of a machine's messages
	centres         int                        // the machines belong to so many data centres in turn
	distance        time.Duration              // guarded by mu: see SetDistance
	loss            map[int]float64            // guarded by mu: see Lose
	bytes           map[[2]int]int             // guarded by mu: see Bytes
	callBytes       map[int]int                // guarded by mu: what each machine has sent outside of sessions
	busy            time.Duration              // guarded by mu: mean extra delay of messages that are sent together
	steady          time.Duration              // guarded by mu: see Steady
	stall           time.Duration              // guarded by mu: see Stall
	gapless         bool                       // see EndAtGaps
	killDuringBatch map[int]func()             // guarded by mu: called in the middle of a machine's next batch
	paused          map[int]*pause             // guarded by mu: by machine
	incarnations    map[peerKey]rpc.Life       // guarded by mu: see checkIncarnation
	lastCaller      uint64                     // guarded by mu
	delivered       int                        // guarded by mu: see Delivered
	rejections      map[[2]int]int             // guarded by mu: how often one machine rejected another
	// fail records a violation.
	fail func(invariant, format string, args ...any)
}

// linkKey identifies one direction and class of a pair. It uses machines, so that it does not
// depend on node IDs.
type linkKey struct {
	from, to int
	class    rpc.Class
}

// link draws the faults of the messages in one direction.
type link struct {
	rand  *rand.Rand
	last  time.Time // arrival time of the last message in order
	stray time.Time // latest arrival time of a message out of order
}

// pair is the state of two nodes that may be connected.
type pair struct {
	session    *session
	connecting bool
	calling    bool // one node calls the other, which does not know it; see callUnknownPeer
}

// session is one connection between two transports.
type session struct {
	ends    [2]*Transport
	up      [2]bool         // this end was told that the session is up
	gap     [2]bool         // a batch for this end was lost
	waiting [2][][]byte     // the messages for this end that a block holds back; see pass
	over    bool            // no new messages arrive
	told    [2]bool         // this end was told that the session is over, or need not be told
	pinger  [2]*ping.Pinger // of an end that is up
	carried [2]time.Time    // when the last bytes that carry has taken from this end arrive
}

func newNetwork(l *loop, seed uint64) *Network {
	return &Network{
		loop: l, seed: seed,
		transports: make(map[ring.NodeID]*Transport), listening: make(map[string]*Transport),
		pairs: make(map[[2]ring.NodeID]*pair), links: make(map[linkKey]*link),
		blocked: make(map[[2]int]bool), unacknowledged: make(map[[2]int][]func()),
		slowLinks: make(map[[2]int]time.Duration),
		slow:      make(map[int]time.Duration), loss: make(map[int]float64), killDuringBatch: make(map[int]func()),
		callBytes: make(map[int]int),
		bytes:     make(map[[2]int]int), paused: make(map[int]*pause), incarnations: make(map[peerKey]rpc.Life), rejections: make(map[[2]int]int),
		fail: func(invariant, format string, args ...any) { panic(invariant + ": " + fmt.Sprintf(format, args...)) },
	}
}

// EndFaults ends all message faults, pauses and pending kills.
func (n *Network) EndFaults(machines int) {
	for m := range machines {
		n.Resume(m)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.messageFaults = MessageFaults{}
	n.busy, n.stall = 0, 0
	clear(n.slow)
	clear(n.slowLinks)
	clear(n.loss)
	clear(n.killDuringBatch)
}

// SetMessageFaults sets the faults of messages sent from now on.
func (n *Network) SetMessageFaults(t MessageFaults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.messageFaults = t
}

// SlowLink delays the messages from one machine to another by d.
func (n *Network) SlowLink(from, to int, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.slowLinks[[2]int{from, to}] = d
}

// Slow delays all messages from and to a machine by d.
func (n *Network) Slow(machine int, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.slow[machine] = d
}

// Busy delays messages by d on average, as if the receivers were busy.
func (n *Network) Busy(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.busy = d
}

// Steady makes every message take exactly d, besides what Slow and SlowLink add.
func (n *Network) Steady(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.steady = d
}

// Stall makes single foreground connections stand still for up to d, as TCP does after a lost
// packet. Their messages stay in order, and those of other connections overtake them.
func (n *Network) Stall(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stall = d
}

// KillDuringBatch calls kill after the machine has handled its next messages and before it commits
// them. A nil kill cancels this.
func (n *Network) KillDuringBatch(machine int, kill func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.killDuringBatch[machine] = kill
}

// EndAtGaps makes a broken connection deliver nothing behind a lost message, as TCP does. Otherwise it loses any of
// its last messages, which may cost a timeout but no data.
func (n *Network) EndAtGaps() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.gapless = true
}

// Block holds back the messages from one machine to another, until Unblock. They arrive then, if
// their connection has lasted.
func (n *Network) Block(from, to int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.blocked[[2]int{from, to}] = true
}

// Unblock lets messages pass again. The two machines reconnect after a while.
func (n *Network) Unblock(from, to int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.blocked, [2]int{from, to})
	n.retransmit(from, to)
	for _, t := range n.sorted() {
		n.reconnect(t, 700*time.Millisecond)
	}
}

// Blocked reports whether messages from one machine to another cannot arrive now.
func (n *Network) Blocked(from, to int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.blocked[[2]int{from, to}] || n.paused[from] != nil || n.paused[to] != nil
}

// connects reports whether the session is between two machines.
func (s *session) connects(a, b int) bool {
	x, y := s.ends[0].machine, s.ends[1].machine
	return x == a && y == b || x == b && y == a
}

// sorted returns the open transports, ordered by machine. The caller holds mu.
func (n *Network) sorted() []*Transport {
	all := make([]*Transport, 0, len(n.transports))
	for _, t := range n.transports {
		all = append(all, t)
	}
	slices.SortFunc(all, func(a, b *Transport) int { return cmp.Compare(a.machine, b.machine) })
	return all
}

// link returns the link of one direction and class. The caller holds mu.
func (n *Network) link(from, to int, c rpc.Class) *link {
	k := linkKey{from, to, c}
	l := n.links[k]
	if l == nil {
		l = &link{rand: rand.New(rand.NewPCG(n.seed, uint64(from+1)<<32|uint64(to+1)<<8|uint64(c)))}
		n.links[k] = l
	}
	return l
}

// jitter draws a duration less than d. The caller holds mu.
func (n *Network) jitter(from, to int, d time.Duration) time.Duration {
	return time.Duration(n.link(from, to, rpc.Bulk).rand.Int64N(int64(d)))
}

func pairKey(a, b ring.NodeID) [2]ring.NodeID { return [2]ring.NodeID{min(a, b), max(a, b)} }

// reconnect starts to connect t to all peers that it can reach. The caller holds mu.
func (n *Network) reconnect(t *Transport, within time.Duration) {
	n.probePeers(t)
	for _, other := range n.sorted() {
		if other != t {
			n.connect(t, other, within)
		}
	}
}

// connect starts to connect two transports. The caller holds mu.
func (n *Network) connect(a, b *Transport, within time.Duration) {
	p := n.pairOf(a, b)
	if !n.connectable(a, b) {
		n.callUnknownPeer(p, a, b)
		n.callUnknownPeer(p, b, a)
		return
	}
	if p.session != nil || p.connecting {
		return
	}
	p.connecting = true
	n.loop.after(time.Millisecond+n.jitter(a.machine, b.machine, within), func() { n.establish(p, a.id, b.id) })
}

// pairOf returns the pair of two nodes. The caller holds mu.
func (n *Network) pairOf(a, b *Transport) *pair {
	k := pairKey(a.id, b.id)
	p := n.pairs[k]
	if p == nil {
		p = &pair{}
		n.pairs[k] = p
	}
	return p
}

// connectable reports whether two transports know and reach each other. The caller holds mu.
func (n *Network) connectable(a, b *Transport) bool {
	return a.peers[b.id] && b.peers[a.id] && n.reaches(a, b)
}

// reaches reports whether two transports could be connected if they knew each other. The caller
// holds mu.
func (n *Network) reaches(a, b *Transport) bool {
	return n.transports[a.id] == a && n.transports[b.id] == b &&
		!n.blocked[[2]int{a.machine, b.machine}] && !n.blocked[[2]int{b.machine, a.machine}] &&
		n.paused[a.machine] == nil && n.paused[b.machine] == nil
}

// establish connects the transports that use these IDs now, if they admit each other.
func (n *Network) establish(p *pair, ida, idb ring.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	a, b := n.transports[ida], n.transports[idb]
	if a == nil || b == nil || p.session != nil || !n.connectable(a, b) {
		p.connecting = false
		return
	}
	n.admit(p, a, b)
}

// createSession creates the session of two transports that have admitted each other. The caller
// holds mu.
func (n *Network) createSession(p *pair, a, b *Transport) {
	n.checkIncarnation(a, b)
	n.checkIncarnation(b, a)
	s := &session{ends: [2]*Transport{a, b}}
	p.session = s
	for end := range s.ends {
		n.loop.after(n.jitter(a.machine, b.machine, 3*time.Millisecond), func() { n.notifyUp(s, end) })
	}
}

func (n *Network) notifyUp(s *session, end int) {
	n.mu.Lock()
	t, other := s.ends[end], s.ends[1-end]
	if s.over || t.closed || n.hold(t.machine, func() { n.notifyUp(s, end) }) {
		n.mu.Unlock()
		return
	}
	s.up[end] = true
	t.sending[other.id] = s
	t.speaks[other.id], _ = t.o.Versions.Common(other.o.Versions)
	n.startPinger(s, end)
	n.mu.Unlock()
	t.o.Handler.PeerUp(other.id)
}

// end ends a session. Both ends learn of it within the given time. The caller holds mu.
func (n *Network) end(s *session, reason error, within time.Duration) {
	s.over = true
	for end := range s.ends {
		a, b := s.ends[end].machine, s.ends[1-end].machine
		n.loop.after(n.jitter(a, b, within), func() { n.notifyDown(s, end, reason) })
	}
}

// notifyDown tells one end that a session is over, unless it knows already or is closed.
func (n *Network) notifyDown(s *session, end int, reason error) {
	n.mu.Lock()
	t, other := s.ends[end], s.ends[1-end]
	if !t.closed && n.hold(t.machine, func() { n.notifyDown(s, end, reason) }) {
		n.mu.Unlock()
		return
	}
	tell := s.up[end] && !s.told[end] && !t.closed
	s.told[end] = true
	if t.sending[other.id] == s {
		delete(t.sending, other.id)
	}
	n.mu.Unlock()
	if tell {
		t.o.Handler.PeerDown(other.id, reason)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.pairs[pairKey(t.id, other.id)]; p.session == s && s.told[0] && s.told[1] {
		p.session = nil
		a, b := n.transports[t.id], n.transports[other.id]
		if a != nil && b != nil {
			n.connect(a, b, 300*time.Millisecond)
		}
		for _, left := range []*Transport{a, b} {
			if left != nil {
				n.probePeers(left)
			}
		}
	}
}

// Cut breaks the connection of two machines. They reconnect on their own.
func (n *Network) Cut(a, b int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.pairs {
		if s := p.session; s != nil && s.connects(a, b) && !s.over {
			n.end(s, errors.New("connection reset"), 5*time.Millisecond)
		}
	}
}
