package rpc

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/resp/listen"
)

// Transport connects this node with its peers. See the package comment.
type Transport struct {
	handshakes listen.Handshakes
	o          Options
	log        zerolog.Logger
	listener   net.Listener
	prefetcher Prefetcher      // the handler, if it implements Prefetcher
	sorter     Sorter          // likewise
	sharer     Sharer          // the loops, if they implement Sharer
	ctx        context.Context // ends with Close; parent of all contexts of the transport
	cancel     context.CancelFunc
	wg         sync.WaitGroup

	// peers and links are replaced, never modified, so that readers need no lock. links contains
	// all connections that a flush writes, to peers and to callers.
	peers         atomic.Pointer[map[ring.NodeID]*peer]
	links         atomic.Pointer[[]*link]
	dirty         dirtyLinks
	holding       atomic.Int64 // messages that wait for the disk; 0 if no link has any
	stateChanges  stateQueue
	largeHandlers chan struct{} // a token for each goroutine of receiveLarge

	mu              sync.Mutex
	closed          bool
	accepted        map[acceptedKey]*inbound // authenticated connections of peers
	callers         map[ring.NodeID]*link
	conns           map[net.Conn]struct{} // all accepted connections, unauthenticated ones included
	unauthenticated int
	lastID          uint64 // last temporary id of a caller
}

// acceptedKey identifies a connection that a peer has dialed.
type acceptedKey struct {
	id    ring.NodeID
	class Class
}

// New starts a transport that listens for connections. SetPeers connects it to peers.
func New(o Options) (*Transport, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	l, err := listen.TCP(net.ListenConfig{}, o.Listen)
	if err != nil {
		return nil, fmt.Errorf("listen for peers on %s: %w", o.Listen, err)
	}
	t := &Transport{
		o: o, log: o.Logger, listener: l,
		accepted: make(map[acceptedKey]*inbound), largeHandlers: make(chan struct{}, maxLargeHandlers), callers: make(map[ring.NodeID]*link), conns: make(map[net.Conn]struct{}),
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.prefetcher, _ = o.Handler.(Prefetcher)
	t.sorter, _ = o.Handler.(Sorter)
	t.sharer, _ = o.Loops.(Sharer)
	t.peers.Store(new(map[ring.NodeID]*peer))
	t.links.Store(new([]*link))
	t.stateChanges.wake = make(chan struct{}, 1)
	t.wg.Go(t.accept)
	t.wg.Go(t.reportStates)
	return t, nil
}

// Addr returns the address of the listener.
func (t *Transport) Addr() net.Addr { return t.listener.Addr() }

// SetPeers replaces the set of peers. It connects to new ones, disconnects from omitted ones, and
// reconnects to those with a new address. An entry for this node itself is ignored.
func (t *Transport) SetPeers(peers []Peer) {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return
	}
	old := *t.peers.Load()
	now := make(map[ring.NodeID]*peer, len(peers))
	var moved []*peer
	for _, want := range peers {
		if want.ID == t.o.Self {
			continue
		}
		p := old[want.ID]
		if p == nil {
			p = t.startPeer(want)
		} else if p.setAddr(want.Addr) {
			moved = append(moved, p)
		}
		p.distance.Store(uint32(want.Distance))
		now[want.ID] = p
	}
	t.peers.Store(&now)
	t.mu.Unlock()
	for _, p := range moved {
		p.reconnect(fmt.Errorf("its address is now %s", p.address()))
	}
	for id, p := range old {
		if now[id] != p {
			p.cancel()
			t.stateChanges.post(id)
		}
	}
	for id := range now {
		t.stateChanges.post(id)
	}
}

// Send appends m to the pending messages of a peer. It is not sent before Flush. m may be reused at
// once. Errors wrap ErrUnreachable, ErrOverloaded or ErrTooLarge.
func (t *Transport) Send(to ring.NodeID, class Class, m *wire.Message) error {
	if p := (*t.peers.Load())[to]; p != nil {
		if l := p.sending[class].Load(); l != nil && MaySend(p.pinger[Foreground].Load(), m) {
			return l.send(m)
		}
		return ErrUnreachable
	}
	if IsCaller(to) {
		t.mu.Lock()
		l := t.callers[to]
		t.mu.Unlock()
		if l != nil {
			return l.send(m)
		}
	}
	return ErrUnreachable
}

