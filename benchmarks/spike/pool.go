//go:build linux

package main

import (
	"net"
	"sync"
	"time"

	"kvstore/tests/lab"
)

// pool bounds the connections of an application. It uses the servers in turn. Its methods may be called concurrently.
type pool struct {
	addresses []string
	dial      func(address string, within time.Duration) (net.Conn, error)

	mu     sync.Mutex
	unused int       // guarded by mu: how many more lines there may be
	idle   [][]*line // guarded by mu: by server
	next   int       // guarded by mu: the server of the next request
}

// line is a place in the pool. It connects for its first request.
type line struct {
	server int
	socket net.Conn
	conn   *lab.Conn
}

func newPool(addresses []string, size int, dial func(string, time.Duration) (net.Conn, error)) *pool {
	return &pool{addresses: addresses, dial: dial, unused: size, idle: make([][]*line, len(addresses))}
}

// take returns a line to the next server, or else an idle one to another server. It returns nil if all are in use.
func (p *pool) take() *line {
	p.mu.Lock()
	defer p.mu.Unlock()
	server := p.next
	p.next = (p.next + 1) % len(p.addresses)
	if len(p.idle[server]) == 0 && p.unused > 0 {
		p.unused--
		return &line{server: server}
	}
	for range p.addresses {
		if idle := p.idle[server]; len(idle) > 0 {
			p.idle[server] = idle[:len(idle)-1]
			return idle[len(idle)-1]
		}
		server = (server + 1) % len(p.addresses)
	}
	return nil
}

// exchange sends commands on a line from take, and gives the line back. After an error it closes the connection.
func (p *pool) exchange(l *line, within time.Duration, commands [][]string) (replies []lab.Reply, err error) {
	deadline := time.Now().Add(within)
	if l.socket == nil {
		l.socket, err = p.dial(p.addresses[l.server], within)
		l.conn = lab.NewConn(l.socket)
	}
	if err == nil {
		if replies, err = l.conn.Pipeline(time.Until(deadline), commands...); err != nil {
			l.close()
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.unused++
	} else {
		p.idle[l.server] = append(p.idle[l.server], l)
	}
	return replies, err
}

// close closes the connections. No line may be in use.
func (p *pool) close() {
	for _, idle := range p.idle {
		for _, l := range idle {
			l.close()
		}
	}
}

// close closes the socket as a client library does. lab.Conn.Close would reset it, which spares the server its work.
func (l *line) close() { _ = l.socket.Close() }
