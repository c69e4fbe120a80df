package reads

import (
	"slices"
	"testing"
)

func TestBarrierWaitsOnlyForEarlierWrites(t *testing.T) {
	var sent []uint64
	g := syncBarrier{send: func(m *syncMessage) { sent = append(sent, m.id) }}
	want := func(ids ...uint64) {
		t.Helper()
		if !slices.Equal(sent, ids) {
			t.Fatalf("sent %v, want %v", sent, ids)
		}
	}
	first, second := g.enter(), g.enter()
	g.pass(syncMessage{id: 1})
	third := g.enter()
	g.pass(syncMessage{id: 2})
	g.leave(g.enter())
	g.leave(second)
	want()
	g.leave(first)
	want(1)
	fourth := g.enter()
	g.leave(third)
	want(1, 2)
	g.leave(fourth)
	g.pass(syncMessage{id: 3})
	want(1, 2, 3)
}
