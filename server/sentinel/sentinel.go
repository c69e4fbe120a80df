// Package sentinel answers clients that are set up for Redis Sentinel.
//
// There is no election, because every node is a correct master. The nodes only have to name the same one,
// since some clients follow the last message of any Sentinel. So the nodes exchange greetings, and rank each
// other by a rule that depends only on what they say of themselves, and on ranks that all nodes know (master).
// A node greets all members when
// its greeting changes, and otherwise a few in turn (greetings.go). Gossip and the connections tell which
// members have failed. When the answer of a node changes, it tells its subscribers. A node that loses the
// master first makes sure that it still reaches the others.
//
// Each connection has a goroutine that reads and one that writes. Any goroutine may call the
// methods of Server.
package sentinel

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"kvstore/resp/listen"
	"kvstore/storage/tick"
)

const (
	greetInterval = 500 * time.Millisecond
	// silence is the time without an answer after which a member is down.
	silence = 2 * time.Second
	// probation is how long a node must be ready before it takes a name back. Each switch costs clients
	// their connections, so a node that fails again and again must not get them.
	probation  = 30 * time.Second
	maxClients = 10_000
)

// Outlook is how a node sees its cluster.
type Outlook struct {
	Peers   []uint64 // the other members that it reaches, and that gossip does not take for dead
	Members int
	Serves  bool // clients may come to it
	Full    bool // its disk is full, so other nodes are better; if all are, clients still have to read and delete
	// Preferred has the members in the order in which clients should use them. It is empty if the ring prefers none.
	Preferred []uint64
	RanksLast bool // it is degraded, or being filled
}

// isReady reports whether other nodes may name this one. So a node that was in a minority begins its
// probation again.
func (s Outlook) isReady() bool { return s.Serves && !s.Full && 2*(len(s.Peers)+1) >= s.Members }

// Cluster is the node as the server needs it.
type Cluster interface {
	Outlook() Outlook
	// Greet passes a greeting to Server.Greeted of a member, and returns the result.
	Greet(ctx context.Context, id uint64, greeting []byte) ([]byte, error)
}

// Options configures a server.
type Options struct {
	Listen   string
	TLS      *tls.Config // nil for plain TCP
	Names    []string
	Password string
	User     string // has Password too, like the default user
	// Login reports whether another user has a password. It may be nil.
	Login func(user, password string) bool
	// Refuse returns the error for clients at an address, or "".
	Refuse  func(from net.Addr) string
	Version string // of Redis
	Cluster Cluster

	ID                  uint64
	Master, Sentinel    string // the addresses that this node announces
	NoMaster, NoReplica bool   // roles in which it does not want to be named
}

// member is a greeting. Nodes of several releases read it, so fields are only added.
type member struct {
	ID               uint64
	Master, Sentinel string
	ReadySince       int64 // Unix milliseconds; 0 while it cannot serve, or stops
	Proven           bool  // its probation is over
	RanksLast        bool  `json:",omitempty"`

	NoMaster, NoReplica bool
}

// Server is the port for clients of Sentinel.
type Server struct {
	o        Options
	listener net.Listener
	ctx      context.Context
	stop     context.CancelFunc
	wg       sync.WaitGroup
	urgent   chan struct{} // holds a token if the next tick is due at once

	mu       sync.Mutex
	self     member
	leaving  bool
	lastTick time.Time
	peers    map[uint64]member
	greeting map[uint64]bool   // peers with a greeting under way
	greeted  map[uint64]int    // how often each peer was sent the present greeting
	said     member            // that greeting
	turn     int               // counts the ticks with greetings in turn
	quiet    int               // counts those since the last of them
	masters  map[string]member // the last answer for each name
	conns    map[*conn]bool
	lastConn int64

	outlook   Outlook             // at the last tick
	lastReady time.Time           // the last tick at which it was ready
	since     int64               // self.ReadySince at that tick
	listed    map[string][]string // the replicas that were announced for each name
	losses    int                 // of peers
	lastLoss  time.Time
	witnesses map[uint64]bool // peers that have answered a greeting from after the last loss
}

