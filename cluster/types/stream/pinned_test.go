package stream

import (
	"fmt"
	"testing"

	"kvstore/tests/pinned"
)

// The five sections of a stream, and the items in which it is copied.
func TestPinned020Stream(t *testing.T) {
	p, n := pinned.Open(t), newNode(t, 0xa1)
	p.Check("tip and entries", n.run(func(s Stream) {
		for i := range uint64(4) {
			s.Add(AppendFields(nil, [][]byte{[]byte("field"), []byte("value")}), func(ID) (ID, bool) { return ID{1e12 + 5*i, i}, true })
		}
	}))
	p.Check("group", n.run(func(s Stream) { s.CreateGroup([]byte("group"), ID{1, 2}, 0) }))
	p.Check("consumer and pending entries", n.run(func(s Stream) {
		g := s.Group([]byte("group"))
		g.PutConsumer(Consumer{Name: []byte("consumer"), Seen: 6, Active: 7})
		for _, e := range g.Next(everything()) {
			g.Deliver(e, []byte("consumer"), 8)
		}
	}))
	p.Check("acknowledgement", n.run(func(s Stream) { s.Group([]byte("group")).Ack([]ID{{1e12, 0}}) }))
	p.Check("deletion", n.run(func(s Stream) { s.Delete([]ID{{1e12 + 10, 2}}) }))
	p.Check("trimming", n.run(func(s Stream) { s.Trim(Trimming{MaxLen: 2}) }))
	p.Check("record", n.head)
	n.run(func(s Stream) {
		for item := range s.Items(Item{}) {
			name, value := item.Encode()
			p.Check(fmt.Sprintf("item %x", name), value)
		}
	})
}

func TestPinned030Released(t *testing.T) {
	p, n := pinned.Open(t), newNode(t, 0xa1)
	n.run(func(s Stream) {
		s.Add(AppendFields(nil, [][]byte{[]byte("field"), []byte("value")}), func(ID) (ID, bool) { return ID{1e12, 0}, true })
		s.CreateGroup([]byte("group"), ID{}, 0)
	})
	n.run(func(s Stream) {
		g := s.Group([]byte("group"))
		g.Deliver(g.Next(everything())[0], []byte("consumer"), 8)
	})
	p.Check("release", n.run(func(s Stream) {
		g := s.Group([]byte("group"))
		g.Release(g.PendingWithID(ID{1e12, 0})[0])
	}))
	n.run(func(s Stream) {
		for item := range s.Items(Item{}) {
			name, value := item.Encode()
			p.Check(fmt.Sprintf("item %x", name), value)
		}
	})
}
