package merkle

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"kvstore/cluster/ring"
)

const (
	// hintDelay is the delay of rounds after a peer's return, and while hints are replayed, so that
	// hints come first.
	hintDelay = 5 * time.Second
	// retryAfter is the longest time between a round that did not end equal and the next attempt. A
	// short period shortens it.
	retryAfter = time.Minute
	// minCheck is how often a round is checked that is due and cannot begin. New events wake
	// runRounds earlier.
	minCheck = 100 * time.Millisecond
)

// Mark requests a round of a partition soon, because its copies are known to differ. It may be
// called on any node of the ring.
func (k *Keeper) Mark(p ring.Partition) { k.markHere(p, 0) }

const (
	// hurriedDelay is the lowest Delay that operators can set, too.
	hurriedDelay = time.Second
	// hurryFor is the time for the rounds that Hurry requests.
	hurryFor = time.Minute
)

// Hurry requests a round of a partition that removes even young tombstones, because their space is needed.
func (k *Keeper) Hurry(p ring.Partition) {
	k.hurry()
	k.Mark(p)
}

// CollectNow runs such rounds for the partitions of this node whose replicas are all connected. Unlike Shed, it
// abandons no member. This node initiates the rounds, because the usual initiators may be in no hurry.
func (k *Keeper) CollectNow(ctx context.Context) {
	r := k.o.Ring()
	isAbsent := func(id ring.NodeID) bool { return id != k.o.Self && !k.o.Peers.Connected(id) }
	var ps []ring.Partition
	for p := range ring.Partition(r.Q) {
		if r.Holds(p, k.o.Self) && !slices.ContainsFunc(r.Replicas(p), isAbsent) {
			ps = append(ps, p)
		}
	}
	k.hurry()
	k.Round(ctx, k.afterHints(ps))
}

func (k *Keeper) hurry() { k.hurryUntil.Store(time.Now().Add(hurryFor).UnixNano()) }

func (k *Keeper) isHurried() bool { return time.Now().UnixNano() < k.hurryUntil.Load() }

// tombstoneAge returns the age from which a round removes tombstones.
func (k *Keeper) tombstoneAge() time.Duration {
	age := time.Duration(k.delay.Load())
	if k.isHurried() {
		return min(age, hurriedDelay)
	}
	return age
}

// markHere requests a round after a delay.
func (k *Keeper) markHere(n ring.Partition, after time.Duration) {
	at := time.Now().Add(after)
	k.mu.Lock()
	if int(n) < len(k.parts) {
		if p := &k.parts[n]; p.requested.IsZero() || at.Before(p.requested) {
			p.requested = at
		}
	}
	k.mu.Unlock()
	k.wakeUp(wakeRounds)
}

// PeerUp requests rounds of the partitions that this node shares with a returned node. If that is
// this node itself, it requests rounds of all its partitions.
func (k *Keeper) PeerUp(id ring.NodeID) {
	r := k.o.Ring()
	if r == nil {
		return
	}
	after := hintDelay + rand.N(hintDelay/4) // one for all, so that they share a round
	for p := range r.Q {
		if n := ring.Partition(p); r.Holds(n, id) && r.Holds(n, k.o.Self) {
			k.markHere(n, after)
		}
	}
	k.wakeUp(wakeFill)
}

// initiator returns the node that starts the rounds of a partition: the first replica that this
// node can reach. So the work is not done twice.
func (k *Keeper) initiator(r *ring.Ring, p ring.Partition) ring.NodeID {
	for _, id := range r.Replicas(p) {
		if id == k.o.Self || k.o.Peers.Connected(id) {
			return id
		}
	}
	return 0
}

// runRounds runs the regular and the requested rounds.
func (k *Keeper) runRounds() {
	for k.waitFor(wakeRounds, k.untilNext()) {
		due, pass := k.due()
		for p, to := range pass {
			k.passOn(p, to)
		}
		if due = k.afterHints(due); len(due) > 0 {
			k.roundsOf(k.ctx, due, k.isHurried())
		}
		k.o.Jobs.Note("comparing replicas", k.repeatedFailure())
	}
}

// isFailure reports whether a round has ended for another reason than a state that operators see anyway. The errors of
// other nodes arrive as text.
func isFailure(reason string) bool {
	states := []error{errUnreachable, errFilling, errInexact, errDamaged, errMoving, errJumped}
	return reason != "" && !slices.ContainsFunc(states, func(state error) bool { return strings.Contains(reason, state.Error()) })
}

