// Package gossiptest is an in-memory network for gossip. Its transports for memberlist buffer
// packets, and drop them when the buffer is full. Streams are pipes. The network works inside a
// testing/synctest bubble, in which all its nodes must be created. Time passes there only by the
// delays that the test configures.
//
// A test should configure some delays. Memberlist distinguishes suspicions of a node by the time at
// which they began. When everything happens at the same time, it may miss that a suspicion was
// refuted.
package gossiptest

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// packetBuffer is the number of packets that are buffered for a node, like in a socket's
	// buffer. Further ones are dropped.
	packetBuffer = 1024
	streamBuffer = 64
)

// Fate returns the delay of a packet or stream between two addresses, or that it is dropped.
type Fate func(from, to string) (delay time.Duration, drop bool)

// Network connects transports. Its methods may be called concurrently.
type Network struct {
	mu    sync.Mutex
	nodes map[string]*Transport
	fate  Fate
}

// NewNetwork returns a network without delays and drops.
func NewNetwork() *Network {
	return &Network{nodes: make(map[string]*Transport), fate: func(_, _ string) (time.Duration, bool) { return 0, false }}
}

// SetFate sets the function that decides on all later packets and streams. It is called
// concurrently.
func (n *Network) SetFate(fate Fate) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.fate = fate
}

// NewTransport returns a transport that listens at addr, an IP address and a port. Shutdown
// releases the address.
func (n *Network) NewTransport(addr string) (*Transport, error) {
	tcp, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil || tcp.IP == nil {
		return nil, fmt.Errorf("address %q is not an IP address and a port", addr)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nodes[addr] != nil {
		return nil, fmt.Errorf("address %s is in use", addr)
	}
	t := &Transport{network: n, addr: tcp, packets: make(chan *memberlist.Packet, packetBuffer), streams: make(chan net.Conn, streamBuffer)}
	n.nodes[addr] = t
	return t, nil
}

// route returns the target and the fate of one packet or stream.
func (n *Network) route(from, to string) (peer *Transport, delay time.Duration, drop bool) {
	n.mu.Lock()
	peer, fate := n.nodes[to], n.fate
	n.mu.Unlock()
	delay, drop = fate(from, to)
	return peer, delay, drop
}

// Settle waits until memberlist's goroutines have ended after the Close of their nodes, because
// memberlist does not wait for a probe or an exchange in progress. It must be the last call in a
// bubble.
func Settle() { time.Sleep(time.Minute) }

// Transport is the connection of one node to a Network. It implements memberlist.Transport.
type Transport struct {
	network *Network
	addr    *net.TCPAddr
	packets chan *memberlist.Packet // sent by WriteTo of other nodes, never closed
	streams chan net.Conn           // sent by DialTimeout of other nodes, never closed
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *Transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.addr.IP, t.addr.Port, nil
}

// PacketCh implements memberlist.Transport.
func (t *Transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *Transport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport. No packet or stream reaches the node afterwards.
// Unaccepted connections are closed, because memberlist sets no deadline for the first bytes of a
// stream.
func (t *Transport) Shutdown() error {
	t.network.mu.Lock()
	defer t.network.mu.Unlock()
	delete(t.network.nodes, t.addr.String())
	for {
		select {
		case c := <-t.streams:
			_ = c.Close()
		default:
			return nil
		}
	}
}

// WriteTo implements memberlist.Transport.
func (t *Transport) WriteTo(b []byte, addr string) (time.Time, error) {
	now := time.Now()
	peer, delay, drop := t.network.route(t.addr.String(), addr)
	if peer == nil || drop {
		return now, nil // as with UDP, the sender gets no error
	}
	p := &memberlist.Packet{Buf: append([]byte(nil), b...), From: t.addr}
	deliver := func() {
		p.Timestamp = time.Now()
		select {
		case peer.packets <- p:
		default:
		}
	}
	if delay == 0 {
		deliver()
	} else {
		time.AfterFunc(delay, deliver)
	}
	return now, nil
}

// DialTimeout implements memberlist.Transport. A dropped connection takes the whole timeout.
func (t *Transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	peer, delay, drop := t.network.route(t.addr.String(), addr)
	if drop || delay > timeout {
		time.Sleep(timeout)
		return nil, fmt.Errorf("dial %s: timeout", addr)
	}
	time.Sleep(delay)
	if peer == nil {
		return nil, fmt.Errorf("dial %s: connection refused", addr)
	}
	here, there := net.Pipe()
	t.network.mu.Lock()
	defer t.network.mu.Unlock()
	if t.network.nodes[addr] != peer { // the peer was shut down meanwhile
		return nil, errors.Join(fmt.Errorf("dial %s: connection refused", addr), here.Close(), there.Close())
	}
	select {
	case peer.streams <- conn{there, peer.addr, t.addr}:
		return conn{here, t.addr, peer.addr}, nil
	default:
		return nil, errors.Join(fmt.Errorf("dial %s: too many connections wait", addr), here.Close(), there.Close())
	}
}

// conn is a pipe with addresses, which memberlist logs.
type conn struct {
	net.Conn
	local, remote net.Addr
}

func (c conn) LocalAddr() net.Addr  { return c.local }
func (c conn) RemoteAddr() net.Addr { return c.remote }
