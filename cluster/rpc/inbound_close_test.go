package rpc

import (
	"net"
	"testing"
)

// A handshake may end while Close runs. An event loop then reads a duplicate of the socket, which
// only the inbound can close.
func TestConnectionAcceptedDuringCloseIsClosed(t *testing.T) {
	tr, err := New(Options{Self: 1, Listen: "127.0.0.1:0", Handler: struct{ Handler }{}, ClusterID: func() uint64 { return 1 }})
	if err != nil {
		t.Fatal(err)
	}
	if err := tr.Close(); err != nil {
		t.Fatal(err)
	}
	here, there := net.Pipe()
	defer there.Close()
	in := &inbound{id: 2, conn: here}
	if tr.replaceInbound(acceptedKey{in.id, Foreground}, in); !in.closed {
		t.Error("the connection stays open, so Close would wait for its peer")
	}
}
