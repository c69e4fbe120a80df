package rpc

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"kvstore/resp/listen"
)

// Plain lets a node with TLS meet peers with which TLS fails. Any goroutine may call its methods.
type Plain interface {
	// Allowed reports whether a new connection may do without TLS.
	Allowed() bool
	// Count is called with 1 when such a connection has passed the handshake, and with -1 at its end.
	Count(change int)
}

// tlsStart begins every TLS connection. As the length of a packet, it is more than any greeting has.
const tlsStart = "\x16\x03"

var errTLS = errors.New("TLS")

func (t *Transport) allowsPlain() bool {
	return t.o.TLS != nil && t.o.Plain != nil && t.o.Plain.Allowed()
}

// secureDialed returns the connection to use in the place of a dialed one. secure may be nil.
func secureDialed(conn net.Conn, addr string, secure func() *tls.Config) net.Conn {
	if secure == nil {
		return conn
	}
	c := secure().Clone()
	if c.ServerName == "" {
		c.ServerName, _, _ = net.SplitHostPort(addr) // the address was dialed, so it splits
	}
	return listen.NewTLS(tls.Client, conn, c)
}

// greetWithTLS makes the handshake of TLS, if a dialed connection has it.
func greetWithTLS(conn net.Conn) error {
	if secure, ok := conn.(*listen.TLS); ok {
		if err := secure.Handshake(); err != nil {
			return fmt.Errorf("%w: %w", errTLS, err)
		}
	}
	return nil
}

// refusesTLS reports whether a dial has failed because of TLS. A peer rejects a certificate by an alert,
// which arrives after this side's handshake.
func refusesTLS(err error) bool {
	alert, ok := errors.AsType[*net.OpError](err)
	return errors.Is(err, errTLS) || ok && alert.Op == "remote error"
}

// secure returns the connection to use in the place of an accepted one.
func (t *Transport) secure(conn net.Conn) (_ net.Conn, isException bool, _ error) {
	if t.o.TLS == nil {
		return conn, false, nil
	}
	if t.allowsPlain() {
		_ = conn.SetDeadline(time.Now().Add(t.o.HandshakeTimeout)) // Peek reports a closed connection
		peeked := peekedConn{conn, bufio.NewReaderSize(conn, len(tlsStart))}
		start, err := peeked.r.Peek(len(tlsStart))
		if err != nil {
			return nil, false, fmt.Errorf("read greeting: %w", err)
		}
		if conn = peeked; string(start) != tlsStart {
			return conn, true, nil
		}
	}
	return listen.NewTLS(tls.Server, t.handshakes.Queue(conn), t.o.TLS()), false, nil
}

// peekedConn is a connection whose first bytes are in a buffer.
type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c peekedConn) Read(b []byte) (int, error) { return c.r.Read(b) }

// SyscallConn gives a loop the socket. The handshake has emptied the buffer by then.
func (c peekedConn) SyscallConn() (syscall.RawConn, error) {
	return c.Conn.(syscall.Conn).SyscallConn()
}

// countedConn is a dialed connection that Plain counts.
type countedConn struct {
	net.Conn
	ended func()
}

func counted(conn net.Conn, p Plain) net.Conn {
	p.Count(1)
	return &countedConn{conn, sync.OnceFunc(func() { p.Count(-1) })}
}

func (c *countedConn) Close() error {
	c.ended()
	return c.Conn.Close()
}
