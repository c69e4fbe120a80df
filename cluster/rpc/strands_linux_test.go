package rpc_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/rpctest"
	"kvstore/cluster/rpc/wire"
)

// sortingRecorder has a strand for each token. The ids of messages count from 1.
type sortingRecorder struct {
	rpctest.Recorder
	t *testing.T

	mu       sync.Mutex
	received uint64
	last     map[ring.Token]uint64
}

func (*sortingRecorder) Strand(m *wire.Message) (uint64, bool) {
	return uint64(m.Token), m.Kind == wire.Replicate
}

func (r *sortingRecorder) Receive(_ ring.NodeID, m *wire.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.Kind == wire.Sync && r.received != m.ID-1 || m.ID < r.last[m.Token] {
		r.t.Errorf("%v %d arrives after %d messages, and after %d of its strand", m.Kind, m.ID, r.received, r.last[m.Token])
	}
	r.last[m.Token] = m.ID
	r.mu.Unlock()
	time.Sleep(time.Microsecond) // lets another loop run
	r.mu.Lock()
	r.received++
}

// watchedLoops notes that a transport has offered work to other loops. Whether one takes it depends on the scheduler.
type watchedLoops struct {
	loops
	offered *atomic.Bool
}

func (l watchedLoops) Share(n int, fn func(i int)) {
	l.offered.Store(true)
	l.loops.Share(n, fn)
}

func TestLoopsShareALongPacket(t *testing.T) {
	b := &sortingRecorder{t: t, last: make(map[ring.Token]uint64)}
	var offered atomic.Bool
	ta, tb := start(t, 1, new(rpctest.Recorder), onLoops(t, 1)), start(t, 2, b, func(o *rpc.Options) {
		onLoops(t, 4)(o)
		o.Loops = watchedLoops{o.Loops.(loops), &offered}
	})
	acquaint(ta, tb)
	await(t, "both to be up", func() bool { return ta.Connected(2) && tb.Connected(1) })
	const sent = 600
	for id := uint64(1); id <= sent; id++ {
		m := wire.Message{Kind: wire.Replicate, ID: id, Token: ring.Token(id % 7), Object: make([]byte, 100)}
		if id%150 < 3 && id%2 == 0 {
			m = wire.Message{Kind: wire.Sync, ID: id}
		} else if id == sent/2+1 { // so that one packet is long, however the sender cuts them
			m.Object = make([]byte, 8<<10)
		}
		if err := ta.Send(2, rpc.Foreground, &m); err != nil {
			t.Fatal(err)
		}
	}
	ta.Flush()
	await(t, "all messages", func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.received == sent
	})
	if !offered.Load() {
		t.Error("no messages were offered to other loops")
	}
}
