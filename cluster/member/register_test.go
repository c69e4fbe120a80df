package member

import (
	"errors"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/ring/consensus"
)

func TestMemberGetsNoVoteBeforeItHasCaughtUp(t *testing.T) {
	g := &register{shared: &shared{o: Options{CatchUp: func(*ring.Ring) error { return errors.New("too few answer") }}}}
	with := func(s ring.State) *ring.Ring { return &ring.Ring{Members: []ring.Member{{ID: 1}, {ID: 2, State: s}}} }
	for _, c := range []struct {
		from, to ring.State
		want     error
	}{{ring.Joining, ring.Active, consensus.ErrNoMajority}, {ring.Joining, ring.Joining, nil}, {ring.Active, ring.Leaving, nil}} {
		if err := g.catchUp(with(c.from), with(c.to)); !errors.Is(err, c.want) {
			t.Errorf("from %v to %v: %v", c.from, c.to, err)
		}
	}
}
