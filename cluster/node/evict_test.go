package node

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

// Expired values and fields go although the disk has room, on one node and on several.
func TestExpiredValuesAreDropped(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) []*Node{
		"alone": func(t *testing.T) []*Node { return []*Node{openAlone(t, withReserve(vfs.NewMem()))} },
		"three": func(t *testing.T) []*Node { nodes, _ := threeWithReserve(t); return nodes },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := open(t)
			soon(t, "a hash", func() bool { _, err := nodes[0].runAtAll(t, "hsetex", "hash"); return err == nil })
			nodes[0].eachKey(t, "setex")
			soon(t, "a living key", func() bool { _, err := nodes[0].runAtAll(t, "set", "living"); return err == nil })
			for _, n := range nodes {
				soon(t, "the values to go", func() bool { return n.Cache.Stats().Bytes < 2*fullValue })
			}
			for _, key := range []string{"living", "hash"} {
				if found, err := nodes[0].runAtAll(t, "get", key); !found {
					t.Errorf("the key %q is not found: %v", key, err)
				}
			}
		})
	}
}

// The size of a node counts the pages of collections, and is the same after a restart.
func TestSizeOfTheData(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	want := func(t *testing.T, n *Node, values int64) {
		t.Helper()
		soon(t, "the size", func() bool { size := n.Cache.Stats().Bytes; return size > values && size < values+2000 })
	}
	run := func(t *testing.T, n *Node, operation, key string) {
		soon(t, operation, func() bool { _, err := n.runAtAll(t, operation, key); return err == nil })
	}
	t.Run("writes", func(t *testing.T) {
		n := openAlone(t, withReserve(disk))
		for range 4 {
			run(t, n, "push", "list")
			run(t, n, "set", "string")
		}
		want(t, n, 3*fullValue)
	})
	t.Run("restart", func(t *testing.T) {
		n := openAlone(t, withReserve(disk))
		want(t, n, 3*fullValue)
		run(t, n, "del", "list")
		want(t, n, fullValue)
		soon(t, "the flush", func() bool { return n.Keyspace.Flush(t.Context(), -1) == nil })
		want(t, n, -1)
	})
}

// The evictor chooses further keys while evictions wait for a flush.
func TestEvictionsShareAFlush(t *testing.T) {
	t.Parallel()
	const keys, size = 2000, 1000
	var flushes sync.RWMutex // the test holds it to stop the flushes of the log
	awaitTest := func(o vfs.Op, name string) error {
		if o == vfs.OpSync && strings.HasSuffix(name, ".log") {
			flushes.RLock()
			defer flushes.RUnlock()
		}
		return nil
	}
	put := &op.Op{Name: "put", Write: true, Depends: op.Never, Run: func(c *op.Call) { c.Put(make([]byte, size), 0) }}
	durable := func(o *Options) {
		o.Ops["put"], o.Storage.Fsync = put, storage.SyncAlways
		o.Storage.FS = &vfs.Faulty{FS: vfs.NewMem(), Inject: awaitTest}
	}
	first := openAlone(t, durable)
	nodes := []*Node{first, openBeside(t, first, durable)}
	soon(t, "one ring", func() bool { return nodes[1].ring.Epoch() == first.ring.Epoch() && len(first.Ring().Transfers) == 0 })
	held := func() int64 { return first.Cache.Stats().Bytes + nodes[1].Cache.Stats().Bytes }
	// A busy machine can end a walk early, so the test makes several attempts.
	soon(t, "half of the keys to go within one flush", func() bool {
		for i := range keys {
			if first.Requests.Do(t.Context(), &op.Request{Op: put, Key: fmt.Append(nil, i), Levels: op.Levels{W: op.All}}) != nil {
				return false
			}
		}
		before := held()
		flushes.Lock()
		defer flushes.Unlock()
		for _, n := range nodes {
			n.Cache.SetLimit(evict.Limit{Bytes: before / 4, Policy: evict.AllKeysLRU})
			defer n.Cache.SetLimit(evict.Limit{})
		}
		// An eviction shows only at the node that has run it until a flush ends.
		for end := time.Now().Add(time.Second); before-held() < keys/2*size && time.Now().Before(end); {
			time.Sleep(10 * time.Millisecond)
		}
		return before-held() >= keys/2*size
	})
}

// An eviction spares a key that has changed since it was chosen.
func TestEvictionSparesAChangedKey(t *testing.T) {
	var o vclock.Object
	if _, err := o.Update(vclock.Dot{Node: 1, Time: 2}, nil, vclock.Sibling{Kind: vclock.String}); err != nil {
		t.Fatal(err)
	}
	for chosen, want := range map[byte]op.Effect{1: op.NoEffect, 2: op.Removes} {
		var c op.Run
		c.Args = [][]byte{nil, {7: 1, 15: chosen}}
		if c.Load(&o, 0, nil); c.Do(withOwnOps(nil)["evict"]) != nil || c.Does() != want {
			t.Errorf("version %d was chosen: effect %v, want %v", chosen, c.Does(), want)
		}
	}
}
