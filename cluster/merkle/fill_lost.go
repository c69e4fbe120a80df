package merkle

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"kvstore/cluster/internal/pace"
	"kvstore/cluster/ring"
)

// findLost repairs what damage has cost the copies of this node, and reports whether there is any damage. A copy
// answers for its other keys meanwhile.
func (k *Keeper) findLost() (damaged bool) {
	r := k.o.Ring()
	k.noteDamage(r)
	if r == nil || len(k.o.Store.Lost(leafRange{0, Leaves}.tokens().bounds())) == 0 {
		return false
	}
	for n := range ring.Partition(r.Q) {
		if !concerns(r, n, k.o.Self) || k.partitionState(n).filling || len(k.lost(r, n)) == 0 {
			continue
		}
		if err := k.repairLost(pace.Urgent(k.ctx), r, n); err != nil {
			k.setReason(n, err)
		}
	}
	return true
}

// repairLost repairs the losses of a copy in place. It starts a fill for those that cannot be repaired so.
func (k *Keeper) repairLost(ctx context.Context, r *ring.Ring, n ring.Partition) error {
	o := k.repairValues(ctx, r, n)
	for lost := k.lost(r, n); len(lost) > 0; {
		if err := k.repairSpans(ctx, r, n, o); err != nil {
			return err
		}
		left := k.lost(r, n)
		switch {
		case !slices.Equal(left, lost):
			lost = left
		case k.mayFill(r, n, o):
			return k.startFill(n, o.horizon)
		default:
			return nil
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.parts[n].lostEverywhere, k.parts[n].forgetLost = false, false
	return nil
}

// mayFill reports whether a damaged copy may stop answering for a fill. The other replicas must be able to complete
// that fill. If one of them is being filled from a whole copy, it goes first, because quorums need this copy so long.
func (k *Keeper) mayFill(r *ring.Ring, n ring.Partition, o *sources) bool {
	switch {
	case k.partitionState(n).forgetLost:
		return o.suffice()
	case o.living == 0:
		return false
	case o.usableNow() >= o.needToAnswer:
		return true
	case o.usableNow() > 0 && o.whole() < len(o.states):
		return false
	}
	return o.all() && !k.lostInAllCopies(r, n, o)
}

// needsOperator returns errLostInAllCopies while that keeps a fill from beginning.
func (k *Keeper) needsOperator() error {
	r := k.o.Ring()
	for n := ring.Partition(0); r != nil && int(n) < r.Q; n++ {
		if k.partitionState(n).lostEverywhere && len(k.lost(r, n)) > 0 {
			return errLostInAllCopies
		}
	}
	return nil
}

// Damaged reports that records were lost; see Store.Lost. The keeper checks for them soon.
func (k *Keeper) Damaged() { k.wakeUp(wakeFill) }

// lost returns the spans of a partition in which records are lost, extended to whole tokens.
func (k *Keeper) lost(r *ring.Ring, n ring.Partition) (spans []span) {
	whole := leavesOf(r, n).tokens()
	for _, l := range k.o.Store.Lost(whole.bounds()) {
		s := span{max(whole.lo, tokenUpTo(l[0])), min(whole.hi, paddedToken(l[1])+1)}
		if s.lo < s.hi {
			spans = append(spans, s)
		}
	}
	return spans
}

// paddedToken returns the token at the start of a bound. The engine shortens bounds, also to less than a token.
func paddedToken(bound []byte) ring.Token {
	var token [8]byte
	copy(token[:], bound)
	return ring.Token(binary.BigEndian.Uint64(token[:]))
}

// tokenUpTo returns the last token whose keys begin at or before a bound. A short bound precedes its padded token.
func tokenUpTo(bound []byte) ring.Token {
	t := paddedToken(bound)
	if len(bound) < 8 && t > 0 {
		t--
	}
	return t
}

// lostRecoverable reports whether damage has cost a copy records that another replica may have. If
// there is no other replica, the remaining data is all there is.
func (k *Keeper) lostRecoverable(r *ring.Ring, n ring.Partition) bool {
	return len(k.lost(r, n)) > 0 && slices.ContainsFunc(r.Replicas(n), func(id ring.NodeID) bool {
		m := r.Member(id)
		return id != k.o.Self && m != nil && m.State != ring.Removed
	})
}

// restoreLost restores the records that other replicas have of lost spans, so that they do not
// appear deleted to a copy that is made clean by this one. Data that was copied before may be among
// the losses. So everything is copied again, which also removes outdated values that came from
// unclean copies or were uncovered below lost records.
func (k *Keeper) restoreLost(ctx context.Context, r *ring.Ring, n ring.Partition, spans []span, o *sources) error {
	if err := k.salvageCollections(spans); err != nil {
		return err
	}
	if len(spans) > 0 {
		if err := k.pullLost(ctx, n, spans, o); err != nil {
			return fmt.Errorf("restore damaged records: %w", err)
		}
		k.discardProgress(n)
		k.o.Requests.NoteLostRecords(n)
		if err := k.clearLost(spans); err != nil {
			return err
		}
	}
	return k.makeExact(ctx, leavesOf(r, n))
}

// salvageCollections makes the large collections of spans go on without their lost pages.
func (k *Keeper) salvageCollections(spans []span) error {
	for _, s := range spans {
		if err := k.o.Store.SalvageCollections(s.lo, s.hi); err != nil {
			return fmt.Errorf("salvage damaged collections: %w", err)
		}
	}
	return nil
}

// clearLost ends the losses of spans.
func (k *Keeper) clearLost(spans []span) error { return k.o.Store.ClearLost(boundsOf(spans)) }

// pullLost copies the records of lost spans: from one whole replica, or if there is none, from all
// others, each without its own losses. The sound ones come last. Older data in the spans, and what
// came from the others, yields to theirs.
func (k *Keeper) pullLost(ctx context.Context, n ring.Partition, spans []span, o *sources) (failure error) {
	whole, gone := o.whole() > 0, spans
	for _, sound := range []bool{false, true} {
		for id, s := range o.states {
			if s.sound() != sound || whole && !s.whole() {
				continue
			}
			has, err := spans, error(nil)
			if !whole {
				has, err = k.notLostAt(ctx, n, spans, id, s)
			}
			c := k.newPair(n, id, s)
			c.deathHorizon, c.moved, c.differing = k.partitionState(n).collected, k.addCopied, make(map[uint32]bool)
			if sound {
				c.replaceUpTo, c.replaceMissing = o.horizon, true
			}
			if whole && unfit(s) == nil {
				has, err = c.narrow(ctx, spans)
			}
			for _, lost := range has {
				err = errors.Join(err, c.pull(ctx, lost))
			}
			if err == nil && whole {
				return nil
			}
			gone = without(gone, has)
			failure = errors.Join(failure, err)
		}
	}
	if failure == nil && len(gone) > 0 {
		k.o.Logger.Error().Uint16("partition", uint16(n)).Int("ranges", len(gone)).Msg("going on without records that every replica has lost")
	}
	return failure
}
