package node

import (
	"context"
	"fmt"
	"testing"

	"github.com/rs/zerolog"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// expiringOps returns operations that write keys, with or without a deadline, and that delete
// them.
func expiringOps() (set, del *op.Op) {
	set = &op.Op{Name: "set", Write: true, Depends: op.Never, Run: func(c *op.Call) {
		deadline := int64(0)
		if len(c.Args) > 0 {
			deadline = c.Now + 1
		}
		c.Put([]byte("v"), deadline)
	}}
	del = &op.Op{Name: "del", Write: true, Run: func(c *op.Call) { c.Remove() }}
	return set, del
}

// Among 20,000 keys that are deleted or have expired, RandomKey finds the few living ones without a
// search. Counts leave out expired keys.
func TestExpiredKeysAreNeitherCountedNorInTheWay(t *testing.T) {
	need.Long(t)
	t.Parallel()
	set, del := expiringOps()
	n, err := Open(Options{
		Dir: "data", Storage: storage.Options{FS: vfs.NewMem(), Logger: zerolog.Nop()}, Name: "alone",
		Gossip: "127.0.0.1:0", RPC: "127.0.0.1:0", Client: "127.0.0.1:1", Partitions: 16,
		Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{"set": set, "del": del}, Logger: zerolog.Nop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	write := func(operation *op.Op, key string, args ...[]byte) {
		if err := n.Requests.Do(t.Context(), &op.Request{Op: operation, Key: []byte(key), Args: args}); err != nil {
			t.Fatal(err)
		}
	}
	const gone, live = 20_000, 3
	for i := range gone {
		if key := fmt.Sprint("gone", i); i%2 == 0 {
			write(set, key, []byte("expires"))
		} else {
			write(set, key)
			write(del, key)
		}
	}
	for i := range live {
		write(set, fmt.Sprint("live", i))
	}
	soon(t, "what has expired not to be counted", func() bool {
		k, err := n.Keyspace.Count(t.Context(), keyspace.Query{Slots: ring.AllSlots()})
		if err != nil {
			t.Fatal(err)
		}
		return k == replica.Keys{Living: live}
	})
	if n.Keyspace.Expired() != gone/2 {
		t.Errorf("%d keys have expired", n.Keyspace.Expired())
	}
	q := keyspace.Query{Slots: ring.AllSlots()}
	found := map[string]bool{}
	if err := n.Storage.Flush(); err != nil {
		t.Fatal(err)
	}
	blocksRead := func() uint64 { return n.Storage.Metrics().Cache.Hits + n.Storage.Metrics().Cache.Misses }
	before := blocksRead()
	const draws = 100
	for range draws {
		key, err := n.Keyspace.RandomKey(t.Context(), q)
		if err != nil || key == nil {
			t.Fatalf("%q, %v", key, err)
		}
		found[string(key)] = true
	}
	if blocks := (blocksRead() - before) / draws; len(found) != live || blocks > 20 {
		t.Errorf("found %v, each by reading %d blocks", found, blocks)
	}
	for i := range live {
		write(del, fmt.Sprint("live", i))
	}
	if key, err := n.Keyspace.RandomKey(t.Context(), q); key != nil || err != nil {
		t.Errorf("of no keys: %q, %v", key, err)
	}
}
