package replog_test

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/key"
)

// This is replog.Stores in its simplest form.

func (p *process) peer(id ring.NodeID) (*process, error) {
	other := p.c.at(int(id) - 1)
	if other == nil || other.isCutOff.Load() || p.isCutOff.Load() {
		return nil, errUnreachable
	}
	return other, nil
}

func (p *process) Ask(ctx context.Context, id ring.NodeID, question []byte) ([]byte, error) {
	other, err := p.peer(id)
	if err != nil {
		return nil, err
	}
	return other.logs.Serve(ctx, p.id, question)
}

func (p *process) Compare(ctx context.Context, partition ring.Partition, with ring.NodeID) error {
	p.c.wholeComparisons.Add(1)
	return p.CompareTokens(ctx, partition, with, []ring.Token{0}, ring.TokenEnd)
}

func (p *process) CompareTokens(ctx context.Context, _ ring.Partition, with ring.NodeID, firsts []ring.Token, width ring.Token) error {
	other, err := p.peer(with)
	if err != nil || p.c.comparesNot.Load() {
		return errUnreachable
	}
	var records []replica.Record
	for _, first := range firsts {
		err = errors.Join(err, engine.Store{DB: other.db}.Scan(key.AppendToken(nil, uint64(first)), key.AppendToken(nil, uint64(first+width)), func(k, record []byte) bool {
			records = append(records, replica.Record{Key: bytes.Clone(k), Value: bytes.Clone(record)})
			return true
		}))
	}
	p.c.comparedRecords.Add(int64(len(records)))
	if takes, _ := p.takesRepairOf(ctx, other); err != nil || !takes {
		return errUnreachable
	}
	return p.replica.Repair(records, 0)
}

func (p *process) takesRepairOf(ctx context.Context, other *process) (bool, error) {
	reflects, err := other.Reflects()
	if err != nil {
		return false, err
	}
	return p.opened.Load().TakesRepair(ctx, reflects)
}

func (*process) IsSalvaged(ring.Partition) bool { return false }

func (p *process) Pull(ctx context.Context, _ replica.Key, from ring.NodeID) error {
	return p.Compare(ctx, partition, from)
}

func (p *process) WantLeader(ring.Partition) { p.wants.Add(1) }

// jump lets a machine fall behind the leader's tail, and holds up the comparisons.
func (c *cluster) jump(i int) *process {
	c.comparesNot.Store(true)
	c.machines[i].isCutOff.Store(true)
	c.at(0).setMany("key", 300, 1000)
	c.machines[i].isCutOff.Store(false)
	if settle(); !c.at(i).Status().HasHole {
		c.Fatalf("machine %d has not jumped", i)
	}
	return c.at(i)
}

var shortTail = settings{limits: replog.Limits{Tail: 64 << 10, Window: 16 << 10}}

func TestComparisonClosesAHole(t *testing.T) {
	eachPolicy(t, shortTail, func(c *cluster) {
		behind := c.jump(2)
		if _, err := behind.Sync(); err != raft.ErrHole || behind.wants.Load() == 0 {
			c.Errorf("with a hole a sync gets %v, and a leader was wanted %d times", err, behind.wants.Load())
		}
		c.machines[1].kill()
		c.at(0).set("acknowledged by the follower with the hole", "value")
		c.comparesNot.Store(false)
		c.expectEqual(301)
	})
}

func TestLeaderWithAHoleServesAfterItsComparison(t *testing.T) {
	runCluster(t, shortTail, func(c *cluster) {
		c.jump(2)
		c.machines[0].kill()
		c.machines[2].kill()
		c.machines[2].start()
		leader := c.appoint(2)
		if settle(); leader.Status().IsServing {
			c.Error("a replica with a hole serves")
		}
		c.comparesNot.Store(false)
		c.expectEqual(300)
		leader.set("key", "value")
	})
}

func TestOnlyAStoreWithAHoleTakesRecordsAheadOfItsLog(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader, late := c.at(0), c.at(2)
		takes := func() bool {
			takes, err := late.takesRepairOf(c.Context(), leader)
			c.must(err)
			return takes
		}
		if !takes() {
			c.Error("a store refuses the records of its own index")
		}
		late.isCutOff.Store(true)
		leader.set("key", "value")
		if settle(); takes() {
			c.Error("a store without a hole gets ahead of its log")
		}
		if late.OpenHole(); !takes() {
			c.Error("a store with a hole refuses records")
		}

		// The comparison succeeds, but the log hears nothing.
		isLost := func(to ring.NodeID, _ *wire.Message) bool { return to == late.id }
		leader.loses.Store(&isLost)
		late.isCutOff.Store(false)
		if settle(); !late.Status().HasHole || late.stored("key") != "value" {
			c.Errorf("a store that is ahead of its log has %+v", late.Status())
		}
		leader.loses.Store(nil)
		c.expectEqual(1)
	})
}

func TestReplicaAgreesToAHorizonOnceItHasAppliedIt(t *testing.T) {
	runCluster(t, shortTail, func(c *cluster) {
		leader, follower, withHole := c.at(0), c.at(1), c.jump(2)
		run, err := leader.Admit(c.term, partitions)
		c.must(err)
		horizon, err := follower.clock.Now()
		c.must(err)
		if follower.HasAgreed(horizon) || !follower.Agree(c.Context(), horizon) {
			c.Error("a follower agrees without the entry, or not at all")
		}
		if _, err := run.Propose([]byte("an effect from before the horizon")); err != raft.ErrBeforeHorizon {
			c.Errorf("an earlier run gets %v", err)
		}
		leader.set("later", "value")
		if settle(); withHole.Agree(c.Context(), horizon) {
			c.Error("a replica with a hole agrees")
		}
		follower.isCutOff.Store(true)
		if follower.Agree(c.Context(), horizon+1) {
			c.Error("a follower agrees without a leader")
		}
	})
}
