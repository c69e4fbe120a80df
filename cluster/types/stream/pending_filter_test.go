package stream

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// Kept tallies give the answers of a walk, after edits and after merges.
func TestTalliesFollowChanges(t *testing.T) {
	const entries = 3000
	a, b, random := newNode(t, 1), newNode(t, 2), rand.New(rand.NewPCG(1, 2))
	b.merge(a.run(func(s Stream) {
		for i := range entries {
			addAt(s, ID{Ms: uint64(i + 1)})
		}
		s.CreateGroup(nil, ID{}, 0)
		for i, e := range s.Group(nil).Next(everything()) {
			s.Group(nil).Deliver(e, []byte{byte(i / 500)}, int64(i))
		}
	}))
	check := func(s Stream) {
		g, from, until := s.Group(nil), ID{Ms: random.Uint64N(entries)}, random.Int64N(entries)
		all, counted := slices.Collect(g.Pending(ID{})), 0
		for _, c := range g.Consumers() {
			want := slices.DeleteFunc(slices.Clone(all), func(p Pending) bool { return p.Consumer[0] != c.Name[0] })
			if counted += c.Pending; c.Pending != len(want) {
				t.Fatalf("consumer %v has %d entries, want %d", c.Name, c.Pending, len(want))
			}
			want = slices.DeleteFunc(want, func(p Pending) bool { return p.ID.Less(from) || p.Time > until })
			got := slices.Collect(g.PendingWhere(from, OwnedBy(c.Name).Until(until)))
			if !slices.EqualFunc(got, want, func(p, q Pending) bool { return p.ID == q.ID }) {
				t.Fatalf("consumer %v: %d entries are found, want %d", c.Name, len(got), len(want))
			}
		}
		if counted != len(all) {
			t.Fatalf("%d of %d entries have a consumer", counted, len(all))
		}
	}
	for range 30 {
		b.merge(a.run(func(s Stream) {
			g := s.Group(nil)
			for range 10 {
				g.Ack([]ID{{Ms: random.Uint64N(entries)}})
				for _, p := range g.PendingWithID(ID{Ms: random.Uint64N(entries)}) {
					p.Consumer, p.Time = []byte{byte(random.IntN(9))}, random.Int64N(entries)
					g.PutPending(p)
				}
			}
			check(s)
		}))
		b.run(check)
		a, b = b, a
	}
}
