package stream

import (
	"testing"

	"kvstore/cluster/vclock"
)

func TestLeavesGap(t *testing.T) {
	const held = 200 // entries that both copies have
	add := func(ms uint64) func(Stream) { return func(s Stream) { addAt(s, ID{Ms: held + ms}) } }
	remove := func(ms uint64) func(Stream) { return func(s Stream) { s.Delete([]ID{{Ms: held + ms}}) } }
	trim := func(s Stream) { s.Trim(Trimming{MaxLen: held / 2}) }
	for _, c := range []struct {
		name             string
		arrived, missing []func(Stream)
		repaired         int // elements that a repair has brought since
		write            func(Stream)
		want             bool
	}{
		{name: "the next entry", write: add(1)},
		{name: "two entries", write: func(s Stream) { add(1)(s); add(2)(s) }},
		{name: "after a deleted entry", arrived: []func(Stream){add(1), remove(1)}, write: add(2)},
		{name: "after a trim", arrived: []func(Stream){trim}, write: add(1)},
		{name: "a missing trim", missing: []func(Stream){trim}, write: add(1)},
		{name: "a missing entry", missing: []func(Stream){add(1)}, write: add(2), want: true},
		{name: "a tip behind a missing entry", missing: []func(Stream){add(1)}, write: remove(0), want: true},
		{name: "a repair has begun", missing: []func(Stream){add(1)}, repaired: 1, write: add(2), want: true},
		{name: "a repair has ended", missing: []func(Stream){add(1)}, repaired: 2 * held, write: add(2)},
	} {
		t.Run(c.name, func(t *testing.T) {
			east, west := newNode(t, 1), newNode(t, 2)
			for ms := range uint64(held) {
				west.merge(east.run(func(s Stream) { addAt(s, ID{Ms: ms + 1}) }))
			}
			for _, command := range c.arrived {
				west.merge(east.run(command))
			}
			for _, command := range c.missing {
				east.run(command)
			}
			if left := c.repaired; left > 0 {
				west.merge(east.part(func() bool { left--; return left >= 0 }))
			}
			var part vclock.Object
			east.must(part.Decode(east.run(c.write)))
			for _, want := range []bool{c.want, false} {
				west.run(func(s Stream) {
					if got := s.LeavesGap(part.Collection.Elements, 0); got != want || !part.Paged() {
						t.Errorf("LeavesGap is %v; the stream is large: %v", got, part.Paged())
					}
				})
				west.merge(east.whole())
			}
		})
	}
}

// home is the collection.Centres of an incarnation. The even ones share a data centre, and so do the odd ones.
type home vclock.Incarnation

func (h home) IsDistant(in vclock.Incarnation) bool { return in%2 != vclock.Incarnation(h)%2 }

func TestReturningPrimaryBeginsANewWriter(t *testing.T) {
	for other, want := range map[vclock.Incarnation]int{3: 4, 2: 2} {
		nodes := []*node{newNode(t, 1), newNode(t, other)}
		for i := range uint64(8) {
			n := nodes[i/2%2]
			n.situation.Centres = home(n.situation.Self)
			nodes[1-i/2%2].merge(n.run(func(s Stream) { addAt(s, ID{Ms: i + 1}) }))
		}
		nodes[0].run(func(s Stream) {
			if got, info := len(s.writers()), s.Info(); got != want || info.Added != 8 || len(s.appendTips(nil)) != 2 {
				t.Errorf("beside incarnation %d: %d writers, %+v", other, got, info)
			}
		})
	}
}
