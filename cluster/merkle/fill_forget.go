package merkle

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
)

// lostInAllCopies reports whether damage has cost all whole copies records of the same keys, or may
// have. Reads of those keys are errors at every replica until an operator decides to go on without
// them. A fill would not help: the copy would answer no reads at all until then.
func (k *Keeper) lostInAllCopies(r *ring.Ring, n ring.Partition, o *sources) bool {
	spans := k.lost(r, n)
	for id, s := range o.states {
		if o.whole() > 0 && !s.whole() {
			continue
		}
		left, err := k.notLostAt(k.ctx, n, spans, id, s)
		if err != nil {
			return true // the next call will tell
		}
		spans = without(spans, left)
	}
	k.mu.Lock()
	p := &k.parts[n]
	news := len(spans) > 0 && !p.lostEverywhere
	p.lostEverywhere = len(spans) > 0
	k.mu.Unlock()
	if news {
		k.setReason(n, errLostInAllCopies)
		k.o.Logger.Error().Uint16("partition", uint16(n)).Msg(errLostInAllCopies.Error())
	}
	return len(spans) > 0
}

var errMostCopiesDamaged = errors.New("most replicas are damaged, so acknowledged writes may be missing; " +
	"kvstore repair --forget-lost goes on with what is left")

// IsSalvaged reports whether damage may have cost this copy any record, and no operator has accepted that.
func (k *Keeper) IsSalvaged(n ring.Partition) bool {
	r := k.o.Ring()
	return r == nil || int(n) >= r.Q || k.isSalvaged(r, n)
}

func (k *Keeper) isSalvaged(r *ring.Ring, n ring.Partition) bool {
	return !k.partitionState(n).forgetLost && coversPartition(r, n, k.lost(r, n))
}

func coversPartition(r *ring.Ring, n ring.Partition, spans []span) bool {
	return len(without([]span{leavesOf(r, n).tokens()}, spans)) == 0
}

// checkDamagedCopies returns an error while a damaged copy must not be filled. It is for a copy that may have lost any
// record, by a damaged log or a missing table. If a majority has such a loss, no other replica may have a write that they
// have acknowledged, so an operator has to decide. A fill clears the evidence. So it also waits for the absent replicas
// that could complete that majority.
func (k *Keeper) checkDamagedCopies(ctx context.Context, r *ring.Ring, n ring.Partition, o *sources) error {
	if o.living == 0 || !k.isSalvaged(r, n) {
		return nil
	}
	damaged, absent, majority := 1, o.living-len(o.states), len(r.Replicas(n))/2+1
	for id, s := range o.states {
		if s.whole() {
			continue
		}
		lost, err := k.lostAt(ctx, n, id, s)
		if err != nil {
			return fmt.Errorf("node %s: %w", k.o.Peers.Name(id), err)
		}
		if coversPartition(r, n, lost) {
			damaged++
		}
	}
	switch {
	case damaged >= majority:
		if text := errMostCopiesDamaged.Error(); k.partitionState(n).reason != text {
			k.o.Logger.Error().Uint16("partition", uint16(n)).Msg(text)
		}
		return errMostCopiesDamaged
	case damaged+absent >= majority:
		return fmt.Errorf("too few replicas are known to be undamaged: %w", o.failure)
	}
	return nil
}

// notLostAt returns the parts of spans that another copy has not lost.
func (k *Keeper) notLostAt(ctx context.Context, n ring.Partition, spans []span, id ring.NodeID, s state) ([]span, error) {
	lost, err := k.lostAt(ctx, n, id, s)
	return without(spans, lost), err
}

// lostAt returns the spans that another copy has lost.
func (k *Keeper) lostAt(ctx context.Context, n ring.Partition, id ring.NodeID, s state) ([]span, error) {
	if !s.damaged() {
		return nil, nil
	}
	return k.requestLost(ctx, opLost, n, id)
}

// requestLost requests the spans of a partition in which damage has cost another copy records.
func (k *Keeper) requestLost(ctx context.Context, op byte, n ring.Partition, id ring.NodeID) (lost []span, err error) {
	answer, err := k.ask(ctx, id, binary.BigEndian.AppendUint16([]byte{op}, uint16(n)), new(Tally))
	if err != nil {
		return nil, err
	}
	m := &reader{codec.NewReader(answer)}
	for m.More() {
		lost = append(lost, m.span())
	}
	return lost, m.err()
}

func (k *Keeper) serveLost(r *ring.Ring, op byte, m *reader) (out []byte, err error) {
	n := ring.Partition(m.Uint16())
	if m.Failed() || int(n) >= r.Q {
		return nil, errMalformed
	}
	lost := k.lost(r, n)
	if op == opForget && (len(lost) > 0 || k.isUnrestored()) {
		k.mu.Lock()
		p := &k.parts[n]
		p.forgetLost, p.mayBeginEmpty = p.forgetLost || len(lost) > 0, p.filling
		k.mu.Unlock()
		k.wakeUp(wakeFill)
	}
	for _, s := range lost {
		out = appendSpan(out, s)
	}
	return out, nil
}

// forget makes all replicas of a partition go on without the records that all of them have lost,
// and waits until they do.
func (k *Keeper) forget(ctx context.Context, r *ring.Ring, n ring.Partition) error {
	for damaged, again := false, true; again; {
		again = false
		anyWhole := false
		for _, id := range r.Replicas(n) {
			s, lost, err := k.stateOf(r, n), k.lost(r, n), error(nil)
			if id == k.o.Self {
				_, err = k.serveLost(r, opForget, &reader{codec.NewReader(binary.BigEndian.AppendUint16(nil, uint16(n)))})
			} else if lost, err = k.requestLost(ctx, opForget, n, id); err == nil {
				s, err = k.stateAt(ctx, id, n)
			}
			if err != nil {
				return fmt.Errorf("node %s: %w", k.o.Peers.Name(id), err)
			}
			damaged = damaged || len(lost) > 0
			again = again || len(lost) > 0 || damaged && !s.whole()
			anyWhole = anyWhole || s.whole()
		}
		damaged, again = damaged || !anyWhole, again || !anyWhole
		if again && !work.Sleep(ctx.Done(), fillAgain) {
			return ctx.Err()
		}
	}
	return nil
}
