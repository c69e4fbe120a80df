package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/rs/zerolog"

	"kvstore/cluster/gossip/memberkey"
	"kvstore/cluster/ring"
)

// These constants set the pace of gossip; the package comment describes their effects.
const (
	probeInterval = 400 * time.Millisecond
	probeTimeout  = 200 * time.Millisecond
	suspicionMult = 3
	// unconfirmedMult stretches a suspicion that no other node shares. An isolated node suspects
	// all others, and is wrong.
	unconfirmedMult = 2
	gossipInterval  = 200 * time.Millisecond
	// retransmitMult is how often each node repeats a message, times the logarithm of the number of
	// nodes. The repetition lasts 800 ms among three nodes and a second among thirty, so that a node
	// which was unreachable for a moment still hears that it is suspected. With 3, most outages of
	// 900 ms end as deaths; see TestRefutations.
	retransmitMult = 8
	// syncInterval is the time between full exchanges with one node, which repair the effects of
	// lost packets.
	syncInterval = 10 * time.Second
	// streamTimeout bounds such an exchange and a Join, for each node.
	streamTimeout = 2 * time.Second
	// patience is the further time that a stream gets while this node is short of processor time.
	patience = 10 * time.Second
	// reclaimAfter is how long a member must be dead before its id may come back at another
	// address.
	reclaimAfter = time.Second
	// rejoinEvery is the time between attempts to reach dead members.
	rejoinEvery = 5 * time.Second
	// warnInterval is the shortest time between two equal warnings about seeds or about refused
	// nodes, which retry twice a second.
	warnInterval = 30 * time.Second
	// updateTimeout bounds how long UpdateMeta waits until the first peers have the change.
	updateTimeout = 2 * time.Second
)

// Events receives changes of the membership. One goroutine makes all calls, without a lock held;
// they should not block for long.
type Events interface {
	// Alive: the node has become a living member, for the first time or again.
	Alive(m Meta)
	// Dead: the node died or left.
	Dead(id ring.NodeID)
	// Updated: a living member has changed its Meta.
	Updated(m Meta)
	// Moved: a node with the id of a living member announces other addresses, those in m. Either
	// the member has restarted before any node noticed its death, or its directory was copied. If
	// it moved, Dead and Alive may follow.
	Moved(m Meta)
}

// Options configure Start.
type Options struct {
	// Self describes this node. Start sets its Gossip address.
	Self Meta
	// Refuse returns why another node may not be a member, or nil if it may. It is called with
	// locks held and must not block. nil: all nodes are accepted.
	Refuse func(m Meta) error
	// Barred reports whether an address is refused regardless of the node: its packets are ignored,
	// its streams refused. It must not block. nil: all addresses are allowed.
	Barred func(from net.Addr) bool
	// Starved reports whether this node is short of processor time. It must not block. nil: never.
	Starved func() bool
	// Label is the cluster's name. Packets with other labels are ignored.
	Label string
	// Secret is the encryption key of gossip: 16 or 24 bytes, or the first 32 bytes of a longer
	// one. Empty: no encryption.
	Secret []byte
	// Key takes the place of an empty Secret. nil: there is none.
	Key *memberkey.Key
	// Bind is the address to listen on, UDP and TCP, as host:port. Port 0 selects a free port. It
	// may be several addresses, separated by commas.
	Bind string
	// Advertise is the address at which others reach this node, as host:port. Empty: the first of
	// Bind. Port 0 is the port of the listener.
	Advertise string
	// Transport replaces the network. Bind is then only used as the advertised address.
	Transport memberlist.Transport
	// Stretch slows the pace of gossip down by this factor; 0 is 1. A simulation of many minutes
	// saves most of its work that way.
	Stretch int
	// Lookup returns the addresses of a host name among Seeds. nil: the system's resolver.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// Seeds are gossip addresses. A name may stand for several nodes. Start does not wait for them;
	// see search.
	Seeds []string
	// Complete reports whether the given living members, without this node, are all nodes to search
	// for. nil: one is enough.
	Complete func(alive []ring.NodeID) bool
	// Missing returns the addresses of the nodes that Complete misses. Their seeds may have left. It may be nil.
	Missing func(alive []ring.NodeID) []string
	Events  Events
	Logger  zerolog.Logger
}

