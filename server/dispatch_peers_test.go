package server

import (
	"context"
	"iter"
	"strings"
	"testing"

	"kvstore/cluster/ring"
)

// silentPeer is a cluster with one other member, which is not down and gives no answer.
type silentPeer struct{ *fakeCluster }

func (silentPeer) Ring() *ring.Ring { return &ring.Ring{Members: []ring.Member{{ID: 2, Name: "n2"}}} }

func (silentPeer) Serve(func(ring.NodeID, []byte) ([]byte, error)) {}

func (silentPeer) Ask(context.Context, []byte) iter.Seq2[ring.NodeID, []byte] {
	return func(yield func(ring.NodeID, []byte) bool) { yield(2, nil) }
}

func TestClientListIsWholeOrFails(t *testing.T) {
	s, err := New(Options{}.on(silentPeer{newFake()}))
	if err == nil {
		err = s.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Shutdown(context.Background()) })
	c := dial(t, s)
	c.send(cmd("CLIENT", "LIST", "ID", "7"))
	if reply, _ := c.r.ReadString('\n'); !strings.HasPrefix(reply, "-TIMEOUT the node n2 ") {
		t.Errorf("CLIENT LIST: %q", reply)
	}
	c.ask(cmd("CLIENT", "UNBLOCK", "7"), ":0\r\n")
}
