package merkle

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"kvstore/cluster/ring"
)

// findLost repairs lost values.
// It starts to fill partitions in which damage has cost other records, once enough other replicas
// are reachable to complete the fill. Until then the copy answers what it still can. findLost
// reports whether there is any damage.
func (k *Keeper) findLost() (damaged bool) {
	r := k.o.Ring()
	if r == nil || len(k.o.Store.Lost(leafRange{0, Leaves}.tokens().bounds())) == 0 {
		return false
	}
	for p := range r.Q {
		n := ring.Partition(p)
		if !concerns(r, n, k.o.Self) || k.partitionState(n).filling || len(k.lost(r, n)) == 0 {
			continue
		}
		o := k.repairValues(k.ctx, r, n)
		if len(k.lost(r, n)) == 0 {
			continue
		}
		if forgets := k.partitionState(n).forgetLost; o.need == 0 && !forgets || o.usableNow() < o.need && (!o.all() || !forgets && k.lostInAllCopies(r, n, o)) {
			continue
		}
		if err := k.startFill(n, o.horizon); err != nil {
			k.setReason(n, err)
		}
	}
	return true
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
	for _, s := range spans {
		if err := k.o.Store.SalvageCollections(s.lo, s.hi); err != nil {
			return fmt.Errorf("salvage damaged collections: %w", err)
		}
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

// clearLost ends the losses of spans.
func (k *Keeper) clearLost(spans []span) error {
	ranges := make([][2][]byte, len(spans))
	for i, s := range spans {
		ranges[i][0], ranges[i][1] = s.bounds()
	}
	return k.o.Store.ClearLost(ranges)
}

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
