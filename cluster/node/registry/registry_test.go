package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// world is a cluster of registries in simulated time. Node i has the ID i+1.
type world struct {
	t    *testing.T
	ring ring.Ring

	mu    sync.Mutex // guards the fields below, and those of the nodes
	rng   *rand.Rand
	loss  float64 // of requests, and of answers
	nodes []*node
}

type node struct {
	*Registry
	side    int // nodes reach those of the same side
	disk    []byte
	full    bool
	hangs   atomic.Bool
	watched map[string]Update
}

func newWorld(t *testing.T, size int, seed uint64) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 0))}
	for i := range size {
		w.ring.Members = append(w.ring.Members, ring.Member{ID: ring.NodeID(i + 1), Name: fmt.Sprint("n", i)})
		w.nodes = append(w.nodes, new(node))
	}
	for i := range size {
		w.start(i)
	}
	return w
}

func (w *world) locked(fn func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fn()
}

// travel delays a message, and reports whether it arrives.
func (w *world) travel() (arrives bool) {
	var delay time.Duration
	w.locked(func() { delay, arrives = time.Duration(1+w.rng.IntN(5e6)), w.rng.Float64() >= w.loss })
	time.Sleep(delay)
	return arrives
}

// start starts or restarts a node with what its disk has.
func (w *world) start(i int) {
	n, group := w.nodes[i], work.NewGroup(nil)
	if n.Registry != nil {
		n.o.Work.Cancel()
		n.o.Work.Wait()
	}
	synctest.Wait()
	var disk []byte
	w.locked(func() { disk = n.disk })
	r, err := Open(Options{
		Self: ring.NodeID(i + 1), Ring: func() *ring.Ring { return &w.ring }, Outdated: func() {}, Work: group, Logger: zerolog.Nop(),
		Connected: func(id ring.NodeID) bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.nodes[id-1].side == n.side
		},
		Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
			if !w.travel() {
				return nil, errUnreachable
			}
			var callee *Registry
			w.locked(func() { callee = w.nodes[to-1].Registry })
			answer, err := callee.Serve(ctx, 0, body)
			if !w.travel() {
				return nil, errUnreachable
			}
			return answer, err
		},
		Save: func(b []byte) error {
			if n.hangs.Load() {
				time.Sleep(askWithin)
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			if n.full {
				return errors.New("no space")
			}
			n.disk = b
			return nil
		},
	}, disk)
	if err != nil {
		w.t.Fatal(err)
	}
	w.locked(func() { n.Registry, n.watched = r, map[string]Update{} })
	r.Watch(func(updates []Update) {
		for _, u := range updates {
			w.locked(func() { n.watched[u.Name] = u })
		}
	})
	group.Go(r.Run)
	w.t.Cleanup(func() { group.Cancel(); group.Wait() })
}

// move puts a node on a side, and connects it to the nodes there.
func (w *world) move(i, side int) {
	w.locked(func() { w.nodes[i].side = side })
	for j, other := range w.nodes {
		if j != i && other.side == side {
			other.PeerUp(ring.NodeID(i + 1))
			w.nodes[i].PeerUp(ring.NodeID(j + 1))
		}
	}
}

func (w *world) heal() {
	for i, n := range w.nodes {
		w.locked(func() { w.loss, n.full = 0, false })
		w.move(i, 0)
	}
	time.Sleep(time.Second)
}

// add appends to a value through node i. An empty word deletes the value.
func (w *world) add(i int, name, word string) error {
	return w.nodes[i].Change(w.t.Context(), func(current func(string) string) (map[string]string, error) {
		if word == "" {
			return map[string]string{name: ""}, nil
		}
		return map[string]string{name: current(name) + word}, nil
	})
}

func (w *world) seen(i int, name string) (u Update) {
	w.locked(func() { u = w.nodes[i].watched[name] })
	return u
}

