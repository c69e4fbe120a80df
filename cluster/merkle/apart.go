package merkle

import (
	"bytes"
	"slices"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// This file has the rules for a cache whose data centres have abandoned each other; see the package comment.

// onSide returns a slightly earlier horizon whose lowest bit tells the two halves of the replicas apart.
func (t *attempt) onSide(r *ring.Ring, horizon hlc.Timestamp) hlc.Timestamp {
	if !t.isApart || horizon < 2 {
		return horizon
	}
	return (horizon-2)&^1 | hlc.Timestamp(flag(slices.Contains(t.absent, slices.Min(r.Replicas(t.p))), 1))
}

// hasLostTo reports whether a horizon is one of the other half, and later than all that this half has collected. The
// copy's agreement says nothing about it then, even if that is later still.
func (p *partition) hasLostTo(collected hlc.Timestamp) bool {
	return p.parted != 0 && collected > p.known() && (collected^p.agreed)&1 != 0
}

// isAfterParting reports whether a whole replica has gone on without others.
func (o *sources) isAfterParting() bool {
	for _, s := range o.states {
		if s.whole() && s.flags&flagParted != 0 {
			return true
		}
	}
	return false
}

func (k *Keeper) evictable() func(name []byte) bool {
	if k.o.Backlog == nil {
		return nil
	}
	return k.o.Backlog.Evictable()
}

// contest belongs to a fill that replaces the data of a cache. The copy may have deleted or overwritten values that
// its source still has. Those keys are evicted, because the source's value must not return.
type contest struct {
	k               *Keeper
	evictable       func(name []byte) bool
	horizon, parted hlc.Timestamp
}

// contestOf returns the contest for a copy that yields up to a horizon, or nil if it needs none.
func (k *Keeper) contestOf(n ring.Partition, horizon hlc.Timestamp) *contest {
	evictable := k.evictable()
	if evictable == nil || horizon == 0 {
		return nil
	}
	return &contest{k, evictable, horizon, k.partitionState(n).parted}
}

// screen replaces the contested ones among records of the source by tombstones. c may be nil.
func (c *contest) screen(records []replica.Record) error {
	if c == nil {
		return nil
	}
	var theirs, held vclock.Object
	for i, r := range records {
		k, err := replica.KeyOf(r.Key)
		if err != nil || theirs.Decode(r.Value) != nil || !c.evictable(k.Name) {
			continue // Repair reports what is malformed
		}
		held.Reset()
		err = c.k.o.Store.ScanLeft(r.Key, append(bytes.Clone(r.Key), 0), func(_, value []byte) bool {
			_ = held.Decode(bytes.Clone(value)) // a damaged record counts as absent
			return false
		})
		if err == nil && c.isContested(&theirs, &held) {
			records[i].Value, err = c.tombstone(&theirs, &held)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isContested reports whether the fill would undo a change of this copy, or one whose tombstone it may have collected.
func (c *contest) isContested(theirs, held *vclock.Object) bool {
	if shown, _ := theirs.Shown(); shown == vclock.TypeNone || theirs.Term|held.Term != 0 {
		return false
	}
	mayHaveHeld := theirs.Oldest() <= c.parted
	if held.Empty() {
		return mayHaveHeld
	}
	return slices.ContainsFunc(held.Siblings, func(s vclock.Sibling) bool {
		hasOldPart := s.Time <= c.horizon || s.Kind == vclock.Edit || mayHaveHeld
		return hasOldPart && !theirs.Context.Covers(s.Dot)
	})
}

// tombstone returns a record that deletes both objects.
func (c *contest) tombstone(theirs, held *vclock.Object) ([]byte, error) {
	var both vclock.Object
	vclock.Merge(&both, theirs, held)
	if err := both.Contest(c.horizon); err != nil {
		return nil, err
	}
	return both.Append(nil), nil
}

// IsOutrun reports whether a copy is being filled because other replicas have collected tombstones without it.
func (k *Keeper) IsOutrun(n ring.Partition) bool {
	return k.partitionState(n).outrun
}
