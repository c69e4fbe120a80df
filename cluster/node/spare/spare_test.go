package spare

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/ring/ringtest"
)

// world has a Judge for each member of a ring. Each member is in one of the states of a picture:
//
//	. reliable    x down    f being filled    ? silent    d full disk    w waits to stop    g goes    - has left
type world struct {
	ring   *ring.Ring
	judges []*Judge
	states []atomic.Int32
}

func newWorld(t *testing.T, picture string, o ring.Options) *world {
	w := &world{states: make([]atomic.Int32, len(picture))}
	var members []ring.Member
	var gone []ring.Gone
	for i, state := range picture {
		id := ring.NodeID(i + 1)
		if state == '-' {
			gone = append(gone, ring.Gone{ID: id})
			continue
		}
		members = append(members, ring.Member{ID: id, Name: fmt.Sprint("n", i+1), DC: fmt.Sprint("dc", i/3*min(len(o.PerDC), 1)), Rack: "r", Weight: 1})
		j := New(Options{Self: id, Ring: func() *ring.Ring { return w.ring },
			Ask: func(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error) {
				return w.ask(ctx, id, to, request)
			},
			Refuses: func() bool { return w.states[i].Load() == 'd' },
			Usable:  func(other ring.NodeID) bool { return w.states[other-1].Load() != 'x' },
			Reliable: func(r *ring.Ring) []ring.Partition {
				if now := w.states[i].Load(); now == 'f' || now == 'd' {
					return nil
				}
				return heldBy(r, id)
			}})
		j.stage.Store(int32(map[rune]stage{'w': waits, 'g': goes}[state]))
		w.states[i].Store(state)
		w.judges = append(w.judges, j)
	}
	o.ClusterID, o.ClusterName, o.Partitions = 1, "test", 64
	var err error
	if w.ring, _, err = ring.Build(nil, members, o); err != nil {
		t.Fatal(err)
	}
	w.ring.Gone = gone
	return w
}

func (w *world) ask(ctx context.Context, from, id ring.NodeID, request []byte) ([]byte, error) {
	time.Sleep(time.Millisecond) // so that surveys overlap
	if w.states[id-1].Load() == '?' {
		return nil, errors.New("no answer")
	}
	return w.judges[id-1].Serve(ctx, from, request)
}

func expect(t *testing.T, what string, got error, want string) {
	t.Helper()
	if (got == nil) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("%s: %v, want %q", what, got, want)
	}
}

func TestWhenTheFirstNodeMayStop(t *testing.T) {
	three, five := ring.Options{N: 3}, ring.Options{N: 5}
	twoCentres := ring.Options{N: 6, PerDC: []ring.DCReplicas{{DC: "dc0", N: 3}, {DC: "dc1", N: 3}}}
	for _, c := range []struct {
		picture string
		o       ring.Options
		want    string
	}{
		{".", three, ""},
		{"..", three, ""},
		{"..-", three, "only 2 of 3 replicas"},
		{".w-", three, "only 2 of 3 replicas"},
		{"..", ring.Options{N: 2}, ""},
		{"...", five, ""},
		{"...", three, ""},
		{"f..", three, ""},
		{"..w", three, ""},
		{"..x", three, "64 partitions have no quorum without n1: n3 is down"},
		{"f.x", three, "n3 is down"},
		{"..f", three, "n3 lacks data or votes"},
		{".??", three, "n2 lacks data or votes, n3 lacks"},
		{"..g", three, "n3 is stopping"},
		{"......x", three, "n7 is down"},
		{"gwg", three, ""},
		{"gxx", three, "n2 is down, n3 is down"},
		{"fxx", three, "n2 is down, n3 is down"},
		{"gwx", three, ""},
		{".wx", three, "n3 is down"},
		{"gwxxx", five, "n3 is down"},
		{"dd.", three, ""},
		{"d.x", three, "n3 is down"},
		{".dd", three, "n2 lacks"},
		{"fff", three, ""},
		{"..x", ring.Options{N: 2}, ""},
		{"....x", five, ""},
		{"...fx", five, "n4 lacks data or votes, n5 is down"},
		{".....x", twoCentres, ""},
		{"..x...", twoCentres, "n3 is down"},
	} {
		expect(t, c.picture, newWorld(t, c.picture, c.o).judges[0].MayStop(t.Context()), c.want)
	}
}

