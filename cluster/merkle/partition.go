package merkle

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// partition is the state of this node's copy of a partition.
type partition struct {
	// agreed is the horizon up to which this node has durably confirmed that it has the data of all
	// replicas. collected is the horizon up to which all replicas have confirmed that, so dead
	// records up to there may be removed. If agreed is below another replica's collected, this copy
	// has lost its confirmation. Then it may also have lost tombstones that the other has removed,
	// and is not trusted.
	agreed, collected hlc.Timestamp
	// ended is the time at which a round last ended equal among all replicas, in Unix milliseconds
	// of this node.
	ended int64
	// filling means that the copy lacks data that it once held, and answers no reads.
	filling bool
	// parted is 0 unless the copy has agreed to a horizon without replicas that may have gone on by themselves. No
	// write after that time has passed between the two sides; see apart.go.
	parted hlc.Timestamp

	// The fields below are not durable.

	edition        uint32        // changes whenever this copy may have lost data or got deleted data back: see renew
	clean          hlc.Timestamp // while filling: the horizon up to which it has no collected data
	reported       hlc.Timestamp // highest collected horizon that other nodes have reported
	sources        []ring.NodeID // while filling: the whole replicas whose data was copied, first the one that made it clean
	requested      time.Time     // time of a requested round
	lastTry        time.Time     // start of the last round
	equalFrom      time.Time     // start of the last complete round that this node has led
	reason         string        // why the last round did not end equal
	failures       int           // the rounds in a row that have failed; see isFailure
	outrun         bool          // see IsOutrun
	unrestored     bool          // the last attempt to fill it has ended with errUnrestored
	mayBeginEmpty  bool          // an operator has overruled errUnrestored
	lostEverywhere bool          // all copies have lost records of the same keys
	forgetLost     bool          // an operator has decided to go on without them
	postponed      time.Time     // since when rounds have been postponed for hints; else zero
}

// marks returns the durable part of a partition: agreed (8), collected (8), ended (8), filling (1),
// and parted (8) unless it is 0, big endian.
func (p *partition) marks() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(p.agreed))
	b = binary.BigEndian.AppendUint64(b, uint64(p.collected))
	b = binary.BigEndian.AppendUint64(b, uint64(p.ended))
	if b = append(b, flag(p.filling, 1)); p.parted != 0 {
		b = binary.BigEndian.AppendUint64(b, uint64(p.parted))
	}
	return b
}

// renew begins a new edition of a copy, which is not clean at all. Requests that are based on the
// previous edition are refused.
func (p *partition) renew() { p.edition, p.clean, p.sources = rand.Uint32(), 0, nil }

// cleanUpTo returns the horizon up to which a copy has no collected data back. A whole copy is
// clean up to its agreed horizon, because that data was collected with its participation.
func (p *partition) cleanUpTo() hlc.Timestamp {
	if p.filling {
		return p.clean
	}
	return p.agreed
}

// known returns the highest collected horizon of any replica that this node knows.
func (p *partition) known() hlc.Timestamp { return max(p.collected, p.reported) }

// sound returns state.sound for a copy that is being filled.
func (p *partition) sound() bool { return p.agreed != 0 && p.agreed >= p.known() }

func (p *partition) setMarks(b []byte) error {
	if len(b) == 33 {
		p.parted, b = hlc.Timestamp(binary.BigEndian.Uint64(b[25:])), b[:25]
	}
	if len(b) != 25 || b[24] > 1 {
		return errMalformed
	}
	p.agreed, p.collected = hlc.Timestamp(binary.BigEndian.Uint64(b)), hlc.Timestamp(binary.BigEndian.Uint64(b[8:]))
	p.ended, p.filling = int64(binary.BigEndian.Uint64(b[16:])), b[24] == 1
	return nil
}

