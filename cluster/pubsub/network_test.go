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
	cut     map[[2]ring.NodeID]bool
	isApart bool // each node has a data centre of its own
}

type packet struct {
	from, to ring.NodeID
	m        wire.Message
}

func newNetwork(t testing.TB, size int) *network { return new(network).start(t, size) }

// pinged has the Uptimes of a node, which knows those of its direct neighbours. They differ by hours.
type pinged struct {
	n    *network
	self ring.NodeID
}

func (p pinged) Own(t time.Time) time.Duration { return uptimeOf(p.self, t) }

func (p pinged) Of(id ring.NodeID, t time.Time) (time.Duration, bool) {
	return uptimeOf(id, t), !p.n.cut[[2]ring.NodeID{p.self, id}]
}

func uptimeOf(id ring.NodeID, t time.Time) time.Duration {
	return time.Duration(id)*time.Hour + t.Sub(origin)
}

// origin lies before the time of a synctest bubble.
var origin = time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)

// newHub returns the hub of a new process.
func (n *network) newHub(t testing.TB, i int) *Hub {
	self := ring.NodeID(i + 1)
	return New(Options{
		Self: self, Demand: func(d Demand) { n.demands[i] = d }, ClientOf: func(request uint64) uint64 { return request + 100 },
		Uptimes: pinged{n, self}, IsApart: func(ring.NodeID) bool { return n.isApart }, IsCutOff: func() bool { return true },
		Living: func() (all []ring.NodeID) {
			for _, h := range n.hubs {
				all = append(all, h.Self())
			}
			return all
		},
		Send: func(to ring.NodeID, m *wire.Message) error {
			if wire.Bound(m) > wire.PacketTarget {
				t.Errorf("a message of %d bytes may be overtaken", len(m.Body))
			}
			if n.cut[[2]ring.NodeID{self, to}] || n.refuses != nil && n.refuses() {
				return errors.New("the message is not taken")
			}
			n.queue = append(n.queue, packet{self, to, wire.Message{Method: m.Method, ID: m.ID, Body: slices.Clone(m.Body)}})
			return nil
		},
	})
}

// setLink ends or begins the connection between two hubs. What is on its way is lost.
func (n *network) setLink(a, b int, isUp bool) {
	for _, way := range [][2]ring.NodeID{{n.hubs[a].Self(), n.hubs[b].Self()}, {n.hubs[b].Self(), n.hubs[a].Self()}} {
		n.cut[way] = !isUp
		n.queue = slices.DeleteFunc(n.queue, func(p packet) bool { return way == [2]ring.NodeID{p.from, p.to} })
	}
	change := (*Hub).PeerDown
	if isUp {
		change = (*Hub).PeerUp
	}
	change(n.hubs[a], n.hubs[b].Self())
	change(n.hubs[b], n.hubs[a].Self())
}

func (n *network) start(t testing.TB, size int) *network {
	n.demands, n.cut = make([]Demand, size), make(map[[2]ring.NodeID]bool)
	for i := range size {
		n.hubs = append(n.hubs, n.newHub(t, i))
	}
	for _, a := range n.hubs {
		for _, b := range n.hubs {
			if a != b {
				a.PeerUp(b.Self())
			}
		}
	}
	n.settle()
	for _, h := range n.hubs {
		h.Meet(nil)
	}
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
func (*recorder) Wants(_, _ []byte) bool          { return true }
func (r *recorder) Deliver(b []byte)              { r.got = append(r.got, string(b)) }
func (r *recorder) Changed(key []byte, by uint64) { r.Deliver(fmt.Appendf(nil, "%s by %d", key, by)) }
func (r *recorder) Read(key []byte, by uint64)    { r.Deliver(fmt.Appendf(nil, "%d reads %s", by, key)) }
func (r *recorder) Missed()                       { r.got = slices.Compact(append(r.got, "closed")) }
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
	n.hubs[node].Sync(func() {})
	n.settle()
	return r
}