// Both ends of a transfer must acknowledge a write.
func TestTheReceiverOfAPartitionCounts(t *testing.T) {
	w := newWorld(t, "....", ring.Options{N: 3})
	members := w.ring.Members
	members[3].Weight = 0
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, ClusterName: "test", Partitions: 64, N: 3})
	if err == nil {
		w.ring, _, err = ring.Replan(r, ring.Weight{ID: 4, W: 1})
	}
	if err != nil {
		t.Fatal(err)
	}
	w.states[3].Store('x')
	expect(t, "before the transfers", w.judges[0].MayStop(t.Context()), "")
	var ps []ring.Partition
	for _, transfer := range w.ring.Queue(4) {
		ps = append(ps, transfer.Partition)
	}
	if w.ring, err = ringtest.Begin(w.ring, 4, ps); err != nil {
		t.Fatal(err)
	}
	expect(t, "without the receiver", w.judges[0].MayStop(t.Context()), "n4 is down")
	w.states[3].Store('.')
	w.states[0].Store('x')
	expect(t, "the receiver", w.judges[3].MayStop(t.Context()), "n1 is down")
}

func TestTheFirstNodeStepsBackOnlyForAMajority(t *testing.T) {
	for picture, want := range map[string]string{
		"...": "", "..x": "", "f..": "in 64 partitions", "ff.....": "lacks the data",
		"f.x": "", "f.w": "", "ff.": "", "fff": "", "f": "", "f.?": "",
	} {
		w := newWorld(t, picture, ring.Options{N: 3})
		w.judges[0].Review(t.Context())
		expect(t, picture, w.judges[0].StepsBack(), want)
		w.states[0].Store('.')
		expect(t, picture+" after the fill", w.judges[0].StepsBack(), "")
	}
}

func TestNodesThatWantToStopTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, gone := newWorld(t, ".....", ring.Options{N: 3}), make(chan int, 5)
		stop := func(i int) {
			w.judges[i].AwaitTurn(t.Context(), func(error) {})
			gone <- i
		}
		for i := range 4 {
			go stop(i)
		}
		for range 2 {
			if time.Sleep(time.Minute); len(gone) != 1 {
				t.Fatalf("%d nodes stop together", len(gone))
			}
			w.judges[<-gone].stage.Store(int32(stays))
		}
		for i, j := range w.judges {
			if stage(j.stage.Load()) == stays {
				go stop(i)
			}
		}
		if time.Sleep(time.Minute); len(gone) != 5 {
			t.Fatalf("all nodes want to stop, and %d do", len(gone))
		}
	})
}

func TestTheWaitEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, reasons := newWorld(t, "...", ring.Options{N: 3}), 0
		w.states[2].Store('x')
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if w.judges[0].AwaitTurn(ctx, func(error) { reasons++ }); ctx.Err() == nil || reasons != 1 {
			t.Errorf("the wait ends with %v, after %d reasons", ctx.Err(), reasons)
		}
		w.states[2].Store('.')
		expect(t, "afterwards", w.judges[1].MayStop(t.Context()), "n1 is stopping")
	})
}

func TestAnyMayStopAsksForEachMember(t *testing.T) {
	for picture, want := range map[string]string{"...": "", "f..": "without n2: n1 lacks", "..-": "only 2 of 3", "..": "", ".": ""} {
		expect(t, picture, newWorld(t, picture, ring.Options{N: 3}).judges[0].AnyMayStop(t.Context()), want)
	}
}

func TestOnlyTheWordOfAPeerEndsAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "...", ring.Options{N: 3})
		stop := func(i int) {
			w.judges[i].AwaitTurn(t.Context(), func(error) {})
			w.states[i].Store('x')
		}
		stop(2)
		go stop(1)
		for _, state := range ".?x." {
			w.states[0].Store(state)
			if time.Sleep(time.Minute); w.states[1].Load() == 'x' {
				t.Fatalf("n2 stops while n1 is %c", state)
			}
		}
		w.judges[1].PeerUp(3) // n3 has returned, and crashed
		stop(0)               // it is gone before n2 asks again
		if time.Sleep(time.Minute); w.states[1].Load() != 'x' {
			t.Error("n2 waits alone")
		}
	})
}

func TestAnOperatorAllowsStopsForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "..x", ring.Options{N: 3})
		if unreached := w.judges[0].AllowStops(t.Context()); fmt.Sprint(unreached) != "[n3]" {
			t.Errorf("%v are not reached", unreached)
		}
		for _, want := range []string{"", "n3 is down"} {
			expect(t, "n1", w.judges[0].MayStop(t.Context()), want)
			expect(t, "n2", w.judges[1].MayStop(t.Context()), want)
			time.Sleep(AllowedFor)
		}
	})
}
