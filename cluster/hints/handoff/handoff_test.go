package handoff

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/hints"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/storage"
	"kvstore/storage/jobs"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// The objects that were kept for a replica that is gone go to as many other replicas as
// acknowledged them.
func TestHeirs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name             string
		replicas, prompt []ring.NodeID
		want             []ring.NodeID // none: the objects stay
	}{
		{"another node has its place", []ring.NodeID{1, 2, 3}, []ring.NodeID{1, 2, 3}, []ring.NodeID{1, 2, 3}},
		{"and one replica is away", []ring.NodeID{1, 2, 3}, []ring.NodeID{1, 3}, []ring.NodeID{1, 3}},
		{"away for too long", []ring.NodeID{1, 9, 3}, []ring.NodeID{1, 3}, []ring.NodeID{1, 3}},
		{"and another replica with it", []ring.NodeID{1, 9, 3}, []ring.NodeID{3}, nil},
		{"of two", []ring.NodeID{1, 9}, []ring.NodeID{1}, []ring.NodeID{1}},
		{"of one", []ring.NodeID{9}, nil, nil},
		{"of five", []ring.NodeID{1, 2, 3, 4, 9}, []ring.NodeID{1, 4}, nil},
	} {
		if got := heirs(c.replicas, 9, func(id ring.NodeID) bool { return slices.Contains(c.prompt, id) }); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v get them, want %v", c.name, got, c.want)
		}
	}
}

// A copy that is being filled is no source for hints: it may hold what was deleted.
func TestACopyThatIsFilledIsNoSource(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	k := w.key("key", true)
	target := w.replicas(k)[0]
	w.prompt[target] = true
	of := &hints.Hint{Target: target, Key: k, Made: time.Now()}
	for _, filling := range []bool{false, true} {
		w.filling = filling
		if to, gone, ok := (host{w.Handoff}).Holders(of); ok == filling || gone || ok && !slices.Equal(to, []ring.NodeID{target}) {
			t.Errorf("filling %v: to %v, gone %v, ok %v", filling, to, gone, ok)
		}
	}
}

// Hints are being delivered to replicas that answer promptly and take some.
func TestDelivering(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	k := w.key("key", true)
	p, target := w.ring.PartitionOf(k.Token), w.replicas(k)[0]
	w.prompt[target] = true
	if w.Delivering(p) {
		t.Error("without hints")
	}
	w.missed(k, target)
	if !w.Delivering(p) || w.Delivering(ring.Partition(w.ring.Q)) {
		t.Error("with a hint")
	}
	w.target(target).stuck = true
	if w.Delivering(p) {
		t.Error("to a node that takes none")
	}
	w.target(target).stuck, w.prompt[target] = false, false
	if w.Delivering(p) {
		t.Error("to a node that does not answer")
	}
}

// A large value has the time that it takes over a slow link.
func TestALargeBatchHasMoreTime(t *testing.T) {
	need.Long(t)
	t.Parallel()
	w := newWorld(t)
	const slack = 30 * time.Second // for a machine that is busy
	for size, want := range map[int]time.Duration{100: batchWithin, 60 << 20: batchWithin + 60*time.Second} {
		w.within = nil
		if _, err := (host{w.Handoff}).Send(t.Context(), 2, make([]byte, size)); !errors.Is(err, rpc.ErrUnreachable) {
			t.Fatal(err)
		}
		if got := w.within[0]; got > want || got < want-slack {
			t.Errorf("%d bytes are given %v, want %v", size, got, want)
		}
	}
}

// The hints for a node that stays away end with their age. They count as dropped, and their
// partition is to be compared.
func TestHintsEndWithTheirAge(t *testing.T) {
	t.Parallel()
	for age, left := range map[time.Duration]int64{time.Nanosecond: 0, time.Hour: 1} {
		w := newWorld(t, func(o *Options) { o.MaxAge = age })
		k := w.key("own", true)
		target := w.replicas(k)[0]
		w.store(k, object(t, "v"))
		w.missed(k, target)
		w.TakeMarked()
		if w.begin(target) {
			w.pass(target)
		}
		s, marked := w.hints.Stats()[0], w.TakeMarked()
		if s.Count != left || int64(s.Dropped) != 1-left || slices.Contains(marked, w.ring.PartitionOf(k.Token)) != (left == 0) {
			t.Errorf("kept for %v: %+v, to be compared is %v", age, s, marked)
		}
	}
}

// Where hints cannot be read at the start, they are counted when the engine has salvaged them.
func TestHintsAreCountedOnceTheyCanBeRead(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const target, keys = 7, 10
	for i := range keys {
		w.missed(w.key(fmt.Sprint("key", i, "-"), true), target)
	}
	read := 0
	counted := w.countStored(w.db.NewSnapshot(), func(k, value []byte) error {
		if read++; read == keys/2 {
			return op.ErrCorrupt
		}
		return w.hints.Count(k, value)
	})
	if !counted {
		t.Fatal("they are not counted")
	}
	for _, id := range w.hints.Doubtful() {
		w.recount(id)
	}
	if got := w.hints.Stats()[0].Count; got != keys {
		t.Errorf("%d are counted, want %d", got, keys)
	}
}

// Object and hint are recovered together or not at all, wherever power is lost.
func TestObjectAndHintAreOneBatch(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	db, err := storage.Open("data", storage.Options{FS: disk, Logger: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	kept := hints.New(engine.Store{DB: db}, hints.Options{})
	rep := replica.New(engine.Store{DB: db}, replica.Options{Workers: 1})
	const keys = 200
	for i := range keys {
		rep.Do(&hinted{hints: kept, key: replica.Key{Token: ring.TokenOf(0, fmt.Append(nil, i)), Name: fmt.Append(nil, i)}})
		if i%7 == 0 {
			if err := db.Commit(); err != nil {
				t.Fatal(err)
			}
		}
	}
	disk.Kill()
	rep.Close()
	_ = db.Close() // everything that it still tries fails
	db, err = storage.Open("data", storage.Options{FS: disk.View(), Logger: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	recovered := 0
	for i := range keys {
		k := replica.Key{Token: ring.TokenOf(0, fmt.Append(nil, i)), Name: fmt.Append(nil, i)}
		_, object, err := db.Get(nil, record(k))
		_, kept, errHint := db.Get(nil, hints.AppendKey(nil, 9, k))
		if object != kept || err != nil || errHint != nil {
			t.Errorf("key %d: the object is there: %v, its hint: %v; %v %v", i, object, kept, err, errHint)
		}
		if kept {
			recovered++
		}
	}
	if recovered < keys-7 {
		t.Errorf("%d of %d are left", recovered, keys)
	}
}

// hinted stores an object and a hint of it.
type hinted struct {
	hints *hints.Store
	key   replica.Key
}

func (h *hinted) Key() replica.Key { return h.key }
func (h *hinted) Keep()            {}
func (h *hinted) Done(error)       {}
func (h *hinted) Apply(s *replica.Scratch) (write []byte, err error) {
	var ok bool
	if s.Beside, ok = h.hints.Add(s.Beside, 9, h.key, 1); !ok {
		err = op.ErrOverloaded
	}
	return []byte{1}, err
}

func TestPassesThatKeepFailingAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		k := w.key("key", true)
		target := w.replicas(k)[0]
		w.prompt[target] = true
		w.store(k, object(t, "v"))
		w.missed(k, target)
		for want := range 2 {
			w.pass(target)
			if time.Sleep(jobs.Patience); len(w.o.Work.Jobs.Failing()) != want {
				t.Errorf("after %d passes these jobs fail: %v", want+1, w.o.Work.Jobs.Failing())
			}
		}
	})
}
