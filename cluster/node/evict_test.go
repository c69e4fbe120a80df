package node

import (
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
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
				soon(t, "the values to go", func() bool { return n.Cache().Stats().Bytes < 2*fullValue })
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
		soon(t, "the size", func() bool { size := n.Cache().Stats().Bytes; return size > values && size < values+2000 })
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
		soon(t, "the flush", func() bool { return n.keyspace.Flush(t.Context(), -1) == nil })
		want(t, n, -1)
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