// Load reads the marks of the ring's partitions, once. With emptied, all copies of the node must be
// filled. Load must be called before the node serves requests.
func (k *Keeper) Load(emptied bool) error {
	r := k.o.Ring()
	if r == nil {
		return nil
	}
	k.mu.Lock()
	known := len(k.parts) > 0
	k.mu.Unlock()
	if known {
		return nil
	}
	parts, stored := make([]partition, r.Q), make([][]byte, r.Q)
	changed := make(map[ring.Partition][]byte)
	now := time.Now()
	for i := range parts {
		p := &parts[i]
		p.renew() // the disk may be an old copy, or have lost the end of its log
		b, err := k.o.Store.Marks(ring.Partition(i))
		origin, isHalf := r.Origin(ring.Partition(i))
		inherits := isHalf && b == nil // the node is new, or has stopped before Double
		if inherits {
			b = stored[origin]
		}
		if stored[i] = b; err == nil && b != nil {
			err = p.setMarks(b)
		}
		if err != nil {
			return fmt.Errorf("marks of partition %d: %w", i, err)
		}
		if inherits { // now, because the origin goes its own way
			changed[ring.Partition(i)] = p.marks()
		}
		// Without a known round, the first one starts at a random time within the period.
		if p.ended == 0 {
			p.ended = now.Add(-rand.N(time.Duration(k.period.Load()))).UnixMilli()
		}
		isHeld := concerns(r, ring.Partition(i), k.o.Self)
		hasSource := len(r.Replicas(ring.Partition(i))) > 1 || k.isUnrestored() // another replica, or a backup
		hasLostData, isMarkedEmpty := emptied && isHeld, p.filling && p.agreed == 0
		if hasLostData && hasSource && !isMarkedEmpty {
			p.filling, p.agreed = true, 0 // it has lost the data that it had confirmed
			changed[ring.Partition(i)] = p.marks()
		}
		if p.filling { // also if the partition has moved away: Forget ends that fill
			k.fillsStarted(1)
			k.o.Requests.SetFilled(ring.Partition(i), false)
		}
		if isHeld && p.collected != 0 {
			first, last := r.SlotRange(ring.Partition(i))
			k.o.Store.SetDeathHorizon(first, last, p.collected)
		}
	}
	if len(changed) > 0 {
		if err := k.o.Store.SaveMarks(changed); err != nil {
			return err
		}
		if err := k.o.Store.Commit(true); err != nil {
			return err
		}
	}
	k.mu.Lock()
	k.parts = parts
	k.mu.Unlock()
	k.wakeUp(wakeFill)
	k.wakeUp(wakeRounds)
	return nil
}

// change modifies partitions and stores their marks. Concurrent changes wait until the marks are
// written, but not until they are durable. If a change ends a fill and cannot be stored, the copy
// remains in the state of filling, and the caller tries again.
func (k *Keeper) change(ps []ring.Partition, sync bool, fn func(i int, p *partition)) error {
	ended := make(map[ring.Partition]uint32) // the editions
	err := k.changeAndSave(ps, func(i int, p *partition) {
		filling := p.filling
		if fn(i, p); filling && !p.filling {
			ended[ps[i]], p.outrun = p.edition, false
		}
	})
	if err == nil {
		err = k.o.Store.Commit(sync)
	}
	if err != nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		for n, edition := range ended {
			if p := &k.parts[n]; p.edition == edition {
				p.filling = true
			}
		}
	}
	return err
}

func (k *Keeper) changeAndSave(ps []ring.Partition, fn func(i int, p *partition)) error {
	k.saving <- struct{}{}
	defer func() { <-k.saving }()
	saved := make(map[ring.Partition][]byte, len(ps))
	k.mu.Lock()
	for i, n := range ps {
		if int(n) >= len(k.parts) {
			k.mu.Unlock()
			return errMalformed
		}
		p := &k.parts[n]
		fn(i, p)
		saved[n] = p.marks()
	}
	k.mu.Unlock()
	return k.o.Store.SaveMarks(saved)
}

// KeepMarks stores the marks of all partitions again, because some may have been lost.
func (k *Keeper) KeepMarks() error {
	k.mu.Lock()
	ps := make([]ring.Partition, len(k.parts))
	k.mu.Unlock()
	for i := range ps {
		ps[i] = ring.Partition(i)
	}
	return k.change(ps, true, func(int, *partition) {})
}

// partitionState returns a copy of a partition's state.
func (k *Keeper) partitionState(n ring.Partition) partition {
	k.mu.Lock()
	defer k.mu.Unlock()
	if int(n) >= len(k.parts) {
		return partition{}
	}
	return k.parts[n]
}

