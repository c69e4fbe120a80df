package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/config/profile"
)

// A client of Redis Cluster sends some commands to every master, and adds up what they do. So with the profile
// redis-cluster a node acts as the master of a shard: only for the slots under which CLUSTER SLOTS lists it.

// IsShard reports whether a session sees its node as the master of a shard.
func (e *Env) IsShard(s *Session) bool {
	return e.Redirects && !s.Single && e.profile() == profile.RedisCluster
}

func (c *Ctx) isShard() bool { return c.Env.IsShard(c.Session) }

// ownSlot returns a slot as a list, which is empty if it belongs to another shard.
func (c *Ctx) ownSlot(slot int) []ring.SlotRange {
	one := ring.SlotRange{First: ring.Slot(slot), Last: ring.Slot(slot)}
	has := func(r ring.SlotRange) bool { return r.First <= one.First && one.Last <= r.Last }
	if c.isShard() && !slices.ContainsFunc(c.slots(), has) {
		return nil
	}
	return []ring.SlotRange{one}
}

const textShardFlush = "ERR a master flushes its slots key by key, which a transaction cannot do: flush outside of MULTI"

// sharesSlots reports whether the node is a shard beside other masters.
func (c *Ctx) sharesSlots() bool {
	return c.isShard() && !slices.Equal(c.slots(), ring.AllSlots())
}

// opFlushKey deletes a key as a flush does, without a keyspace event.
var opFlushKey = &op.Op{Name: "flush-key", Write: true, Idempotent: op.Always, Outline: true, Run: func(c *op.Call) {
	if c.Exists {
		c.Delete()
	}
}}

// errSlotsMoved is not TRYAGAIN, on which a client would repeat the flush at this master only.
var errSlotsMoved = errors.New("slots have changed their masters during the flush, so keys may be left: reload the slots, and flush all masters again")

// flushShard is Topology.FlushDB for the slots of this master. A client flushes the masters in turn, and would miss a slot
// that moves to one that is done. So every master checks all slots, and not only its own.
func (c *Ctx) flushShard(ctx context.Context, db int) error {
	before := c.clusterView()
	if err := c.flushSlots(ctx, db, c.slots()); err != nil {
		return fmt.Errorf("%w; the flush may have deleted some keys: repeat it", err)
	}
	if !slices.EqualFunc(before.nodes, c.clusterView().nodes, func(a, b viewNode) bool { return slices.Equal(a.slots, b.slots) }) {
		return errSlotsMoved
	}
	return nil
}

// flushSlots deletes the keys one by one, because a horizon holds for a whole database.
func (c *Ctx) flushSlots(ctx context.Context, db int, slots []ring.SlotRange) error {
	dbs := []uint8{uint8(db)}
	if len(slots) == 0 {
		return nil
	}
	if db < 0 {
		dbs = c.databasesWithData(ctx, keyspace.Query{Slots: slots, Levels: c.Env.LevelsIn(0, c.levels())})
	}
	for _, db := range dbs {
		for q := (keyspace.Query{DB: db, Count: keysPage, Slots: slots, Levels: c.Env.LevelsIn(db, c.levels())}); ; {
			page, err := c.Env.Keys.Scan(ctx, q)
			if err == nil {
				err = c.flushKeys(ctx, db, page.Keys, q.Levels)
			}
			if err != nil {
				return err
			}
			if q.Cursor = page.Cursor; q.Cursor == 0 {
				break
			}
		}
	}
	return nil
}

func (c *Ctx) flushKeys(ctx context.Context, db uint8, keys [][]byte, levels op.Levels) error {
	errs, args := make([]error, len(keys)), [][]byte{[]byte(opFlushKey.Name)}
	var wg sync.WaitGroup
	for i, key := range keys {
		r := &op.Request{Op: opFlushKey, DB: db, Key: key, Args: args, Proto: 2, Levels: levels, Client: c.Session.ID, IsCounted: true}
		wg.Go(func() { errs[i] = c.Env.Requests.Do(ctx, r) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}
