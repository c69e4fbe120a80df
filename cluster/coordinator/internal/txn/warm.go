package txn

import (
	"bytes"
	"slices"
	"time"

	"kvstore/cluster/coordinator/internal/progress"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// A run under claims reads the disk key by key, and holds up all that wait for its keys or share its run. So a short
// transaction first brings its records into memory, all at the same time and without a claim, and then starts again.

// maxWarmings bounds those starts. A script may find new keys in each run, and memory may not keep a record.
const maxWarmings = 2

// warming is what a transaction has read ahead.
type warming struct {
	warmings int
	warmedAt time.Time     // zero before the first
	diskTime time.Duration // of the last
}

// noteCold sets cold to the keys of the steps from an index on.
func (b *branch) noteCold(steps []op.Step, from int) {
	for i := from; i < len(steps); i++ {
		s := &steps[i]
		replaces := s.Op.Write && s.Op.MayReplace(s.Args) && !s.Op.DependsOnValue(s.Args)
		b.cold = append(b.cold, replica.Wanted{Key: b.ofSteps[i].key, Whole: !replaces})
	}
	b.cold = slices.DeleteFunc(b.cold, b.c.node.Options.Replica.IsWarm)
}

// warmOrJoin is joinGroup, unless the transaction has to read the disk first.
func (t *txn) warmOrJoin() bool {
	mayWarm := t.tiesAll && t.warmings < maxWarmings
	return mayWarm && t.warm(t.coldKeys()) || t.joinGroup()
}

// coldKeys returns the declared keys whose records are not in memory.
func (t *txn) coldKeys() (cold []replica.Wanted) {
	now := t.c.node.Millis(t.job.Cmd.Began)
	t.programs.Keys(t.job.Cmd.Args, func(db uint8, name []byte) {
		k := replica.Wanted{Key: replica.Key{Token: ring.TokenOf(db, name), DB: db, Name: name}, Whole: true}
		if !t.c.node.Options.Replica.SeemsWarm(k.Key, now) {
			k.Name = bytes.Clone(name)
			cold = append(cold, k)
		}
	})
	return cold
}

// warm reads keys on a goroutine, which then starts the transaction again. After false it has done nothing.
func (t *txn) warm(cold []replica.Wanted) bool {
	if len(cold) == 0 || t.warmings == maxWarmings || !t.routed {
		return false
	}
	c := t.c
	t.job.Keep()
	t.warmings++
	c.open.Add(1)
	started := c.node.Tasks.Go(t.job.Size(), func() { t.warmAndStart(cold); c.open.Add(-1) })
	if !started {
		c.open.Add(-1)
	}
	return started
}

func (t *txn) warmAndStart(cold []replica.Wanted) {
	node, j, began := t.c.node, t.job, time.Now()
	var signs *progress.Run
	if !j.HasLocalClient() {
		signs = node.Progress.Keep(j.Sender(), j.To.Deadline)
	}
	node.Options.Replica.Warm(cold)
	signs.Stop()
	t.warmedAt, t.diskTime = time.Now(), time.Since(began)
	node.NoticePause(t.warmedAt)
	switch j.Excuse(t.diskTime); {
	case signs.IsGivenUp(), j.IsGivenUp():
		t.finish(op.ErrContended)
	case node.View() != j.To.View:
		t.detach()
	default:
		t.start(writes.Routed)
	}
}

// meetsSlowDisk reports whether the replicas are likely to need more than a round trip to read the keys of the branch.
func (b *branch) meetsSlowDisk() bool {
	return b.txn != nil && b.txn.diskTime > max(b.v.RoundTrip(), distant)
}