// stateOf returns the state of this node's copy of a partition.
func (k *Keeper) stateOf(r *ring.Ring, n ring.Partition) state {
	p := k.partitionState(n)
	if int(n) >= r.Q || !concerns(r, n, k.o.Self) {
		return state{flags: flagNotReplica, known: p.known()}
	}
	l := leavesOf(r, n)
	s := state{clean: p.cleanUpTo(), collected: p.collected, known: p.known(), edition: p.edition, disturbances: k.o.Requests.Disturbances(n), sum: k.o.Store.Sum(l.lo, l.hi)}
	if !k.o.Store.Exact(l.lo, l.hi) || k.o.Requests.Purging() {
		s.flags |= flagInexact
	}
	if p.filling {
		s.flags |= flagFilling
		if p.sound() {
			s.flags |= flagSound
		}
	}
	if p.parted != 0 {
		s.flags |= flagParted
	}
	if k.lostRecoverable(r, n) {
		s.flags |= flagDamaged
	}
	if log := k.logOf(n); log != nil && log.HasOnlyJumped() {
		s.flags |= flagJumped
	}
	if log := k.logOf(n); log != nil && log.HasBegun() {
		s.flags |= flagBegun
	}
	return s
}

// concerns reports whether a node gets a partition's writes, as a replica or as the partner of one.
func concerns(r *ring.Ring, n ring.Partition, id ring.NodeID) bool {
	return r.Holds(n, id) || isPartner(r, n, id)
}

// isPartner reports whether a node gets a partition's writes in addition to a replica.
func isPartner(r *ring.Ring, n ring.Partition, id ring.NodeID) bool {
	_, partner, ok := r.Partner(n)
	return ok && partner == id
}

// checkEdition refuses requests that are based on an earlier edition of this copy, or on a copy
// that damage has cost records since. The latter gets a new edition before that damage ends.
func (k *Keeper) checkEdition(n ring.Partition, edition uint32) error {
	switch p := k.partitionState(n); {
	case p.edition != edition:
		return errEdition
	case !p.filling && k.lostRecoverable(k.o.Ring(), n):
		return errDamaged
	}
	return nil
}

// learnHorizon records a collected horizon that another node has reported. If this node's copy is
// not clean up to it, the copy has lost what it had confirmed, and a fill begins. A running fill
// continues until the copy is clean up to it.
func (k *Keeper) learnHorizon(n ring.Partition, from ring.NodeID, collected hlc.Timestamp) error {
	k.mu.Lock()
	if int(n) >= len(k.parts) {
		k.mu.Unlock()
		return nil
	}
	p := &k.parts[n]
	if p.hasLostTo(collected) {
		p.agreed = p.collected
	}
	p.reported = max(p.reported, collected)
	behind := p.agreed < collected
	old := behind && !p.filling
	if hasData := !p.filling || p.agreed != 0; behind && hasData {
		p.outrun = true
	}
	k.mu.Unlock()
	if r := k.o.Ring(); behind && r.Holds(n, k.o.Self) { // writes have to know it before the fill has its turn
		first, last := r.SlotRange(n)
		k.o.Store.SetTakenHorizon(first, last, collected)
	}
	switch {
	case !concerns(k.o.Ring(), n, k.o.Self):
		k.o.Requests.SetCollected(n, collected)
	case old:
		k.o.Logger.Warn().Uint16("partition", uint16(n)).Str("says", k.o.Peers.Name(from)).
			Msg("local copy is older than the collected horizon of other replicas; filling it")
		return k.startFill(n, collected)
	}
	return nil
}

// startFill starts to fill a copy. Heard is a horizon that other replicas have collected.
func (k *Keeper) startFill(n ring.Partition, heard hlc.Timestamp) error {
	// Reads end before anything else happens.
	k.o.Requests.SetFilled(n, false)
	began := false
	err := k.change([]ring.Partition{n}, true, func(_ int, p *partition) {
		if !p.filling {
			began, p.filling, p.lostEverywhere, p.forgetLost = true, true, false, false
			p.renew()
		}
		p.reported = max(p.reported, heard)
	})
	if began {
		k.o.Requests.SetFilled(n, false) // again, because an earlier fill that ended meanwhile has allowed reads
		k.fillsStarted(1)
	}
	k.wakeUp(wakeFill)
	return err
}
