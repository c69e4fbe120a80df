package node

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
	"kvstore/storage/tally"
)

// These writes take a key and a value. opRefuse has no effect, like a SET with a wrong deadline.
var (
	opReplace  = &op.Op{Name: "replace", Write: true, Depends: op.Never, Run: func(c *op.Call) { c.Put(c.Args[1], 0) }}
	opExpiring = &op.Op{Name: "expiring", Write: true, Depends: op.Never, Run: func(c *op.Call) { c.Put(c.Args[1], 4e12) }}
	opRemove   = &op.Op{Name: "remove", Write: true, Outline: true, Run: func(c *op.Call) {
		if c.Exists {
			c.Remove()
		}
	}}
	opRefuse = &op.Op{Name: "refuse", Write: true, Depends: op.Never, Run: func(*op.Call) {}}
)

// coldFleet has keys with long values, none of which is in memory when a round of writes begins.
type coldFleet struct {
	*fleet
	t    *testing.T
	mode op.Mode
}

const coldKeys = 200

func openCold(t *testing.T, size int, mode op.Mode) *coldFleet {
	c := &coldFleet{fleet: openFleet(t, size, inMemory, withOps(opReplace, opExpiring, opRemove, opRefuse)), t: t, mode: mode}
	soon(t, "the joins to end", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *Node) bool { return n.Replica.IsFrozen() || n.Coordination.Unsettled() > 0 })
	})
	return c
}

// round writes all keys, and returns the misses of the cache for each copy of a value. A value fills a block, and
// only requests read through the cache.
func (c *coldFleet) round(o *op.Op) float64 {
	var read uint64
	for _, n := range c.nodes {
		if o == opRemove { // it depends on the key, and would read a quorum
			soon(c.t, "the partitions to settle", func() bool { return n.Coordination.Unsettled() == 0 })
		}
		if err := n.Storage.Compact(); err != nil {
			c.t.Fatal(err)
		}
		read -= n.Storage.Metrics().Cache.Misses
	}
	for i := range coldKeys {
		name := fmt.Appendf(nil, "{a}%d", i)
		r := op.Request{Op: o, Key: name, Args: [][]byte{name, bigString(0).Value}, Levels: op.Levels{R: op.All, W: op.All, Mode: c.mode}}
		if err := c.nodes[0].Requests.Do(c.t.Context(), &r); err != nil {
			c.t.Fatal(o.Name, err)
		}
	}
	for _, n := range c.nodes {
		read += n.Storage.Metrics().Cache.Misses
	}
	return float64(read) / float64(len(c.nodes)*coldKeys)
}

// records returns the records of a node, after it has compared their sum and size with what the writes have counted.
func (c *coldFleet) records(n *Node) (all [][]byte) {
	slot, want := ring.TokenOf(0, []byte("{a}")).Slot(), tally.Row{}
	for i := range coldKeys {
		name := fmt.Appendf(nil, "{a}%d", i)
		stored := key.AppendUser(nil, uint64(ring.TokenOf(0, name)), 0, name)
		record, _, err := n.Storage.Get(nil, stored)
		if err != nil {
			c.t.Fatal(err)
		}
		want[tally.Check] ^= int64(replica.Sum(stored, record))
		all, want[1] = append(all, record), want[1]+int64(len(stored)+len(record))
	}
	size, _ := n.Replica.Bytes(slot, slot)
	if got, exact := n.Storage.Tally(int(slot)); got[tally.Check] != want[tally.Check] || got[1] != want[1] || size != want[1] || !exact {
		c.t.Errorf("the tally is %v and the size %d, want %v", got[:2], size, want[:2])
	}
	return all
}

// failOver gives all keys the context of another writer.
func (c *coldFleet) failOver() {
	for _, n := range c.nodes {
		for i, record := range c.records(n) {
			var o vclock.Object
			if err := o.Decode(record); err != nil {
				c.t.Fatal(err)
			}
			o.Context.Add(vclock.Dot{Node: 1, Time: 1})
			name := fmt.Appendf(nil, "{a}%d", i)
			stored := key.AppendUser(nil, uint64(ring.TokenOf(0, name)), 0, name)
			if err := n.Replica.Repair([]replica.Record{{Key: stored, Value: o.Append(nil)}}, 0); err != nil {
				c.t.Fatal(err)
			}
		}
	}
}

func TestOverwritesReadNoValues(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
			t.Run(fmt.Sprint(size, " ", mode), func(t *testing.T) {
				t.Parallel()
				c := openCold(t, size, mode)
				c.round(opExpiring)
				if mode == op.Sloppy {
					c.failOver()
				}
				before := c.records(c.nodes[0])
				if share := c.round(opRefuse); share < 0.3 {
					t.Errorf("writes that need the values missed the cache %.2f times each", share)
				}
				for _, n := range c.nodes {
					for i, record := range c.records(n) {
						if !bytes.HasSuffix(record, before[i][len(before[i])-bigValue:]) {
							t.Fatalf("a write without effect has changed key %d", i)
						}
					}
				}
				c.round(opReplace)
				for _, o := range []*op.Op{opExpiring, opReplace, opRemove} {
					// A block has the references to some 30 values, and a write misses it up to three times.
					if share := c.round(o); share > 0.2 {
						t.Errorf("%s missed the cache %.2f times for each value", o.Name, share)
					}
				}
				for _, n := range c.nodes {
					c.records(n)
				}
			})
		}
	}
}
