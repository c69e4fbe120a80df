package coordinator

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/pinned"
)

// The bodies of transactions and of shared reads. Package wire pins the fields around them.
func TestPinned040Bodies(t *testing.T) {
	p := pinned.Open(t)
	k := replica.Key{DB: 1, Name: []byte("key")}
	p.Check("entry", message.AppendEntry(nil, wire.Covering, k, []byte("object")))
	p.Check("levels", fmt.Appendf(nil, "%d %d", []op.Level{op.One, op.Two, op.Quorum, op.All, op.LocalOne, op.LocalQuorum, op.EachQuorum}, []op.Mode{op.Sloppy, op.Strict}))
	p.Check("operations", fmt.Appendln(nil, op.Transaction.Name, "snapshot"))
	inTxnScene(t, func(s *txnScene) {
		s.pinBodies(p, "two slots", func() { s.expect(s.run(s.a, "alone A1; set A1 x; set B1 y; get B1"), "OK,OK,y,") })
		s.pinBodies(p, "one slot", func() { s.expect(s.run(s.b, "set A1 x; incr A2"), "OK,1,") })
	})
	syncTest(t, func(_ *testing.T, sc *syncCluster) {
		sc.pinBodies(p, "shared read", func() { sc.expect(sc.a.get(), "old") })
	})
}

// pinBodies pins the first message of each kind and method. Objects have the times of events, so they are left out.
func (tc *testCluster) pinBodies(p *pinned.Set, scene string, run func(), as ...func(name string, body []byte) []byte) {
	var mu sync.Mutex
	first := map[string][]byte{}
	for _, n := range tc.nodes {
		n.onSend = func(m *wire.Message) error {
			mu.Lock()
			defer mu.Unlock()
			method, body := withoutInstant(m)
			if name := fmt.Sprintf("%s, %v %d from %d", scene, m.Kind, method, n.id); first[name] == nil && len(body)+len(m.Args) > 0 {
				if m.Kind == wire.ReplicateMany && m.Origin == wire.Several {
					_, size := binary.Uvarint(body) // the ID of the rider's call is random
					body = body[size:]
				}
				first[name] = bytes.Join(append(slices.Clone(m.Args), body), []byte(" "))
			}
			return nil
		}
	}
	run()
	for _, name := range slices.Sorted(maps.Keys(first)) {
		for _, change := range as {
			first[name] = change(name, first[name])
		}
		p.Check(name, first[name])
	}
}

// withoutInstant takes the time of the run out of the first steps of a branch. Package txn pins its encoding.
func withoutInstant(m *wire.Message) (method uint8, body []byte) {
	const runAt, headNumbers, instantNumbers = 20, 3, 2
	if m.Kind != wire.Branch || m.Method != runAt {
		return m.Method, m.Body
	}
	rest := m.Body
	for i := range headNumbers + instantNumbers {
		_, size := binary.Uvarint(rest)
		if i < headNumbers {
			body = append(body, rest[:size]...)
		}
		rest = rest[size:]
	}
	return rest[0], append(body, rest[1:]...)
}

func TestPinned040Events(t *testing.T) {
	p := pinned.Open(t)
	inTxnScene(t, func(s *txnScene) {
		for _, n := range s.nodes {
			n.node.Options.Changed = func(*nodestate.Change) {}
			n.node.SetNotifies(op.EventString)
		}
		s.pinBodies(p, "held events", func() { s.expect(s.run(s.a, "alone A1; set A1 x; set B1 y"), "OK,OK,") })
	})
}

// The question of a reread, and the versions in its answer. Only a first round has moments.
func TestPinned050Rereads(t *testing.T) {
	const sinceMoment, moment = 0x40, 8
	pinReread(t, func(name string, body []byte) []byte {
		if strings.Contains(name, "write reply") {
			return body[:len(body)-moment-1]
		}
		_, size := binary.Uvarint(body[1:])
		body[0] &^= sinceMoment
		return slices.Delete(body, 1+size, 1+size+moment)
	})
}

func TestPinned090Rereads(t *testing.T) {
	pinReread(t, func(name string, body []byte) []byte {
		if strings.Contains(name, "write reply") {
			copy(body[len(body)-9:], "a moment") // it is random
		}
		return body
	})
}

func pinReread(t *testing.T, as func(name string, body []byte) []byte) {
	p := pinned.Open(t)
	inTxnScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "set A1 x"), "OK,")
		s.expect(s.run(s.b, "set B1 "+strings.Repeat("y", op.Large/2)), "OK,")
		s.flow()
		r := &clientRequest{done: make(chan struct{})}
		r.Op, r.Done, r.OnlyReads = op.Transaction, r, true
		r.Args = bytes.Split([]byte(s.tags.Replace("get A1; get B1; get A2")), []byte("; "))
		s.pinBodies(p, "reread", func() { s.c.Submit(&r.Request); s.flow() }, as)
	})
}
