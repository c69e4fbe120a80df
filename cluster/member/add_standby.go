package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvstore/cluster/ring"
)

// answerWithin is how long a join that needs a doubling waits for the other members to answer. If one is silent and
// not known to be dead, the node asks again.
const answerWithin = 2 * time.Second

// addActive gives m its share, unless that would double the partitions by accident; see ring.UseStandbys.
func (a *adder) addActive(ctx context.Context, m ring.Member) (*ring.Ring, error) {
	return a.growing(ctx, func() (*ring.Ring, error) {
		r, err := a.enter(ctx, m)
		if !errors.Is(err, ring.ErrOutgrown) {
			return r, err
		}
		switch isMeant, doubt := a.isAddition(ctx, m); {
		case doubt != nil:
			return nil, doubt
		case isMeant:
			return nil, err
		}
		return a.addStandby(ctx, m)
	})
}

// isAddition reports whether m has a new name, and all members are up. It fails while that is not known.
func (a *adder) isAddition(ctx context.Context, m ring.Member) (bool, error) {
	r := a.ring.Load()
	voters := r.Voters()
	isDown := func(id ring.NodeID) bool { return id != a.self && a.freeze.isAway(id) }
	if r.HadMember(m.Name) || slices.ContainsFunc(voters, isDown) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	var silent []string
	answering := a.answering(ctx, voters)
	for _, id := range voters {
		if !slices.Contains(answering, id) {
			silent = append(silent, r.Member(id).Name)
		}
	}
	if len(silent) > 0 {
		return false, fmt.Errorf("no answer from %s: it is not known yet whether %s is a replacement or an addition", strings.Join(silent, ", "), m.Name)
	}
	return true, nil
}

// addStandby adds m as a standby, unless there is a place for it by now.
func (a *adder) addStandby(ctx context.Context, m ring.Member) (*ring.Ring, error) {
	return a.change(ctx, func(r *ring.Ring) (*ring.Ring, error) {
		next, err := ring.Join(r, m, true)
		if errors.Is(err, ring.ErrOutgrown) {
			standby := m
			standby.Standby = true
			next, err = ring.Join(r, standby, false)
		}
		return refuse(next, err)
	})
}
