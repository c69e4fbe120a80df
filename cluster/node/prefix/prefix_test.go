package prefix

import (
	"context"
	"slices"
	"testing"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/node/registry"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

func TestPrefixesFollowTheMembers(t *testing.T) {
	r := &ring.Ring{Members: []ring.Member{{ID: 1}, {ID: 2}, {ID: 3}}}
	sets, inForce := map[ring.NodeID]*Set{}, map[ring.NodeID]op.Prefixes{}
	startEmpty := func(id ring.NodeID, own ...string) {
		s, err := Open(registry.Options{
			Self: id, Ring: func() *ring.Ring { return r }, Save: func([]byte) error { return nil }, Outdated: func() {},
			Connected: func(ring.NodeID) bool { return true }, Work: work.NewGroup(nil),
			Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
				return sets[to].Serve(ctx, id, body)
			},
		}, nil, func(*ring.Ring) op.StrictKeys { return op.StrictKeys{Prefixes: own} }, func(keys, _ op.StrictKeys) { inForce[id] = keys.Prefixes })
		if sets[id] = s; err != nil {
			t.Fatal(err)
		}
	}
	meet := func(when string, id, other ring.NodeID, want ...string) {
		t.Helper()
		request, finish := sets[id].Greet(other)
		answer, err := sets[other].Serve(t.Context(), id, request)
		if err == nil {
			err = finish(t.Context(), answer)
		}
		if err != nil || !slices.Equal(inForce[id], want) {
			t.Errorf("%s, node %d has %q, want %q; %v", when, id, inForce[id], want, err)
		}
	}
	startEmpty(1, "a,\xff")
	startEmpty(2, "b")
	meet("with different lists", 2, 1, "a,\xff", "b")
	startEmpty(3)
	meet("after joining through another node", 3, 2, "a,\xff", "b")
	startEmpty(2)
	meet("without its disk and its setting", 2, 3, "a,\xff")
	meet("after that", 3, 2, "a,\xff")
	r = &ring.Ring{Members: r.Members[1:]}
	meet("after a removal", 3, 2)
}

func TestOnlyWhatAllMembersHaveIsAgreed(t *testing.T) {
	r := &ring.Ring{Members: []ring.Member{{ID: 1}, {ID: 2}, {ID: 3}}}
	var inForce, agreed op.StrictKeys
	s, err := Open(registry.Options{
		Self: 1, Ring: func() *ring.Ring { return r }, Save: func([]byte) error { return nil }, Outdated: func() {},
		Connected: func(ring.NodeID) bool { return false }, Work: work.NewGroup(nil),
	}, nil, func(*ring.Ring) op.StrictKeys { return op.StrictKeys{Prefixes: []string{"a", "b"}, All: true} }, func(some, all op.StrictKeys) { inForce, agreed = some, all })
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		member    ring.NodeID
		has, want op.StrictKeys
	}{
		{2, op.StrictKeys{Prefixes: []string{"a", "b"}, All: true}, op.StrictKeys{}},
		{3, op.StrictKeys{Prefixes: []string{"b", "c"}}, op.StrictKeys{Prefixes: []string{"b"}}},
		{3, op.StrictKeys{All: true}, op.StrictKeys{All: true}},
	} {
		s.Assert(nameOf(step.member), encode(step.has))
		if s.Refresh(); !agreed.Equal(step.want) || !inForce.All {
			t.Errorf("after node %d has %v, %v is in force and %v agreed, want %v", step.member, step.has, inForce, agreed, step.want)
		}
	}
}
