package pubsub

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// network connects hubs. The test's goroutine moves all messages.
type network struct {
	hubs    []*Hub // the node with ID i+1 is hubs[i]
	demands []Demand
	queue   []packet
	refuses func() bool // makes Send fail; may be nil
	stopped ring.NodeID // receives nothing for now
}

type packet struct {
	from, to ring.NodeID
	m        wire.Message
}

func newNetwork(t testing.TB, size int) *network {
	n := &network{demands: make([]Demand, size)}
	for i := range size {
		self := ring.NodeID(i + 1)
		n.hubs = append(n.hubs, New(Options{
			Self: self, Demand: func(d Demand) { n.demands[i] = d }, ClientOf: func(request uint64) uint64 { return request + 100 },
			Send: func(to ring.NodeID, m *wire.Message) error {
				if wire.Bound(m) > wire.PacketTarget {
					t.Errorf("a message of %d bytes may be overtaken", len(m.Body))
				}
				if n.refuses != nil && n.refuses() {
					return errors.New("the queue is full")
				}
				n.queue = append(n.queue, packet{self, to, wire.Message{Method: m.Method, ID: m.ID, Body: slices.Clone(m.Body)}})
				return nil
			},
		}))
	}
	for _, a := range n.hubs {
		for _, b := range n.hubs {
			if a != b {
				a.PeerUp(b.Self())
			}
		}
	}
	n.settle()
	return n
}

// settle delivers messages until only those for the stopped node are left.
func (n *network) settle() {
	var held []packet
	for len(n.queue) > 0 {
		p := n.queue[0]
		if n.queue = n.queue[1:]; p.to == n.stopped {
			held = append(held, p)
		} else {
			n.hubs[p.to-1].Receive(p.from, &p.m)
		}
	}
	n.queue = held
}

// pass lets time pass in a synctest bubble.
func (n *network) pass(d time.Duration) {
	for range d / checkEvery {
		time.Sleep(checkEvery)
		for _, h := range n.hubs {
			h.check()
		}
		n.settle()
	}
}

// recorder is a Subscriber and a Cache.
type recorder struct{ got []string }

func (r *recorder) Encode(channel, payload []byte) []byte {
	return slices.Concat(channel, []byte(" "), payload)
}
func (r *recorder) Deliver(b []byte)              { r.got = append(r.got, string(b)) }
func (r *recorder) Changed(key []byte, by uint64) { r.Deliver(fmt.Appendf(nil, "%s by %d", key, by)) }
func (r *recorder) Read(key []byte, by uint64)    { r.Deliver(fmt.Appendf(nil, "%d reads %s", by, key)) }
func (r *recorder) Reset()                        { r.got = slices.Compact(append(r.got, "reset")) }

func (r *recorder) expect(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(r.got, want) {
		t.Errorf("got %.80q, want %.80q", r.got, want)
	}
	r.got = nil
}

func (n *network) subscribe(t *testing.T, node int, kind Kind, name string) *recorder {
	t.Helper()
	r := new(recorder)
	if _, err := n.hubs[node].Subscribe(kind, name, r, 0); err != nil {
		t.Fatal(err)
	}
	n.settle()
	return r
}
