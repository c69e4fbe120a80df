package command

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/resp"
)

// swapCommand returns SWAPDB. The database is part of where a key is stored, so the keys are copied.
// A name has the same slot in both, so even a sloppy commit that fails swaps each name whole or not at all.
func (m *mover) swapCommand() *Command {
	return &Command{
		Name: "swapdb", Databases: argumentsFrom(1), Arity: 3, Flags: Write | Fast, Since: "4.0.0", Categories: CatKeyspace | CatDangerous,
		Complexity: "O(N) in the size of both databases",
		Summary:    "Exchanges the keys of two small databases by copying them in one transaction.",
		Args:       []Arg{integerArg("index1"), integerArg("index2")},
		Atomic:     m.swap, OpenKeys: true,
	}
}

func (m *mover) swap(c *Ctx) {
	var dbs [2]int64
	for i, which := range []string{"first", "second"} {
		n, ok := resp.ParseInt64(c.Args[1+i])
		if dbs[i] = n; !ok || n < math.MinInt32 || n > math.MaxInt32 {
			c.Error("ERR invalid " + which + " DB index")
			return
		}
	}
	first, text := c.Env.database(dbs[0])
	second, otherText := c.Env.database(dbs[1])
	switch text = cmp.Or(text, otherText); {
	case c.redirects():
		c.Error("ERR SWAPDB is not allowed in cluster mode")
	case text != "":
		c.Error(text)
	case dbs[0] == dbs[1]:
		c.OK()
	case c.Tx.Detach() == nil:
		c.Err = m.swapKeys(c, first, second)
		c.OK()
	}
}

// swapKeys reads each name in both databases, and writes it to the other one.
func (m *mover) swapKeys(c *Ctx, a, b uint8) error {
	names, err := namesIn(c, a, b)
	if err != nil {
		return err
	}
	var reads, writes []op.Step
	for _, name := range names {
		key := []byte(name)
		reads = append(reads, op.Step{Op: m.fetch, DB: a, Key: key}, op.Step{Op: m.fetch, DB: b, Key: key})
	}
	if err := c.Tx.do(reads); err != nil {
		return err
	}
	const noEvent = "move-swap" // see notifyMove
	for i, read := range reads {
		write := op.Step{Op: m.drop, DB: read.DB, Key: read.Key, Args: dropArgs(noEvent, read.Out)}
		other, siblings := m.cutSiblings(reads[i^1].Out)
		if len(other) > 0 {
			if write.Op, write.Args, err = m.storing(noEvent, other); err != nil {
				return err
			}
		}
		writes = append(writes, write)
		for _, args := range siblings {
			writes = append(writes, op.Step{Op: m.storeSibling, DB: read.DB, Key: read.Key, Args: args})
		}
	}
	return c.Tx.do(writes)
}

// namesIn returns the distinct names in some databases, if a transaction can use them in each.
func namesIn(c *Ctx, dbs ...uint8) ([]string, error) {
	paused, err := c.beginListing(true)
	if err != nil {
		return nil, err
	}
	defer func(selected uint8) { c.Session.DB = selected }(c.Session.DB)
	names, size := make(map[string]bool), 0
	for _, c.Session.DB = range dbs {
		if err := c.eachPage(c.Tx.Context(), paused, keyspace.Query{Slots: ring.AllSlots()}, func(keys [][]byte) error {
			for _, key := range keys {
				names[string(key)], size = true, size+len(key)
			}
			if len(names)*len(dbs) > op.MaxTxnKeys || size > op.MaxTxnBytes {
				return op.TooLargeError(paused != nil)
			}
			return nil
		}); err != nil {
			return nil, err
		}
	}
	return slices.Sorted(maps.Keys(names)), nil
}