// Member is the state of one node according to gossip.
type Member struct {
	Meta
	Alive bool
	// Heartbeat is the time at which the node last answered a probe of this node or came alive. For
	// this node itself it is the present time.
	Heartbeat time.Time
}

// Members is this node's part in gossip. Its methods may be called concurrently, but not from
// within Events.
type Members struct {
	o          Options
	log        zerolog.Logger
	list       *memberlist.Memberlist
	transport  *transport
	delegate   *delegate
	keyring    *memberlist.Keyring // empty without encryption
	keysMu     sync.Mutex          // held while keyring is changed
	keyInForce chan struct{}       // holds a token when the members must hear that Options.Key is in force
	stop       chan struct{}       // closed by Close
	wg         sync.WaitGroup

	refusal atomic.Pointer[refusal] // why no seed accepts this node; nil once one has

	mu        sync.Mutex
	closed    bool
	left      bool
	exchanged map[string]bool // see Answers
	seeds     []SeedAnswer    // nil until they were asked
}

// Start starts gossip. If the address is in use, the error names it.
func Start(o Options) (*Members, error) {
	if o.Barred == nil {
		o.Barred = func(net.Addr) bool { return false }
	}
	if o.Self.NodeID == 0 {
		return nil, errors.New("gossip needs the id of its node")
	}
	key, err := gossipKey(o.Secret)
	if err != nil {
		return nil, err
	}
	m := &Members{o: o, log: o.Logger, stop: make(chan struct{}), keyring: new(memberlist.Keyring), keyInForce: make(chan struct{}, 1), exchanged: map[string]bool{}}
	m.followKey()
	lines := &logWriter{log: o.Logger, now: time.Now}
	logger := log.New(lines, "", 0)
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label, c.SecretKey, c.Keyring, c.Logger = o.Self.NodeID.String(), o.Label, key, m.keyring, logger
	stretch := time.Duration(max(o.Stretch, 1))
	c.ProbeInterval, c.ProbeTimeout = stretch*probeInterval, stretch*probeTimeout
	c.SuspicionMult, c.SuspicionMaxTimeoutMult = suspicionMult, unconfirmedMult
	c.GossipInterval, c.RetransmitMult, c.PushPullInterval = stretch*gossipInterval, retransmitMult, stretch*syncInterval
	c.TCPTimeout, c.DeadNodeReclaimTime = streamTimeout, reclaimAfter
	c.EnableCompression = false // messages are small, and compression costs more than it saves
	if err := configureAddresses(c, &o, logger); err != nil {
		return nil, err
	}
	m.transport = newTransport(c.Transport, &o, lines)
	c.Transport = m.transport
	// The advertised address is known only now, if the port was 0 or the listener uses every
	// address.
	ip, port, err := c.Transport.FinalAdvertiseAddr(c.AdvertiseAddr, c.AdvertisePort)
	if err == nil {
		o.Self.Gossip = net.JoinHostPort(ip.String(), strconv.Itoa(port))
		m.delegate, err = newDelegate(o.Self, o.Refuse, o.Logger)
	}
	if err == nil {
		c.Delegate, c.Events, c.Alive, c.Conflict, c.Merge, c.Ping = m.delegate, m.delegate, m.delegate, m.delegate, m.delegate, m.delegate
		m.list, err = memberlist.Create(c)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start gossip on %s: %w", o.Bind, err), c.Transport.Shutdown())
	}
	if o.Key != nil {
		m.transport.closed, m.transport.answerKey = m.followKey, m.answerKey
		m.wg.Go(m.announceKey)
	}
	m.transport.isNew = m.isNew
	m.transport.open()
	m.wg.Go(m.reportEvents)
	m.wg.Go(m.search)
	return m, nil
}

// gossipKey shortens a secret to a valid AES key length.
func gossipKey(secret []byte) ([]byte, error) {
	switch n := len(secret); {
	case n >= 32:
		return secret[:32], nil
	case n == 0, n == 16, n == 24:
		return secret, nil
	default:
		return nil, fmt.Errorf("secret of %d bytes, it must have 16, 24, 32 or more", n)
	}
}

