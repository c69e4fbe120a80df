package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/op"
)

// The commands on a Bloom filter. Op.Value is their item.
const addToFilter, askFilter = "bf.insert", "bf.exists"

// mayAddFilters gives a quarter of the runs Bloom filters, which get about a third of the operations.
func (c *Config) mayAddFilters(always bool) {
	if isDrawn := rand.New(rand.NewPCG(c.Seed, 42)).IntN(4) == 0 || always; !isDrawn || c.Clients == 0 {
		return
	}
	commands, quorum := []string{addToFilter, addToFilter, addToFilter, askFilter}, []op.Level{op.Quorum}
	strict := KeySpec{Name: "filter-strict", Commands: commands, R: quorum, W: quorum, Mode: Strictly, Check: Filtered}
	merging := strict
	if merging.Name = "filter"; !c.StrictOnly {
		merging.Mode = Sloppily
	}
	if c.PerCentre > 1 {
		merging.R, merging.W = localQuorum, localQuorum
	}
	deleted := merging
	deleted.Name, deleted.Commands = "filter-deleted", append(slices.Repeat(commands, 3), "del")
	c.Keys = slices.Concat(c.Keys, slices.Repeat([]KeySpec{strict, merging, deleted}, 1+len(c.Keys)/8))
}

// filterArgs draws the item of an operation, and returns the arguments after the key. Some filters grow at once, and
// others have pages. Nodes that create one concurrently give it different shapes.
func (c *client) filterArgs(o *Op) []string {
	o.Value = fmt.Sprint("item", o.ID)
	if earlier := (&Result{History: c.w.history}).ops(o.Key); o.Command == askFilter || c.rand.IntN(4) == 0 {
		o.Value = cmp.Or(earlier[c.rand.IntN(len(earlier))].Value, o.Value)
	}
	if o.Command == askFilter {
		return []string{o.Value}
	}
	return []string{"capacity", []string{"1", "3", "500", "5000"}[c.rand.IntN(4)], "error", "0.001", "items", o.Value}
}

// askFilters asks all replicas for each acknowledged item.
func (w *World) askFilters() bool {
	for _, add := range w.history {
		if add.Command != addToFilter || add.Outcome != Acknowledged {
			continue
		}
		m := w.anyUp(w.rand.Uint64())
		o := w.clients[0].begin(m, askFilter, add.Key, op.Levels{R: op.All, Mode: op.Sloppy})
		o.Value = add.Value
		if w.clients[0].send(m, o, []string{askFilter, o.Key, o.Value}); !w.await(time.Minute, "a last lookup", func() bool { return o.Return != 0 }) {
			return false
		}
		if o.Outcome != Acknowledged {
			w.fail("available", "filter %s cannot be read at R=all: %v", o.Key, o.Err)
		}
	}
	return true
}

// CheckFiltered checks that a filter denies no acknowledged item, unless a DEL may be later by the clocks of the nodes.
// That holds for the lookups of askFilters, and for all strict ones unless a disk has lost data.
func (r *Result) CheckFiltered(key string) error {
	const skew = time.Second
	ops := r.ops(key)
	for _, read := range ops {
		seesAll := read.Levels.R == op.All || read.Levels.Mode == op.Strict && r.Lost == 0
		denies := read.Command == askFilter && read.Outcome == Acknowledged && read.Reply.Text != "1"
		if !denies || !seesAll {
			continue
		}
		for _, add := range ops {
			mayRemove := func(o *Op) bool {
				mayBeLater := o.Outcome == Unknown || o.Outcome == Acknowledged && o.Done+skew > add.At
				return o.Command == "del" && mayBeLater
			}
			isAdded := add.Command == addToFilter && add.Outcome == Acknowledged && add.Value == read.Value
			if isAdded && add.Return < read.Call && !slices.ContainsFunc(ops, mayRemove) {
				return fmt.Errorf("filter %s: operation %d denies %q, which operation %d has added", key, read.ID, read.Value, add.ID)
			}
		}
	}
	return nil
}
