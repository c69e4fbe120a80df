package sim

import (
	"maps"
	"sync"

	calls "kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
)

// traffic counts the messages of all machines, pings included. The zero value is ready.
type traffic struct {
	mu   sync.Mutex
	sent map[sending]int // guarded by mu
}

// sending is a class of messages. Kind 0 stands for a packet or stream of gossip.
type sending struct {
	machine int
	kind    wire.Kind
	method  calls.Method // of a call or its answer
	op      byte         // of a call of package merkle
}

// After a doubling, a head of doubledHead bytes precedes each request of package merkle.
const opDoubled, doubledHead = 30, 10

func sendingOf(machine int, m *wire.Message) sending {
	s := sending{machine: machine, kind: m.Kind, method: calls.Method(m.Method)}
	if s.kind == wire.Control && s.method == calls.AntiEntropy {
		if s.op = m.Body[0]; s.op == opDoubled {
			s.op = m.Body[doubledHead]
		}
	}
	return s
}

func (t *traffic) count(s sending) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sent == nil {
		t.sent = make(map[sending]int)
	}
	t.sent[s]++
}

// take returns the counts since the last call.
func (t *traffic) take() map[sending]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer clear(t.sent)
	return maps.Clone(t.sent)
}