// Join asks the nodes at these gossip addresses to accept this node. It returns the number of nodes
// that answered, and an error if none did.
func (m *Members) Join(seeds []string) (int, error) {
	answers := m.askAll(seeds)
	errs := errorsOf(answers)
	joined := len(answers) - len(errs)
	if joined == 0 {
		return 0, fmt.Errorf("join %v: %w", seeds, joinLines(errs))
	}
	return joined, nil
}

// Obstacle returns why none of Options.Seeds accepts this node, and how to fix that. It is empty
// once a seed has accepted the node, and before any was asked.
func (m *Members) Obstacle() string {
	if o := m.refusal.Load(); o != nil {
		return fmt.Sprintf("cluster.join = %q %s", o.seeds, o.text)
	}
	return ""
}

// KeptOut returns the lasting reason for which reachable seeds refuse this node, such as another
// name or secret, and since when. It is empty if there is no such reason.
func (m *Members) KeptOut() (why string, since time.Time) {
	if o := m.refusal.Load(); o != nil && !o.since.IsZero() {
		return o.text, o.since
	}
	return "", time.Time{}
}

// UpdateMeta changes the description of this node, except its gossip address, and spreads it.
func (m *Members) UpdateMeta(self Meta) error {
	self.Gossip = m.delegate.local().Gossip
	if err := m.delegate.setSelf(self); err != nil {
		return err
	}
	if !m.listed() {
		return nil
	}
	if err := m.list.UpdateNode(updateTimeout); err != nil {
		// The change is stored here, and is sent with the next exchange.
		m.log.Warn().Err(err).Msg("the new description of this node was not sent to its peers in time")
	}
	return nil
}

// SetEpoch changes the ring in the description of this node, and sends nothing. Another node learns
// of it with its next probe of this one.
func (m *Members) SetEpoch(epoch ring.Epoch, hash uint64) error {
	self := m.Self()
	self.Epoch, self.RingHash = epoch, hash
	return m.delegate.setSelf(self)
}

// listed reports whether the node is alive in its own list, as memberlist assumes without a check.
// It is not after Leave.
func (m *Members) listed() bool {
	self := m.Self().NodeID.String()
	return slices.ContainsFunc(m.list.Members(), func(n *memberlist.Node) bool { return n.Name == self })
}

// Self returns the description of this node.
func (m *Members) Self() Meta { return m.delegate.local() }

// Members returns all known nodes that are not forgotten, including this one, sorted by id.
func (m *Members) Members() []Member {
	known := m.delegate.snapshot()
	return slices.SortedFunc(maps.Values(known), func(a, b Member) int { return cmp.Compare(a.NodeID, b.NodeID) })
}

// Forget stops asking a dead node to join again, because it was removed. It has no effect on a
// living node.
func (m *Members) Forget(id ring.NodeID) { m.delegate.forget(id) }

// Leave announces that this node leaves, and waits until that is sent, at most for timeout. The
// caller must call Close afterwards.
func (m *Members) Leave(timeout time.Duration) error {
	m.mu.Lock()
	skip := m.closed || m.left
	m.left = true
	m.mu.Unlock()
	if skip || !m.listed() {
		return nil
	}
	if err := m.list.Leave(timeout); err != nil {
		return fmt.Errorf("leave gossip: %w", err)
	}
	return nil
}

// Close stops gossip. Other nodes will detect the death of this node, unless it has left. Events is
// not called afterwards.
func (m *Members) Close() error {
	m.mu.Lock()
	closed := m.closed
	m.closed = true
	m.mu.Unlock()
	if closed {
		return nil
	}
	close(m.stop)
	err := m.list.Shutdown()
	m.wg.Wait()
	if err != nil {
		return fmt.Errorf("stop gossip: %w", err)
	}
	return nil
}

// reportEvents calls Events until Close.
func (m *Members) reportEvents() {
	for {
		select {
		case <-m.stop:
			return
		case <-m.delegate.wake:
		}
		for _, moved := range m.delegate.takeMoves() {
			if m.o.Events != nil {
				m.o.Events.Moved(moved)
			}
		}
		for _, c := range m.delegate.takeChanges() {
			select {
			case <-m.stop:
				return
			default:
			}
			switch {
			case m.o.Events == nil:
			case c.what == changeDead:
				m.o.Events.Dead(c.meta.NodeID)
			case c.what == changeUpdated:
				m.o.Events.Updated(c.meta)
			default:
				m.o.Events.Alive(c.meta)
			}
		}
	}
}
