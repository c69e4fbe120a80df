package rpc_test

import (
	"slices"
	"sync"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/rpctest"
	"kvstore/cluster/rpc/wire"
)

// prefetchRecorder is a handler that records the announced and the received messages.
type prefetchRecorder struct {
	rpctest.Recorder
	mu        sync.Mutex
	tokens    []uint64 // guarded by mu: announced
	due       int      // guarded by mu: number of announced messages that have not arrived
	received  []uint64 // guarded by mu: tokens
	surprised bool     // guarded by mu: a message arrived without announcement
}

func (f *prefetchRecorder) Prefetch(tokens, _, _ []uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tokens = append(f.tokens, tokens...)
	f.due += len(tokens)
}

func (f *prefetchRecorder) Receive(from ring.NodeID, m *wire.Message) {
	f.mu.Lock()
	f.received = append(f.received, uint64(m.Token))
	if m.Kind.HasKey() {
		f.due--
	}
	f.surprised = f.surprised || f.due < 0
	f.mu.Unlock()
	f.Recorder.Receive(from, m)
}

// TestPrefetch checks that the keys of one packet are announced before its messages are received.
func TestPrefetch(t *testing.T) { forms(t, prefetch) }

func prefetch(t *testing.T, with func(*rpc.Options)) {
	const sent = 20 // more than are announced at once
	var a rpctest.Recorder
	b := &prefetchRecorder{}
	ta, tb := start(t, 1, &a, with), start(t, 2, b, with)
	acquaint(ta, tb)
	await(t, "both to be up", func() bool { return ta.Connected(2) && tb.Connected(1) })
	var received, tokens []uint64
	for i := range uint64(sent) {
		m := wire.Message{Kind: wire.Replicate, ID: i + 100, Token: ring.Token(i + 10)}
		switch i % 4 {
		case 1:
			m.Origin = i + 200
		case 2:
			m = wire.Message{Kind: wire.WriteReply, ID: i + 100}
		case 3:
			m = wire.Message{Kind: wire.Read, ID: i + 100, Token: ring.Token(i + 10)}
		}
		if m.Token != 0 {
			tokens = append(tokens, uint64(m.Token))
		}
		received = append(received, uint64(m.Token))
		if err := ta.Send(2, rpc.Foreground, &m); err != nil {
			t.Fatal(err)
		}
	}
	ta.Flush()
	b.Await(t, "all", func() bool { return len(b.Events("receive")) == sent })
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Equal(b.received, received) {
		t.Errorf("received %v", b.received)
	}
	if !slices.Equal(b.tokens, tokens) {
		t.Errorf("announced were the tokens %v", b.tokens)
	}
	if b.surprised || b.due != 0 {
		t.Errorf("unannounced message: %v; %d announced messages are missing", b.surprised, b.due)
	}
}
