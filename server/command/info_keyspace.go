package command

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/key"
)

const (
	// keyspaceTimeout limits the time that INFO spends on counting keys. After that it shows an estimate.
	// DBSIZE waits longer.
	keyspaceTimeout = 200 * time.Millisecond
	// keepCountsFor is how old the counts of a large cluster may be. A count asks every node, and many
	// clients send INFO whenever they connect.
	keepCountsFor = 5 * time.Second
)

// keptCounts is the result of a count of all slots.
type keptCounts struct {
	at     time.Time
	counts []replica.Keys
}

func infoKeyspace(ctx context.Context, c *Ctx, w *infoWriter) {
	counts, err := c.countForInfo(ctx)
	if err != nil && c.Env.Topology.Ring() != nil { // no lines would say that all keys are gone
		counts = c.Env.Keys.Estimate(keyspace.Query{Slots: c.slots()})
		defer w.flag("keys_estimated", true)
	}
	for db, n := range counts {
		if n.Living > 0 {
			w.line("db"+strconv.Itoa(key.DatabaseNumber(uint8(db))), fmt.Sprintf("keys=%d,expires=%d,avg_ttl=%.0f", n.Living, n.Expiring, n.Left/float64(max(n.Expiring, 1))))
		}
	}
}

// countForInfo returns the counts of all databases. A client that names the section gets new ones.
func (c *Ctx) countForInfo(ctx context.Context) ([]replica.Keys, error) {
	r, kept := c.Env.Topology.Ring(), &c.Env.Stats.keptCounts
	isKept := r != nil && len(r.Members) > ring.FewMembers && !c.redirects()
	isNamed := slices.ContainsFunc(c.Args, func(arg []byte) bool { return bytes.EqualFold(arg, []byte("keyspace")) })
	if last := kept.Load(); isKept && !isNamed && last.isRecent() {
		return last.counts, nil
	}
	ctx, cancel := context.WithTimeout(ctx, keyspaceTimeout)
	defer cancel()
	began := time.Now()
	counts, err := c.Env.Keys.CountAll(ctx, keyspace.Query{Slots: c.slots(), Levels: c.levels()})
	if err == nil && isKept {
		kept.Store(&keptCounts{began, counts})
	}
	return counts, err
}

func (k *keptCounts) isRecent() bool { return k != nil && time.Since(k.at) < keepCountsFor }