// Queued returns the bytes of the messages that are not sent yet.
func (t *Transport) Queued() (bytes int64) {
	for _, l := range *t.links.Load() {
		bytes += l.queued()
	}
	return bytes
}

// Traffic returns the bytes of the packets that were sent to a peer, and of the messages that are not sent yet.
func (t *Transport) Traffic(id ring.NodeID) (sent uint64, queued int64) {
	p := (*t.peers.Load())[id]
	if p == nil {
		return 0, 0
	}
	for class := range p.sending {
		if l := p.sending[class].Load(); l != nil {
			queued += l.queued()
		}
	}
	return p.sent.Load(), queued
}

// Flush writes all messages that were sent before the call, or leaves them to a goroutine that
// already writes to the same peer. Messages that wait for the disk stay.
func (t *Transport) Flush() {
	t.releaseHeld()
	var few [16]*link
	claimed := few[:0]
	for next := t.dirty.take(); next != nil; {
		l := next
		if next = l.nextDirty; l.claim() { // after claim, the link may enter the list again
			claimed = append(claimed, l)
		}
	}
	for round := 0; len(claimed) > 0; round++ {
		if round == flushRounds {
			for _, l := range claimed {
				l.handOver()
			}
			return
		}
		err := t.o.BeforeFlush()
		more := claimed[:0]
		for _, l := range claimed {
			if l.survives(err) && l.flush() {
				more = append(more, l)
			}
		}
		claimed = more
	}
}

// Connected reports whether the peer is up.
func (t *Transport) Connected(id ring.NodeID) bool {
	p := (*t.peers.Load())[id]
	return p != nil && p.sending[Foreground].Load() != nil
}

// Speaks returns the protocol version that this node and the peer have agreed on. While connections
// of different classes differ, it returns the lower one. Before the peer was up for the first time,
// it returns 0, and nothing may be sent to the peer.
func (t *Transport) Speaks(id ring.NodeID) uint16 {
	p := (*t.peers.Load())[id]
	if p == nil {
		return 0
	}
	version := p.version[Foreground].Load()
	for c := range p.version {
		version = min(version, p.version[c].Load())
	}
	return uint16(version)
}

// Arriving reports whether a large packet of the peer is being received.
func (t *Transport) Arriving(id ring.NodeID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for class := range Class(classes) {
		if in := t.accepted[acceptedKey{id, class}]; in != nil && in.isArriving() {
			return true
		}
	}
	return false
}

// RTT returns the last round trip of a Ping to the peer, or 0 if none was measured since it
// connected.
func (t *Transport) RTT(id ring.NodeID) time.Duration {
	if p := (*t.peers.Load())[id]; p != nil {
		return time.Duration(p.rtt.Load())
	}
	return 0
}

// Kick starts the next attempt to connect at once, because the peer was heard of in another way.
func (t *Transport) Kick(id ring.NodeID) {
	if p := (*t.peers.Load())[id]; p != nil {
		p.wakeUp()
	}
}

// Close closes all connections and waits for every goroutine. It does not cause calls of PeerDown.
func (t *Transport) Close() error {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return nil
	}
	t.closed = true
	t.mu.Unlock()
	t.cancel()
	err := t.listener.Close()
	t.mu.Lock()
	conns, accepted := slices.Collect(maps.Keys(t.conns)), slices.Collect(maps.Values(t.accepted))
	t.mu.Unlock()
	for _, in := range accepted {
		in.close()
	}
	for _, c := range conns {
		_ = c.Close() // its reader notices the end
	}
	t.wg.Wait()
	if err != nil {
		return fmt.Errorf("stop listening for peers: %w", err)
	}
	return nil
}

// addLink and removeLink replace the list of links.
func (t *Transport) addLink(l *link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	links := append(slices.Clip(*t.links.Load()), l)
	t.links.Store(&links)
}

func (t *Transport) removeLink(l *link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	links := slices.DeleteFunc(slices.Clone(*t.links.Load()), func(have *link) bool { return have == l })
	t.links.Store(&links)
}

// processStart is the origin of monotonic. It is never modified.
var processStart = time.Now()

// monotonic returns nanoseconds of a clock that never goes back, and never returns 0.
func monotonic() int64 { return int64(time.Since(processStart)) + 1 }
