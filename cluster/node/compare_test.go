package node

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/merkle"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

var comparedKeys = flag.Int("keys", 50_000, "how many keys the larger pair of replicas has that is compared; ten million take minutes and some 5 GB")

// equalPair is two nodes with the same keys in tables.
type equalPair struct {
	nodes [2]*Node
	reads atomic.Int64 // of table files
}

// openPair opens two nodes with so many keys each, all in tables.
func openPair(t *testing.T, keys int) *equalPair {
	t.Helper()
	p := &equalPair{}
	join := []string{}
	for i := range p.nodes {
		fs := &vfs.Faulty{FS: vfs.NewMem(), Inject: func(operation vfs.Op, name string) error {
			if operation == vfs.OpRead && strings.HasSuffix(name, ".sst") {
				p.reads.Add(1)
			}
			return nil
		}}
		n, err := Open(Options{
			Dir: "data", Storage: storage.Options{FS: fs, Logger: zerolog.Nop()}, Name: fmt.Sprint("n", i), Join: join,
			Gossip: "127.0.0.1:0", RPC: "127.0.0.1:0", Client: fmt.Sprint("127.0.0.1:", i+1), Partitions: 256,
			Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{}, Logger: zerolog.Nop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := n.Shutdown(context.Background()); err != nil {
				t.Error(err)
			}
		})
		p.nodes[i], join = n, []string{n.Members.Gossip().Self().Gossip}
	}
	a, b := p.nodes[0], p.nodes[1]
	soon(t, "both to be connected", func() bool {
		return a.ring.Epoch() != 0 && a.ring.Epoch() == b.ring.Epoch() && len(a.Ring().Members) == 2 && a.reach.Usable(b.id.Node) && b.reach.Usable(a.id.Node)
	})
	object := a.object(t, "one")
	var wg sync.WaitGroup
	for _, n := range p.nodes {
		wg.Go(func() { n.fillWith(t, keys, object) })
	}
	wg.Wait()
	return p
}

// fillWith stores an object under so many keys, and leaves no block of them in memory.
func (n *Node) fillWith(t *testing.T, keys int, object []byte) {
	var b storage.Batch
	for i := range keys {
		name := fmt.Appendf(nil, "key:%09d", i)
		k := key.AppendUser(nil, uint64(ring.TokenOf(0, name)), 0, name)
		b.SetSum(k, object, replica.Sum(k, object))
		if i%500 == 499 || i == keys-1 {
			if _, err := n.Storage.Apply(&b); err != nil {
				t.Error(err)
				return
			}
			b.Reset()
		}
	}
	if err := n.Storage.Compact(); err != nil {
		t.Error(err)
	}
}

// looks returns how often blocks of tables were read, from the cache or from the disk.
func (p *equalPair) looks() (looks int64) {
	for _, n := range p.nodes {
		c := n.Storage.Metrics().Cache
		looks += int64(c.Hits + c.Misses)
	}
	return looks + p.reads.Load()
}

// compare has plant make so many keys differ, and compares all partitions. It returns how many
// bytes were sent for that, and how often tables were read. On a busy machine the two nodes may
// lose each other for a moment. Then they are repaired, and compare begins again.
func (p *equalPair) compare(t *testing.T, differing int64, plant func()) (bytes, reads int64) {
	t.Helper()
	for level, end := true, time.Now().Add(5*time.Minute); time.Now().Before(end); {
		before := p.looks()
		if level {
			plant()
		}
		j := p.repair(t)
		whole := j.Complete && j.Incomplete == 0
		// A round of the other node's own may be the first to meet one of them.
		if whole && level && (j.Differing > differing || (j.Differing == 0) != (differing == 0)) {
			t.Fatalf("the comparison ended with %+v", j)
		}
		if whole && level {
			return j.Moved, p.looks() - before
		}
		level = whole
	}
	t.Fatal("no comparison comes from end to end")
	return 0, 0
}

// repair compares all partitions once.
func (p *equalPair) repair(t *testing.T) *merkle.Job {
	t.Helper()
	n := p.nodes[0]
	if _, err := n.Repair.Repair(0, ring.Partition(n.Ring().Q-1), false); err != nil {
		t.Fatal(err)
	}
	soon(t, "the comparison", func() bool { return !n.Repair.LastRepair().Ended.IsZero() })
	return n.Repair.LastRepair()
}

// newKey returns the engine's key of a key that fillWith does not write.
func newKey(i int) []byte {
	name := fmt.Appendf(nil, "new:%d", i)
	return key.AppendUser(nil, uint64(ring.TokenOf(0, name)), 0, name)
}

// A comparison of equal replicas sends little and reads no data, however much they hold. The
// cost of repairing keys is in proportion to their number.
func TestEqualReplicasAreComparedWithoutTheirData(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const most = 64 << 10
	var moved, mended [2]int64
	for i, keys := range []int{*comparedKeys / 10, *comparedKeys} {
		p := openPair(t, keys)
		nothing := func() {}
		p.compare(t, 0, nothing) // the first may be one too many, while the ring is new
		began := time.Now()
		bytes, reads := p.compare(t, 0, nothing)
		for range 4 {
			if reads == 0 {
				break
			}
			bytes, reads = p.compare(t, 0, nothing) // something else has read tables meanwhile
		}
		t.Logf("%d keys: %d bytes, %d looks at blocks, %v", keys, bytes, reads, time.Since(began))
		if bytes > most || reads != 0 {
			t.Errorf("comparing %d equal keys moved %d bytes and looked at %d blocks, want at most %d and never", keys, bytes, reads, most)
		}
		moved[i] = bytes
		const differing = 50
		other, planted := p.nodes[1].object(t, "two"), 0
		bytes, reads = p.compare(t, differing, func() {
			for range differing {
				planted++
				k := newKey(planted)
				if _, err := p.nodes[1].Storage.SetTallied(k, other, replica.Sum(k, other), nil); err != nil {
					t.Fatal(err)
				}
			}
		})
		for d := range planted {
			if _, found, err := p.nodes[0].Storage.Get(nil, newKey(d+1)); err != nil || !found {
				t.Errorf("new key %d is still missing: %v", d+1, err)
			}
		}
		t.Logf("%d keys, %d of them missing at one: %d bytes, %d looks at blocks", keys, differing, bytes, reads)
		mended[i] = bytes
	}
	if moved[1] > moved[0]*5/4+1024 {
		t.Errorf("bytes grow with the number of keys: %v", moved)
	}
	if slices.Max(mended[:]) > 50*4096 {
		t.Errorf("50 keys cost %v bytes", mended)
	}
}