func newServer(o Options) *Server {
	s := &Server{o: o, self: member{ID: o.ID, Master: o.Master, Sentinel: o.Sentinel, NoMaster: o.NoMaster, NoReplica: o.NoReplica},
		urgent: make(chan struct{}, 1), listed: map[string][]string{}, witnesses: map[uint64]bool{},
		peers: map[uint64]member{}, greeting: map[uint64]bool{}, greeted: map[uint64]int{}, masters: map[string]member{}, conns: map[*conn]bool{}}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// Start opens the port.
func Start(o Options) (*Server, error) {
	l, err := listen.TCP(net.ListenConfig{}, o.Listen)
	if err != nil {
		return nil, err
	}
	if o.TLS != nil {
		l = tls.NewListener(listen.QueueHandshakes(l), o.TLS)
	}
	s := newServer(o)
	s.listener = l
	s.wg.Go(s.watch)
	s.wg.Go(s.accept)
	return s, nil
}

// Leave makes all nodes name another master, before this one closes the connections of its clients.
// s may be nil.
func (s *Server) Leave() {
	if s == nil {
		return
	}
	s.mu.Lock()
	s.leaving, s.self.ReadySince = true, 0
	s.announce()
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(s.ctx, greetInterval)
	defer cancel()
	var all sync.WaitGroup
	for _, id := range s.o.Cluster.Outlook().Peers {
		all.Go(func() { s.greet(ctx, id) })
	}
	all.Wait()
}

// Close closes the port and all connections. s may be nil.
func (s *Server) Close() {
	if s != nil {
		s.stop()
		s.listener.Close()
		s.wg.Wait()
	}
}

func (s *Server) watch() {
	every := tick.New(greetInterval)
	defer every.Stop()
	for {
		s.tick()
		select {
		case <-every.C:
		case <-s.urgent:
		case <-s.ctx.Done():
			return
		}
	}
}

// hurry brings the next tick forward.
func (s *Server) hurry() {
	select {
	case s.urgent <- struct{}{}:
	default:
	}
}

// tick renews this node's greeting, and sends it to the peers that are due.
func (s *Server) tick() {
	outlook := s.o.Cluster.Outlook()
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.self.RanksLast && !outlook.RanksLast {
		s.since = now.UnixMilli() // a node that has recovered is like one that has returned
	}
	s.outlook, s.self.ReadySince, s.self.RanksLast = outlook, 0, outlook.RanksLast
	if outlook.isReady() && !s.leaving {
		if now.Sub(s.lastReady) > silence { // a shorter gap, as when the second node joins, costs no rank
			s.since = now.UnixMilli()
		}
		s.lastReady, s.self.ReadySince = now, s.since
	}
	s.lastTick, s.self.Proven = now, now.Sub(time.UnixMilli(s.self.ReadySince)) >= probation
	for id := range s.peers {
		if !slices.Contains(outlook.Peers, id) {
			s.forget(id)
		}
	}
	for _, id := range s.due() {
		s.greeting[id] = true
		s.greeted[id]++
		s.wg.Go(func() {
			ctx, cancel := context.WithTimeout(s.ctx, silence)
			defer cancel()
			s.greet(ctx, id)
		})
	}
	s.announce()
}

func (s *Server) greet(ctx context.Context, id uint64) {
	s.mu.Lock()
	losses := s.losses
	s.mu.Unlock()
	answer, err := s.o.Cluster.Greet(ctx, id, s.ownGreeting())
	var m member
	failed := err != nil || json.Unmarshal(answer, &m) != nil
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.greeting, id)
	switch {
	case failed:
		s.forget(id)
	case losses == s.losses:
		s.peers[id], s.witnesses[id] = m, true
	default:
		s.peers[id] = m
		s.hurry()
	}
	s.announce()
}

func (s *Server) ownGreeting() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, _ := json.Marshal(s.self) // it has only numbers and strings
	return b
}

// Greeted takes the greeting of a member, and returns that of this node.
func (s *Server) Greeted(greeting []byte) ([]byte, error) {
	var m member
	if err := json.Unmarshal(greeting, &m); err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.peers[m.ID] = m
	s.announce()
	s.mu.Unlock()
	return s.ownGreeting(), nil
}

// Lost takes a member for down at once. The clients of a killed master then hear of the switch before they
// connect again. ioredis ends for good if that message arrives while it connects.
func (s *Server) Lost(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.greeted, id)
	s.forget(id)
	s.announce()
}

func split(addr string) (host, port string) {
	host, port, _ = net.SplitHostPort(addr) // the configuration has checked it
	return host, port
}

func (s *Server) accept() {
	for {
		socket, err := s.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // such as too many open files
			time.Sleep(greetInterval / 10)
			continue
		}
		s.wg.Go(func() { s.serve(socket) })
	}
}
