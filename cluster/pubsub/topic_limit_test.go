package pubsub

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/tests/need"
)

func TestOneClientsLimitIsNotAnothers(t *testing.T) {
	need.Long(t)
	n := newNetwork(t, 2)
	h, names := n.hubs[0], 0
	fill := func(kind Kind) (held int) {
		for width := 1 << 20; width > 0; {
			names++
			name := fmt.Sprint(names, strings.Repeat("x", width))
			if _, err := h.Subscribe(kind, name, new(recorder), held); err != nil {
				width /= 2
			} else {
				held += SizeOf(name)
				n.settle()
			}
		}
		return held
	}
	if held := fill(Channel); held < maxInterest-2*topicSize || held > maxInterest {
		t.Errorf("the first client holds %d bytes", held)
	}
	for i := range 30 {
		if held := fill(Kind(i % 3)); held < 10_000 {
			t.Fatalf("after %d clients at their limits, the next one holds %d bytes", i+1, held)
		}
	}
	for fill(Shard) > 0 {
	}
	queues := make([]Queue, 100_000)
	for i := range queues {
		queues[i] = QueueOf(0, fmt.Append(nil, i), false)
	}
	if _, err := h.Wait(queues, func() {}); err != ErrTooMany {
		t.Errorf("a client waits for more keys than the reserve has room for: %v", err)
	}
	for i := range 3 {
		if _, err := h.Wait(queues[i*1000:][:1000], func() {}); err != nil {
			t.Errorf("subscribers keep a client from waiting: %v", err)
		}
	}
	n.settle()
	n.hubs[1].PeerDown(h.Self())
	n.hubs[1].PeerUp(h.Self())
	n.settle()
	if ahead, _ := n.hubs[1].Ahead(queues[0], nil); ahead != 1 {
		t.Error("the whole interest does not reach a node that connects")
	}
}
