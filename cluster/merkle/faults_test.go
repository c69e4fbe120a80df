package merkle

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// The disk is full when a copy is about to finish its fill. The fill finishes when there is room
// again, whichever way it is triggered.
func TestFillAfterFullDisk(t *testing.T) {
	for name, end := range map[string]func(w *world, p ring.Partition) error{
		"filled":  func(w *world, p ring.Partition) error { return w.nodes[0].keeper.fill(w.t.Context(), p) },
		"entered": func(w *world, p ring.Partition) error { _, err := w.enter(p, 0, 1, 1, 2); return err },
		"dropped": func(w *world, p ring.Partition) error { return w.nodes[0].keeper.Forget(p) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				n, p := w.nodes[0], ring.Partition(0)
				w.set(w.names(p, 1)[0], "v", 0, 1, 2)
				if err := n.keeper.Appoint([]ring.Partition{p}); err != nil {
					t.Fatal(err)
				}
				n.engine.full.Store(true)
				if err := end(w, p); !errors.Is(err, errFull) || n.answers() {
					t.Errorf("on a full disk: %v, answers %v", err, n.answers())
				}
				n.engine.full.Store(false)
				if err := end(w, p); err != nil || !n.answers() || n.keeper.Metrics.Filling.Load() != 0 {
					t.Errorf("%v, answers %v, %d are filled", err, n.answers(), n.keeper.Metrics.Filling.Load())
				}
			})
		})
	}
}

// sameCopy is the number of test keys in one partition.
const sameCopy = 4

// faults is a world whose nodes go down, are emptied or damaged, or get an old disk, while clients
// write to quorums. At any time, enough copies are intact to have each write at least once.
type faults struct {
	*world
	r      *rand.Rand
	quorum int
	keys   []string          // the first ones are in partition 0, the last one in partition 1
	want   map[string]string // last acknowledged value of each key; "-" for a deletion
	old    []image           // earlier disk of each node
	log    []string
}

// TestFaults causes many faults in a random order, and then waits long enough. In the end every
// copy answers, no acknowledged write is missing, and no deleted value is back. At no time does any
// read quorum miss a write.
func TestFaults(t *testing.T) { runFaults(t, 1) }

func TestFaultsWithMoreSeeds(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	runFaults(t, 0, 2, 3, 4, 5)
}

// runFaults runs an order of faults for each seed. Each takes some seconds.
func runFaults(t *testing.T, seeds ...uint64) {
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				n := 3 + min(int(seed%4), 1)
				f := &faults{world: newWorld(t, n), r: rand.New(rand.NewPCG(seed, 1)), quorum: n/2 + 1, want: map[string]string{}, old: make([]image, n)}
				f.keys = append(f.names(0, sameCopy), f.names(1, 1)...)
				f.start()
				for i := range f.nodes {
					f.old[i] = f.nodes[i].engine.image()
				}
				for range 200 {
					f.step()
					f.check()
					if t.Failed() {
						break
					}
				}
				for _, n := range f.nodes {
					f.back(n)
				}
				time.Sleep(6 * time.Hour)
				f.checkEqual()
				for i, n := range f.nodes {
					for name, want := range f.want {
						if got := n.get(name); got != want || !n.answers() || n.engine.damaged() {
							t.Errorf("node %d: %s is %s, want %s, answers %v", i, name, got, want, n.answers())
						}
					}
				}
				if t.Failed() {
					t.Log(f.log)
				}
			})
		})
	}
}

func (f *faults) note(format string, args ...any) {
	f.log = append(f.log, fmt.Sprintf(format+"\n", args...))
}

// step makes one random thing happen.
func (f *faults) step() {
	i := f.r.IntN(len(f.nodes))
	n := f.nodes[i]
	switch f.r.IntN(20) {
	case 0, 1, 2, 3, 4, 5:
		f.write(f.keys[f.r.IntN(len(f.keys))], f.r.IntN(2) == 0)
	case 6:
		d := time.Duration(f.r.IntN(180)) * time.Minute
		f.note("%v pass", d)
		time.Sleep(d)
	case 7, 8, 9:
		d := time.Duration(f.r.IntN(3000)) * time.Millisecond
		f.note("%v pass", d)
		time.Sleep(d)
	case 10, 11:
		f.note("%d goes away", i)
		n.down.Store(true)
	case 12, 13:
		f.note("%d comes back", i)
		f.back(n)
	case 14:
		f.note("an image is made of %d", i)
		f.old[i] = n.engine.image()
	case 15:
		f.loseAll()
	default:
		f.lose(i)
	}
}

