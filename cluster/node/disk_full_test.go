package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/hints"
	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

const (
	// fullKeys values of fullValue bytes take the space that a test has to free.
	fullKeys, fullValue = 100, 40 << 10
	fullReserve         = 1 << 20
)

// noise returns bytes that do not compress.
func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(rand.Int())}).Read(b)
	return b
}

var fullOps = map[string]*op.Op{
	"set": {Name: "set", Write: true, Run: func(c *op.Call) { c.Put(noise(fullValue), 0) }},
	// setex makes a value that expires at once.
	"setex": {Name: "setex", Write: true, Run: func(c *op.Call) { c.Put(noise(fullValue), c.Now) }},
	"push":  {Name: "push", Write: true, Run: func(c *op.Call) { c.Collection(op.List).Push(false, noise(fullValue/2)) }},
	"pop":   {Name: "pop", Write: true, Run: func(c *op.Call) { c.Collection(op.List).RemoveRange(0, 1) }},
	"del":   {Name: "del", Write: true, Run: (*op.Call).Remove},
	"get":   {Name: "get", Run: func(*op.Call) {}},
	// hsetex makes a hash with one lasting field, and more expiring ones than one sweep removes.
	"hsetex": {Name: "hsetex", Write: true, Run: func(c *op.Call) {
		c.Collection(op.Hash).Put(nil, nil)
		for i := range 60 {
			c.Collection(op.Hash).PutUntil([]byte{byte(i)}, noise(fullValue), c.Now+1)
		}
	}},
}

func withReserve(disk *vfs.Mem) func(*Options) {
	return func(o *Options) {
		o.Ops, o.Storage.FS, o.Storage.Reserve, o.Storage.MemtableSize = fullOps, disk, fullReserve, 1<<20
	}
}

func threeWithReserve(t *testing.T) ([]*Node, []*vfs.Mem) {
	t.Helper()
	disks := []*vfs.Mem{vfs.NewMem(), vfs.NewMem(), vfs.NewMem()}
	nodes := []*Node{openAlone(t, withReserve(disks[0]))}
	for i, disk := range disks[1:] {
		nodes = append(nodes, openBeside(t, nodes[0], withReserve(disk), func(o *Options) { o.Name = fmt.Sprint("n", i) }))
	}
	soon(t, "one ring", func() bool {
		return nodes[1].ring.Epoch() == nodes[2].ring.Epoch() && len(nodes[1].Ring().Transfers) == 0
	})
	return nodes, disks
}

func (n *Node) runAtAll(t *testing.T, operation string, key any) (found bool, err error) {
	r := &op.Request{Op: fullOps[operation], Key: fmt.Append(nil, key), Args: [][]byte{[]byte(operation)}}
	r.Levels = op.Levels{R: op.All, W: op.All, Timeout: 10 * time.Second}
	err = n.Requests.Do(t.Context(), r)
	return r.Found, err
}

// eachKey runs an operation on all keys, each until it succeeds.
func (n *Node) eachKey(t *testing.T, op string) {
	t.Helper()
	for i := range fullKeys {
		soon(t, op, func() bool { _, err := n.runAtAll(t, op, i); return err == nil })
	}
}

// fillUp takes the space that a node's disk has left, and waits until the node has released its reserve.
func (n *Node) fillUp(t *testing.T, disk *vfs.Mem) {
	t.Helper()
	if err := n.Storage.Flush(); err != nil {
		t.Fatal(err)
	}
	soon(t, "the disk to be full", func() bool {
		if n.Storage.WriteError() == nil {
			disk.SetCapacity(disk.Used())
			_ = n.dir.SaveRing(n.Ring())
		}
		return n.Storage.WriteError() != nil && n.Storage.UrgentError() == nil
	})
}

