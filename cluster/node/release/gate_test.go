package release

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

type node struct {
	*Gate
	speaks, format atomic.Int32
	full           atomic.Bool
}

// upgraded returns three nodes with directories of the previous release. The last one is upgraded a day after the others.
func upgraded(t *testing.T) []*node {
	r, nodes := new(ring.Ring), []*node{{}, {}, {}}
	for i, n := range nodes {
		r.Members = append(r.Members, ring.Member{ID: ring.NodeID(i), Name: fmt.Sprint("n", i)})
		n.speaks.Store(rpc.Newest)
		n.Gate = New(t.Context(), Options{
			Self: ring.NodeID(i), Ring: func() *ring.Ring { return r }, Newest: rpc.Newest, Format: FloorFormat,
			Upgraded: time.Now().AddDate(0, 0, i/2), WayBack: WayBack, Now: time.Now,
			Speaks: func(id ring.NodeID) uint16 { return uint16(nodes[id].speaks.Load()) },
			Ask: func(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
				return nodes[id].Serve(ctx, 0, body)
			},
			Save: func(format int) error {
				if n.full.Load() {
					return op.ErrFull
				}
				n.format.Store(int32(format))
				return nil
			},
		})
	}
	return nodes
}

func expectFinal(t *testing.T, want bool, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		got := [...]bool{n.Allows(rpc.Newest) == nil, n.format.Load() == FloorFormat+1, n.Oldest() == rpc.Newest, n.Status() == ""}
		if got != [...]bool{want, want, want, want} {
			t.Fatalf("n%d: final by gate, format, protocol and status: %v, want %v", n.o.Self, got, want)
		}
	}
}

func TestOpenUpgradeAllowsOnlyThePreviousRelease(t *testing.T) {
	nodes := upgraded(t)
	if err := nodes[0].Allows(rpc.Oldest); err != nil {
		t.Errorf("a record of the previous release: %v", err)
	}
	if err := nodes[0].Allows(rpc.Newest); !errors.Is(err, op.ErrOldMember) {
		t.Errorf("a record of this release: %v", err)
	}
	expectFinal(t, false, nodes...)
}

func TestFinalizeNeedsAllMembers(t *testing.T) {
	nodes := upgraded(t)
	for speaks, why := range map[int32]string{0: "n2 cannot be reached", rpc.Oldest: "n2 runs the previous release"} {
		nodes[2].speaks.Store(speaks)
		if _, err := nodes[0].Finalize(t.Context()); !strings.Contains(fmt.Sprint(err), why) || !strings.Contains(nodes[0].Status(), why) {
			t.Errorf("%s: %v; %s", why, err, nodes[0].Status())
		}
		expectFinal(t, false, nodes...)
	}
	nodes[2].speaks.Store(rpc.Newest)
	for i, n := range nodes {
		if changed, err := n.Finalize(t.Context()); err != nil || changed != (i == 0) {
			t.Errorf("n%d: changed %v, %v", i, changed, err)
		}
		expectFinal(t, true, nodes...)
	}
}

func TestFinalAWeekAfterTheLastNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := upgraded(t)
		go nodes[0].Run()
		time.Sleep(WayBack + 23*time.Hour)
		expectFinal(t, false, nodes...)
		if got := nodes[0].Status(); !strings.HasSuffix(got, "until 2000-01-09 00:00 UTC") {
			t.Errorf("status: %s", got)
		}
		nodes[1].speaks.Store(0)
		time.Sleep(2 * time.Hour)
		expectFinal(t, false, nodes...)
		nodes[1].speaks.Store(rpc.Newest)
		time.Sleep(2 * surveyEvery)
		expectFinal(t, true, nodes...)
	})
}

func TestNodesLearnFromAFinalOne(t *testing.T) {
	nodes := upgraded(t)
	nodes[2].full.Store(true)
	if err := errors.Join(nodes[0].Found(), nodes[1].Meet(t.Context(), 0), nodes[2].Meet(t.Context(), 0)); err != nil {
		t.Fatal(err)
	}
	expectFinal(t, true, nodes[:2]...)
	expectFinal(t, false, nodes[2])
	nodes[2].full.Store(false)
	if err := nodes[2].Meet(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	expectFinal(t, true, nodes[2])
}

// A member of the previous release takes any state as the end of its own upgrade.
func TestJoiningChecksTheFloorBeforeItTellsItsState(t *testing.T) {
	for final, want := range map[uint16]error{rpc.Oldest - 1: ErrLocksOut, rpc.Oldest: nil, rpc.Newest: nil} {
		nodes := upgraded(t)
		member := nodes[1]
		member.adopted.Store(uint32(final))
		err := nodes[0].Join(func(body []byte) ([]byte, error) { return member.Serve(t.Context(), 0, body) }, func() error { return ErrLocksOut })
		if err != want || member.Oldest() != final {
			t.Errorf("a member that is final up to %d is so up to %d: %v", final, member.Oldest(), err)
		}
		expectFinal(t, final == rpc.Newest, nodes[0])
	}
}
