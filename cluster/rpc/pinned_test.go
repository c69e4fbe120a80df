package rpc

import (
	"io"
	"net"
	"testing"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/pinned"
)

func TestPinnedHandshake(t *testing.T) {
	p := pinned.Open(t)
	h := hello{role: rolePeer, versions: Versions{7, 8}, cluster: 1, node: 2, expected: 3, life: Life{Incarnation: 4, Since: 5}, class: Bulk, nonce: [nonceSize]byte{6}}
	a := ack{version: 8, cluster: 1, node: 3, life: Life{Incarnation: 7, Since: 9}, nonce: [nonceSize]byte{10}}
	p.Check("hello", h.append(nil))
	p.Check("ack", a.append(nil))
	p.Check("proof of the acceptor", prove([]byte("secret"), sideAccept, rolePeer, h.append(nil), a.append(nil)))
	p.Check("proof of a caller", prove([]byte("secret"), sideDial, roleCaller, h.append(nil), a.append(nil)))
}

// A dialer recognizes these refusals by their texts.
func TestPinned020Reasons(t *testing.T) {
	p := pinned.Open(t)
	p.Check("version", []byte(ErrVersion.Error()))
	p.Check("displaced", []byte(ErrDisplaced.Error()))
	p.Check("held", []byte(ErrHeld.Error()))
	p.Check("no part", []byte(ErrNoPart.Error()))
}

func TestPinned020Pong(t *testing.T) {
	transport := &Transport{o: Options{Silence: time.Minute, Uptime: func() time.Duration { return time.Hour }, Epoch: func() ring.Epoch { return 6 }}}
	transport.o.Report = func() []byte { return []byte("not asked for") }
	transport.o.Support = func(ring.NodeID) liveness.Support { return 0 } // package wire pins the bits of support
	dialer, acceptor := net.Pipe()
	go func() {
		defer acceptor.Close()
		in := new(inbound)
		in.conn, in.role = acceptor, rolePeer
		if err := transport.answerPing(in, &wire.Message{Kind: wire.Ping, ID: 300}); err != nil {
			t.Error(err)
		}
	}()
	b, _ := io.ReadAll(dialer)
	pinned.Open(t).Check("pong", b)
}

func TestPinned040Reasons(t *testing.T) {
	pinned.Open(t).Check("no cluster", []byte(errNoCluster.Error()))
}
