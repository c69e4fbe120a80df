package rpc

import (
	"crypto/tls"
	"fmt"
	"net"

	"kvstore/resp/listen"
)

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
			return fmt.Errorf("TLS: %w", err)
		}
	}
	return nil
}

// secure returns the connection to use in the place of an accepted one.
func (t *Transport) secure(conn net.Conn) net.Conn {
	if t.o.TLS == nil {
		return conn
	}
	return listen.NewTLS(tls.Server, t.handshakes.Queue(conn), t.o.TLS())
}