// TestChangesSurviveFaults checks that all nodes agree a second after the last fault, with every change
// that succeeded and none that was refused.
func TestChangesSurviveFaults(t *testing.T) {
	outcomes := map[bool]int{}
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			size, rng := 3+int(seed%3), rand.New(rand.NewPCG(seed, 1))
			w, want := newWorld(t, size, seed), map[string]bool{}
			w.heal()
			w.locked(func() { w.loss = 0.05 })
			for step := range 30 {
				switch i := rng.IntN(size); rng.IntN(3) {
				case 0:
					w.move(i, rng.IntN(3)/2)
				case 1:
					w.start(i)
					w.move(i, w.nodes[i].side)
				case 2:
					w.locked(func() { w.nodes[i].full = rng.IntN(4) == 0 })
				}
				word := fmt.Sprintf("<%d>", step)
				if err := w.add(rng.IntN(size), "u", word); !errors.Is(err, op.ErrTimeout) {
					want[word] = err == nil
					outcomes[err == nil]++
				}
			}
			w.heal()
			final := w.seen(0, "u").Value
			for word, succeeded := range want {
				if strings.Contains(final, word) != succeeded {
					t.Errorf("seed %d: %s succeeded: %v, but the value is %s", seed, word, succeeded, final)
				}
			}
			for i := range size {
				if w.start(i); w.seen(i, "u").Value != final {
					t.Errorf("seed %d: node %d has %q on disk, want %q", seed, i, w.seen(i, "u").Value, final)
				}
			}
		})
	}
	if outcomes[true] < 100 || outcomes[false] < 100 {
		t.Errorf("too few successes or refusals: %v", outcomes)
	}
}

func TestConcurrentChangesBuildOnEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5, 1)
		var clients sync.WaitGroup
		for i := range 40 {
			clients.Go(func() {
				if err := w.add(i%5, "u", "x"); err != nil {
					t.Error(err)
				}
			})
		}
		clients.Wait()
		if got := len(w.seen(3, "u").Value); got != 40 {
			t.Errorf("%d of 40 changes remain", got)
		}
	})
}

func TestOldDiskBringsNoUserBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, 1)
		created := w.add(0, "u", "x")
		backup := w.nodes[2].disk
		if err := errors.Join(created, w.add(1, "u", "")); err != nil {
			t.Fatal(err)
		}
		w.nodes[2].disk = backup
		w.start(2)
		w.heal()
		for i, n := range w.nodes {
			if got := w.seen(i, "u"); got != (Update{"u", "", i == 2}) || n.InUse() {
				t.Errorf("node %d: %+v", i, got)
			}
		}
	})
}

func TestRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, 1)
		expect := func(value, want string) {
			t.Helper()
			if err := w.add(0, "u", value); !strings.Contains(fmt.Sprint(err), want) || w.nodes[0].InUse() != (err == nil) {
				t.Errorf("%v, want %s", err, want)
			}
		}
		w.move(2, 1)
		expect(strings.Repeat("x", MaxBytes), "would exceed")
		expect("x", "<nil>")
	})
}

func TestMemberWithoutDataHasNoVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5, 1)
		w.ring.Members[3].State, w.ring.Members[4].State = ring.Joining, ring.Joining
		w.move(0, 1)
		w.move(1, 1)
		if err := w.add(0, "u", "x"); err != nil {
			t.Errorf("with two of three voters: %v", err)
		}
		if err := w.add(3, "u", "y"); !errors.Is(err, op.ErrNoQuorum) {
			t.Errorf("with one voter and two others: %v", err)
		}
	})
}

// Only the nodes 0 and 1 have a change. Node 3 takes the place of node 1, and then forms a majority with node 2.
func TestNewVoterHasAllChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4, 1)
		setSides := func(sides ...int) { // without the exchanges of new connections
			for i, side := range sides {
				w.locked(func() { w.nodes[i].side = side })
			}
		}
		w.ring.Members[3].State = ring.Joining
		setSides(0, 0, 1, 1)
		first := w.add(0, "u", "x")
		setSides(0, 1, 0, 0)
		spread := w.nodes[2].Spread(&w.ring)
		w.ring.Members[1].State, w.ring.Members[3].State = ring.Removed, ring.Active
		setSides(1, 1, 0, 0)
		if err := errors.Join(first, spread); err != nil || w.seen(3, "u").Value != "x" {
			t.Errorf("the new voter has %q: %v", w.seen(3, "u").Value, err)
		}
		if err := w.add(3, "u", "y"); err != nil || w.seen(2, "u").Value != "xy" {
			t.Errorf("the value is %q: %v", w.seen(2, "u").Value, err)
		}
	})
}

func FuzzDecodeMessage(f *testing.F) {
	whole := message{conditional, 7, entries{"u": {version{2, 1}, version{1, 1}, "on"}}}.encode()
	f.Add(whole)
	f.Add(whole[:len(whole)-1])
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := decodeMessage(b); err == nil {
			if again, err := decodeMessage(m.encode()); err != nil || !maps.Equal(m.entries, again.entries) {
				t.Errorf("%v became %v, %v", m, again, err)
			}
		}
	})
}

func TestChangeDoesNotWaitForTheDiskOfItsArbiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, 1)
		w.nodes[0].hangs.Store(true)
		began := time.Now()
		if err := w.add(1, "name", "value"); err != nil || time.Since(began) >= askWithin {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
