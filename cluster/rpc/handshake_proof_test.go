package rpc

import (
	"net"
	"strings"
	"sync"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// withSecret returns a transport that can only make handshakes.
func withSecret(id ring.NodeID, secret string) *Transport {
	o := Options{Self: id, ClusterID: func() uint64 { return 1 }, Secrets: func() [][]byte { return [][]byte{[]byte(secret)} }}
	o.EnsureDefaults()
	return &Transport{o: o}
}

// handshake runs a dialer against an acceptor whose secret is "right", and returns the errors of both.
func handshake(dial func(net.Conn, *wire.Reader) error) (ofDialer, ofAcceptor error) {
	near, far := net.Pipe()
	var accepting sync.WaitGroup
	accepting.Go(func() {
		defer far.Close()
		_, ofAcceptor = withSecret(2, "right").acceptHandshake(far, wire.NewReader(far, handshakePacketLimit, handshakePacketLimit))
	})
	ofDialer = dial(near, wire.NewReader(near, handshakePacketLimit, handshakePacketLimit))
	near.Close()
	accepting.Wait()
	return ofDialer, ofAcceptor
}

func TestDialerChecksTheProof(t *testing.T) {
	err, _ := handshake(func(conn net.Conn, r *wire.Reader) error {
		_, err := withSecret(1, "wrong").dialHandshake(conn, r, hello{role: rolePeer})
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "the secret of the other side differs") {
		t.Error(err)
	}
}

// A real dialer with another secret gives up before it sends its proof. This one goes on.
func TestAcceptorChecksTheProof(t *testing.T) {
	for _, role := range []uint8{rolePeer, roleCaller} {
		for _, c := range []struct {
			secret, side string
			accepted     bool
		}{{"right", sideDial, true}, {"wrong", sideDial, false}, {"", sideDial, false}, {"right", sideAccept, false}} {
			ofDialer, ofAcceptor := handshake(func(conn net.Conn, r *wire.Reader) error {
				sent := (&hello{versions: withSecret(1, c.secret).versions(), cluster: 1, node: 1}).append(nil)
				if err := sendOne(conn, &wire.Message{Kind: wire.Hello, Method: role, Body: sent}); err != nil {
					return err
				}
				m, err := receiveAck(r)
				if err != nil {
					return err
				}
				proof := prove([]byte(c.secret), c.side, role, sent, m.Body[:len(m.Body)-proofSize])
				if err := sendOne(conn, &wire.Message{Kind: wire.Hello, Method: role, Body: proof}); err != nil {
					return err
				}
				_, err = receiveAck(r)
				return err
			})
			if (ofDialer == nil) != c.accepted || (ofAcceptor == nil) != c.accepted {
				t.Errorf("role %d, %+v: the dialer gets %v, and the acceptor %v", role, c, ofDialer, ofAcceptor)
			}
		}
	}
}
