package coordinator

import (
	"testing"

	"github.com/rs/zerolog"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/term/termtest"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// oneRecord is a store of one record. It does not allocate.
type oneRecord struct{ key, value []byte }

func (s *oneRecord) Get(dst, key []byte) ([]byte, bool, error) {
	if string(key) != string(s.key) {
		return dst, false, nil
	}
	return append(dst, s.value...), true, nil
}

func (s *oneRecord) TryGet(dst, key []byte) ([]byte, bool, bool, error) {
	v, ok, err := s.Get(dst, key)
	return v, ok, true, err
}

func (s *oneRecord) Set(key, value []byte, _ uint64) error {
	s.key, s.value = append(s.key[:0], key...), append(s.value[:0], value...)
	return nil
}

func (s *oneRecord) Apply(*replica.Change) error { return nil }

func (s *oneRecord) Delete([]byte, uint64) error { return nil }

func (s *oneRecord) Scan([]byte, []byte, func(key, value []byte) bool) error { return nil }

// benchCluster is three nodes that send each other encoded messages. The messages are delivered
// once the sender is done.
type benchCluster struct {
	nodes [3]*benchNode
	queue []byte // sender, receiver and message, for each message
	spare []byte
}

type benchNode struct {
	*Coordinator
	id   ring.NodeID
	all  *benchCluster
	done bool
}

func (n *benchNode) Complete(*op.Request) { n.done = true }

func (n *benchNode) Send(to ring.NodeID, m *wire.Message) error {
	n.all.queue = wire.Append(append(n.all.queue, byte(n.id), byte(to)), m)
	return nil
}

func (w *benchCluster) handle(b *testing.B, queue []byte, m *wire.Message) []byte {
	n, err := m.Decode(queue[2:])
	if err != nil {
		b.Fatal(err)
	}
	w.nodes[queue[1]-1].Receive(ring.NodeID(queue[0]), m)
	return queue[2+n:]
}

// deliverAll delivers messages until none are left.
func (w *benchCluster) deliverAll(b *testing.B, m *wire.Message) {
	for len(w.queue) > 0 {
		queue := w.queue
		w.queue = w.spare[:0]
		w.spare = queue
		for len(queue) > 0 {
			queue = w.handle(b, queue, m)
		}
	}
}

func newBenchCluster(b *testing.B) *benchCluster {
	w := &benchCluster{}
	var members []ring.Member
	for i := range w.nodes {
		id := ring.NodeID(i + 1)
		members = append(members, ring.Member{ID: id, Incarnation: uint64(id), Name: id.String(), DC: "east", Rack: "r", Weight: 1, RPC: "x:1", Gossip: "x:2", Client: "x:3"})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, ClusterName: "test", Partitions: 16, N: 3})
	if err != nil {
		b.Fatal(err)
	}
	for i, m := range members {
		n := &benchNode{id: m.ID, all: w}
		rep := replica.New(&oneRecord{}, replica.Options{Workers: 1})
		n.Coordinator = New(Options{
			Self: m.ID, Incarnation: vclock.Incarnation(m.Incarnation), Clock: hlc.New(hlc.Options{}), Replica: rep, Transport: n,
			Ops: testOps(), Defaults: op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Sloppy}, Logger: zerolog.Nop(),
			Terms: termtest.NewTable(m.ID), LeadsDue: func() {}, LinkBytes: 1 << 20,
		})
		b.Cleanup(func() { n.Coordinator.Close(); rep.Close() })
		for _, other := range members {
			n.node.SetReach(other.ID, quorum.Up)
		}
		n.SetRing(r, true)
		for p := range ring.Partition(r.Q) {
			if r.Replicas(p)[0] == n.id {
				n.node.Step(owner.Event{Kind: owner.Wanted, Partition: p})
			}
		}
		for _, ask := range n.node.Step(owner.Event{Kind: owner.Timer}).Asks { // no other node has used a lead
			n.node.Step(owner.Event{Kind: owner.Answered, Node: ask.Node, Request: &ask.Request, Answers: make([]owner.Answer, len(ask.Partitions))})
		}
		w.nodes[i] = n
	}
	return w
}

// BenchmarkRequests measures requests at each of three replicas, including the work of the other
// two.
func BenchmarkRequests(b *testing.B) {
	for _, name := range []string{"set", "get"} {
		for pos, role := range []string{"primary", "second", "third"} {
			b.Run(name+"/"+role, func(b *testing.B) {
				w := newBenchCluster(b)
				v := w.nodes[0].node.View()
				key, value := []byte("k"), make([]byte, 100)
				id := v.Ring.Replicas(v.Ring.PartitionOf(ring.TokenOf(0, key)))[pos]
				n := w.nodes[id-1]
				r := &op.Request{Done: n, Key: key, Args: [][]byte{[]byte("set"), key, value}}
				var m wire.Message
				run := func(name string) {
					n.done = false
					r.Op = n.node.Options.Ops[name]
					n.Submit(r)
					w.deliverAll(b, &m)
					if !n.done || r.Err != nil {
						b.Fatal(r.Err)
					}
				}
				run("set")
				b.ReportAllocs()
				for b.Loop() {
					run(name)
				}
			})
		}
	}
}