// Each way to free space works when the disks of all replicas are full.
func TestFullDisksRecover(t *testing.T) {
	t.Parallel()
	flush := func(t *testing.T, nodes []*Node) {
		soon(t, "the flush", func() bool { return nodes[0].Keyspace.Flush(t.Context(), -1) == nil })
	}
	for name, c := range map[string]struct {
		fill []string
		free func(*testing.T, []*Node)
	}{
		"flush":                {[]string{"set"}, flush},
		"flush of collections": {[]string{"push", "push"}, flush},
		"expiry":               {[]string{"setex"}, func(*testing.T, []*Node) {}},
		"deletion":             {[]string{"push", "push"}, func(t *testing.T, nodes []*Node) { nodes[0].eachKey(t, "del") }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes, disks := threeWithReserve(t)
			for _, op := range c.fill {
				nodes[0].eachKey(t, op)
			}
			// Expired values go by themselves. On a slow machine that must not free their space too early.
			var kept []*storage.Snapshot
			for _, n := range nodes {
				kept = append(kept, n.Storage.NewSnapshot())
			}
			soon(t, "a living key", func() bool { _, err := nodes[0].runAtAll(t, "set", "living"); return err == nil })
			for i, n := range nodes {
				n.fillUp(t, disks[i])
				kept[i].Close()
			}
			c.free(t, nodes)
			for _, n := range nodes {
				soon(t, "room on the disk", func() bool { return n.Storage.WriteError() == nil })
			}
			soon(t, "a read", func() bool {
				found, err := nodes[0].runAtAll(t, "get", "living")
				if err == nil && found != (name == "expiry" || name == "deletion") {
					t.Errorf("the living key is found: %v", found)
				}
				return err == nil
			})
		})
	}
}

// A write of a large collection first makes its replicas equal. Full disks must not keep it from being
// deleted, whether its first replica is a little or far behind, or far ahead.
func TestFullDisksDeleteCollectionsThatDiffer(t *testing.T) {
	t.Parallel()
	k := replica.Key{Token: ring.TokenOf(0, []byte("0")), Name: []byte("0")}
	for _, items := range [][3]int{{1, 2, 3}, {1, 20, 20}, {20, 1, 1}} {
		t.Run(fmt.Sprint(items), func(t *testing.T) {
			t.Parallel()
			nodes, disks := threeWithReserve(t)
			source := openAlone(t, withReserve(vfs.NewMem()))
			from := func(request []byte) ([]byte, error) {
				return source.Replica.ServeElements(request, replica.MergeRule{})
			}
			for _, n := range nodes {
				soon(t, "whole copies", func() bool { _, err := n.runAtAll(t, "get", 0); return err == nil })
			}
			r := nodes[0].Ring()
			for length := 1; length <= slices.Max(items[:]); length++ {
				soon(t, "an item", func() bool { _, err := source.runAtAll(t, "push", 0); return err == nil })
				for i, n := range nodes {
					if items[slices.Index(r.Replicas(r.PartitionOf(k.Token)), n.id.Node)] != length {
						continue
					}
					if err := n.Replica.Pull(k, from, replica.MergeRule{Whole: true}); err != nil {
						t.Fatal(err)
					}
					n.fillUp(t, disks[i])
				}
			}
			del := &op.Request{Op: fullOps["del"], Key: k.Name, Args: [][]byte{nil}}
			soon(t, "the deletion", func() bool { return nodes[0].Requests.Do(t.Context(), del) == nil })
		})
	}
}