// repeatedFailure returns why the rounds that this node starts keep failing in some partition, or nil. One failure says
// little: the next attempt may be a period away.
func (k *Keeper) repeatedFailure() error {
	r := k.o.Ring()
	if r == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range min(len(k.parts), r.Q) {
		if p := &k.parts[i]; p.failures > 1 && k.initiator(r, ring.Partition(i)) == k.o.Self {
			return fmt.Errorf("partition %d: %s", i, p.reason)
		}
	}
	return nil
}

// afterHints postpones the rounds of partitions to whose replicas any node is replaying hints, and
// returns the others. Hints repair a replica at a fraction of the cost of a comparison, and a round
// beside them would repeat the same work. The delay is bounded by a part of the period: with a
// constant stream of hints, other differences must still be found, and tombstones removed.
func (k *Keeper) afterHints(due []ring.Partition) []ring.Partition {
	r := k.o.Ring()
	if r == nil || len(due) == 0 {
		return due
	}
	handing, _ := k.askHolders(k.ctx, r, opHanding, due, nil) // for a node that does not answer, the round finds the differences
	now := make([]ring.Partition, 0, len(due))
	for i, p := range due {
		if !k.postpone(p, handing[i] || k.o.Requests.ReplayingHints(p)) {
			now = append(now, p)
		}
	}
	return now
}

// postpone postpones the round of a partition while hints are replayed, unless it was postponed for
// too long already.
func (k *Keeper) postpone(n ring.Partition, handing bool) bool {
	now := time.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	p := &k.parts[n]
	switch {
	case !handing, !p.postponed.IsZero() && now.Sub(p.postponed) >= time.Duration(k.period.Load())/4:
		p.postponed = time.Time{}
		return false
	case p.postponed.IsZero():
		p.postponed = now
	}
	p.lastTry, p.requested, p.reason = now, now.Add(hintDelay+rand.N(hintDelay/4)), errHintsFirst.Error()
	return true
}

// untilNext returns the time until the next round may be due. It is at most a part of the period,
// so that rounds are spread over it.
func (k *Keeper) untilNext() time.Duration {
	wait := max(time.Duration(k.period.Load())/64, time.Millisecond)
	now := time.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range k.parts {
		if u := k.parts[i].requested; !u.IsZero() && !k.parts[i].filling { // the end of a fill causes a round
			wait = min(wait, max(u.Sub(now), minCheck))
		}
	}
	return wait
}

// due returns the partitions whose round this node must start now, and those whose initiator is
// another node.
func (k *Keeper) due() (own []ring.Partition, pass map[ring.Partition]ring.NodeID) {
	r := k.o.Ring()
	if r == nil {
		return nil, nil
	}
	now := time.Now()
	// Rounds start a little early, so that they end within the period.
	period := time.Duration(k.period.Load()) * 7 / 8
	retry := min(retryAfter, period/4)
	pass = make(map[ring.Partition]ring.NodeID)
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range min(len(k.parts), r.Q) {
		p, n := &k.parts[i], ring.Partition(i)
		urgent := !p.requested.IsZero() && !now.Before(p.requested)
		late := now.UnixMilli()-p.ended >= period.Milliseconds() && now.Sub(p.lastTry) >= retry
		if !urgent && !late || p.filling {
			continue
		}
		switch who := k.initiator(r, n); {
		case who == k.o.Self:
			own = append(own, n)
		case urgent && who != 0 && now.Sub(p.lastTry) >= time.Second:
			p.lastTry = now
			pass[n] = who
		}
	}
	return own, pass
}

// passOn requests a round from the initiator of a partition.
func (k *Keeper) passOn(n ring.Partition, to ring.NodeID) {
	var t Tally
	_, err := k.ask(k.ctx, to, binary.BigEndian.AppendUint16([]byte{opMark}, uint16(n)), &t)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		k.parts[n].requested = time.Time{}
	} else {
		k.parts[n].requested = time.Now().Add(time.Second)
	}
}

// runCollect removes dead records, one slot at a time.
func (k *Keeper) runCollect() {
	for k.waitFor(wakeCollect, time.Minute) {
		r := k.o.Ring()
		if r == nil {
			continue
		}
		failed, failure := 0, error(nil)
		for p := range r.Q {
			if !r.Holds(ring.Partition(p), k.o.Self) {
				continue
			}
			first, last := r.SlotRange(ring.Partition(p))
			n, err := k.o.Store.Collect(first, last, func(bytes int) bool { return k.collectLimit.Take(k.ctx, bytes) == nil })
			k.Metrics.Collected.Add(uint64(n))
			if err != nil {
				failed, failure = failed+1, err
			}
		}
		k.o.Jobs.Note("removing deleted keys", failure)
		if failed > 0 && k.ctx.Err() == nil {
			k.o.Logger.Error().Err(failure).Int("partitions", failed).Msg("cannot remove deleted keys from some partitions")
		}
	}
}
