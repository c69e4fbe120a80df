package gossip

import (
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// Nodes that listen on addresses of both families find each other, though they announce different
// ones.
func TestSeveralGossipAddresses(t *testing.T) {
	need.Machine(t, "IPv6")
	t.Parallel()
	four := onLoopback(t, func(o *Options) { o.Bind = "127.0.0.1:0,[::1]:0" })
	six := onLoopback(t, func(o *Options) { o.Self, o.Bind = Meta{NodeID: 2, Name: "n2"}, "[::1]:0,127.0.0.1:0" })
	if err := four.ask(six.Self().Gossip); err != nil {
		t.Fatal(err)
	}
	// Probes use the second address of each node; the first heartbeat came from the exchange.
	joined := time.Now()
	for deadline := joined.Add(time.Minute); !heardOf(four, 2).After(joined) || !heardOf(six, 1).After(joined); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("no probe was answered")
		}
	}
}

// heardOf returns when a member last answered a probe.
func heardOf(m *Members, id ring.NodeID) time.Time {
	for _, other := range m.Members() {
		if other.NodeID == id && other.Alive {
			return other.Heartbeat
		}
	}
	return time.Time{}
}