// back makes a node reachable again. It is introduced before requests use it.
func (f *faults) back(n *node) {
	n.down.Store(false)
	for _, o := range f.nodes {
		if o != n && !o.down.Load() {
			_ = n.keeper.NewIntroduction(o.id).Run(f.t.Context())
			n.keeper.PeerUp(o.id)
			o.keeper.PeerUp(n.id)
		}
	}
}

// loseAll makes damage cost all nodes records at the same time, each those of another key. The
// uncovered data may be from before a collected deletion.
func (f *faults) loseAll() {
	for _, n := range f.nodes {
		f.back(n)
	}
	time.Sleep(5 * time.Hour)
	f.r.Shuffle(sameCopy, func(i, j int) { f.keys[i], f.keys[j] = f.keys[j], f.keys[i] })
	keys := f.keys[:len(f.nodes)]
	for _, name := range keys {
		f.write(name, false)
	}
	f.note("images are made of all")
	for i, n := range f.nodes {
		f.old[i] = n.engine.image()
	}
	for _, name := range keys {
		f.write(name, f.r.IntN(4) > 0)
	}
	time.Sleep(5 * time.Hour)
	f.note("all are damaged")
	for i, name := range keys {
		f.nodes[i].engine.loseKey(name, f.old[i])
	}
	for _, n := range f.nodes {
		n.keeper.Damaged()
	}
}

// lose makes a node lose something, if all data is still on other nodes.
func (f *faults) lose(i int) {
	lacking := 1
	for j, o := range f.nodes {
		if j != i && (!o.answers() || o.engine.damaged()) {
			lacking++
		}
	}
	if lacking >= f.quorum {
		return
	}
	n := f.nodes[i]
	what := f.r.IntN(3)
	if what == 0 {
		p := ring.Partition(f.r.IntN(2))
		f.note("%d is damaged in %d", i, p)
		n.engine.mu.Lock()
		n.engine.left = f.old[i].records
		n.engine.mu.Unlock()
		n.engine.lose(p)
		n.keeper.Damaged()
		return
	}
	n.down.Store(true)
	synctest.Wait() // no request to it is in progress any more
	if what == 1 {
		f.note("%d is emptied", i)
		n.begin(nil)
	} else {
		f.note("%d has an old disk", i)
		n.close()
		n.engine = newEngine()
		n.engine.restore(f.old[i])
		n.open(true)
	}
	n.keeper.Start()
	f.back(n)
}

// readers returns the nodes that can serve reads.
func (f *faults) readers(name string) (at []int) {
	for i, n := range f.nodes {
		if !n.down.Load() && n.answers() && n.get(name) != errUnreadable.Error() {
			at = append(at, i)
		}
	}
	return at
}

// write sets or deletes a key at a quorum, based on the data of a quorum.
func (f *faults) write(name string, deletes bool) {
	var up []int
	for i, n := range f.nodes {
		if !n.down.Load() && n.get(name) != errUnreadable.Error() {
			up = append(up, i)
		}
	}
	readers := f.readers(name)
	if len(up) < f.quorum || len(readers) < len(f.nodes)-f.quorum+1 {
		return
	}
	f.r.Shuffle(len(up), func(i, j int) { up[i], up[j] = up[j], up[i] })
	for _, i := range readers {
		if held := f.nodes[i].engine.at(name); held != nil && i != up[0] {
			f.bring(name, held, up[0])
		}
	}
	at := up[:f.quorum+f.r.IntN(len(up)-f.quorum+1)]
	if deletes {
		f.note("%s is deleted at %v", name, at)
		f.del(name, at...)
		f.want[name] = "-"
		return
	}
	value := fmt.Sprint("v", len(f.log))
	f.note("%s is %s at %v", name, value, at)
	f.set(name, value, at...)
	f.want[name] = value
}

// check checks that every read quorum returns the last acknowledged value.
func (f *faults) check() {
	f.t.Helper()
	for name, want := range f.want {
		readers := f.readers(name)
		missing := slices.DeleteFunc(slices.Clone(readers), func(i int) bool { return f.nodes[i].get(name) == want })
		if len(missing) > len(f.nodes)-f.quorum {
			f.t.Errorf("%s is %s, which %v of %v miss", name, want, missing, readers)
		}
	}
}

// The node needs the answers of the others to serve its clients from their copies.
func TestFullDiskAsksButPushesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		n := w.nodes[0]
		n.engine.full.Store(true)
		for op, want := range map[byte]error{opKnown: nil, opPush: errFull, opElements: errFull} {
			if _, err := n.keeper.send(t.Context(), w.nodes[1].id, []byte{op}); !errors.Is(err, want) {
				t.Errorf("request %d: %v, want %v", op, err, want)
			}
		}
	})
}
