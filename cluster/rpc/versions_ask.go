package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// ErrNotRunning means that nothing listens at the address of a node, or that another node does.
var ErrNotRunning = errors.New("the node is not running")

// VersionQuery asks a node of any release for its protocol version. It needs no Transport.
type VersionQuery struct {
	Cluster uint64
	TLS     func() *tls.Config // as in Options
}

// Ask returns the newest version that a member has in common with any release up to this one. It ends the
// handshake after the member's first answer, so neither side proves who it is.
func (q VersionQuery) Ask(ctx context.Context, m *ring.Member) (version uint16, err error) {
	version, err = q.ask(ctx, m)
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, ErrRefused) && !errors.Is(err, ErrVersion) {
		return 0, ErrNotRunning
	}
	return version, err
}

func (q VersionQuery) ask(ctx context.Context, m *ring.Member) (uint16, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", m.RPC)
	if err != nil {
		return 0, err
	}
	conn = secureDialed(conn, m.RPC, q.TLS)
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	if err := greetWithTLS(conn); err != nil {
		return 0, err
	}
	h := hello{versions: Versions{Oldest: 1, Newest: Newest}, cluster: q.Cluster, expected: m.ID}
	if err := sendOne(conn, &wire.Message{Kind: wire.Hello, Method: roleCaller, Body: h.append(nil)}); err != nil {
		return 0, err
	}
	answer, err := receiveAck(wire.NewReader(conn, handshakePacketLimit, handshakePacketLimit), ErrVersion)
	if err != nil {
		return 0, err
	}
	var a ack
	err = a.parse(answer.Body)
	return a.version, err
}