// A full disk takes the writes on which the freeing of space depends, and no others.
func TestWritesThatUseTheReserve(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	n := openAlone(t, withReserve(disk))
	for range 3 {
		soon(t, "a list", func() bool { _, err := n.runAtAll(t, "push", "list"); return err == nil })
	}
	n.fillUp(t, disk)
	store, hinted := engine.Store{DB: n.Storage}, hints.AppendKey(nil, 7, replica.Key{Name: []byte("k")})
	run := func(operation string) error { _, err := n.runAtAll(t, operation, "list"); return err }
	for name, c := range map[string]struct{ got, want error }{
		"a pop":             {run("pop"), nil},
		"a push":            {run("push"), op.ErrFull},
		"a string":          {run("set"), op.ErrFull},
		"a hint":            {store.Apply(&replica.Change{Beside: []replica.Record{{Key: hinted, Value: []byte("x")}}}), op.ErrFull},
		"the end of a hint": {store.Apply(&replica.Change{Beside: []replica.Record{{Key: hinted}}}), nil},
		"a transaction":     {n.Replica.WriteError(func() bool { return false }), op.ErrFull},
		"a small loan":      {store.Apply(&replica.Change{Borrows: true, Beside: []replica.Record{{Key: hinted, Value: []byte("x")}}}), nil},
		"a large loan":      {store.Apply(&replica.Change{Borrows: true, Beside: []replica.Record{{Key: hinted, Value: noise(fullReserve / 7)}}}), op.ErrFull},
		"one that deletes":  {n.Replica.WriteError(func() bool { return true }), nil},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("%s: %v, want %v", name, c.got, c.want)
		}
	}
	// A round stores the horizon, and then removes the tombstone.
	if err := run("del"); err != nil {
		t.Fatal(err)
	}
	n.SetRepair(time.Second, time.Millisecond, 1<<20)
	soon(t, "the tombstone to be collected", func() bool { return n.Repair.Metrics.Collected.Load() > 0 })
}

// The deletions of a purge take more than the reserve, so it has to wait for space.
func TestPurgeContinuesWhenTheReserveIsUsedUp(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	n := openAlone(t, withReserve(disk))
	for i := range 3000 {
		n.put(t, 0, fmt.Sprintf("%d%x", i, noise(100)), nil)
	}
	n.fillUp(t, disk)
	soon(t, "the flush", func() bool { return n.Keyspace.Flush(t.Context(), -1) == nil })
	soon(t, "the reserve to be used up", func() bool { return n.Storage.UrgentError() != nil || !n.Keyspace.Purging() })
	disk.SetCapacity(-1)
	soon(t, "the purge", func() bool { holds, err := engine.Store{DB: n.Storage}.HoldsUserKeys(); return !holds && err == nil })
}

// The records of a flush are removed even if the process ends before that.
func TestPurgeContinuesAfterARestart(t *testing.T) {
	t.Parallel()
	for start, o := 0, aloneOptions(vfs.NewMem()); start < 2; start++ {
		n, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		if start == 0 {
			soon(t, "the flush", func() bool { return n.Keyspace.Flush(t.Context(), -1) == nil && !n.Keyspace.Purging() })
			var flushed vclock.Object
			if _, err := flushed.Update(vclock.Dot{Node: 1, Time: n.Replica.Horizon(0)}, nil, vclock.Sibling{Kind: vclock.String}); err != nil {
				t.Fatal(err)
			}
			n.put(t, 0, "k", flushed.Append(nil))
			if _, err := n.Storage.Delete([]byte{keyspace.SpaceFlushed, 0, 'p'}); err != nil { // the mark of a finished purge
				t.Fatal(err)
			}
		} else {
			soon(t, "the purge", func() bool { holds, err := engine.Store{DB: n.Storage}.HoldsUserKeys(); return !holds && err == nil })
		}
		if err := n.Shutdown(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
}

// A kill would undo a promise that the log has refused. So it must not count when the node answers again.
func TestAPromiseThatTheLogRefusesCostsTheVote(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	n := openAlone(t, func(o *Options) { o.Storage.FS = disk })
	refused, logged := n.Terms().At(0), n.Terms().At(1)
	if err := errors.Join(logged.Raise(7), n.Storage.Sync()); err != nil {
		t.Fatal(err)
	}
	// Other work of the node may meet the full disk first, and then the promise is not even made.
	soon(t, "a promise that only the memory has", func() bool {
		disk.SetCapacity(disk.Used())
		if refused.Raise(refused.Promised()+1) == nil && n.commits.Commit() != nil {
			return true
		}
		disk.SetCapacity(1 << 40)
		return false
	})
	soon(t, "the loss of the vote", func() bool { return refused.Role() == term.Abstains })
	if logged.Role() != term.Votes {
		t.Error("a promise that is in the log has cost a vote")
	}
	disk.SetCapacity(1 << 40)
	soon(t, "the vote to return", func() bool { return refused.Role() == term.Votes })
}
