package merkle

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// Log is the replicated log of a partition at this node; see package replog.
type Log interface {
	// Applied returns the index up to which this copy has applied entries. Unless it has a hole, it has all their effects.
	// AwaitApplied waits a moment until that holds for an index.
	Applied() (index uint64, hasHole bool)
	AwaitApplied(ctx context.Context, index uint64) bool
	// Reflects follows the reading of records for another copy. It returns the highest index that they may reflect.
	Reflects() (index uint64, err error)
	// TakesRepair reports whether this copy may store logged records that reflect an index.
	TakesRepair(ctx context.Context, reflects uint64) (bool, error)
	// OpenHole makes TakesRepair true, until the log has had this copy compared. That needs a whole copy.
	OpenHole()
	// HasOnlyJumped reports whether the log has a hole that it can close by the keys of some entries.
	HasOnlyJumped() bool
	// Last returns the index of the last entry, committed or not.
	Last() uint64
	// End is Last with its term. AwaitCovering waits a moment until this log has each committed entry of another one with that End.
	End() (term vclock.Term, index uint64)
	AwaitCovering(ctx context.Context, term vclock.Term, index uint64) bool
	// HasBegun reports whether the log has had a candidate.
	HasBegun() bool
	// SetDamaged says whether damage has cost this copy records that are not repaired yet.
	SetDamaged(bool)
	// HasAgreed reports whether this copy has all effects up to a horizon. Agree tries to bring that about.
	HasAgreed(horizon hlc.Timestamp) bool
	Agree(ctx context.Context, horizon hlc.Timestamp) bool
	// AgreeApart does that without a majority, if all logs of the round end at an index.
	AgreeApart(horizon hlc.Timestamp, last uint64) bool
}

// errAheadOfLog ends the exchange of a collection that the target gets from its log.
var errAheadOfLog = errors.New("the collection is ahead of the copy's replicated log")

var errUnapplied = errors.New("the copy's replicated log has not come far enough")

// logOf returns the log of a partition, or nil.
func (k *Keeper) logOf(p ring.Partition) Log {
	if k.o.LogOf == nil {
		return nil
	}
	return k.o.LogOf(p)
}

func hasEntries(log Log) bool { return log != nil && log.Last() > 0 }

// openHole comes before a fill, which needs all records of its sources.
func (k *Keeper) openHole(p ring.Partition) {
	if log := k.logOf(p); log != nil {
		log.OpenHole()
	}
}

// withoutLogged drops the records that pass a log. Beside sloppy keys, a local record that cannot be read may be one of those.
func (k *Keeper) withoutLogged(records []replica.Record) []replica.Record {
	agreement := k.o.Ring().Agreement
	return slices.DeleteFunc(records, func(r replica.Record) bool {
		db, isObject := key.Database(r.Key)
		if !isObject || !replica.PassesLog(agreement, db, true) {
			return false
		}
		return replica.PassesLog(agreement, db, vclock.IsStrict(r.Value)) || !k.canRead(r.Key)
	})
}

func (k *Keeper) canRead(engineKey []byte) bool {
	return k.o.Store.Scan(engineKey, append(slices.Clip(engineKey), 0), func(_, _ []byte) bool { return false }) == nil
}

// stamp says of which time some logged records are. Their copy had all effects up to the index has before it read them, and
// none after reflects when it was done.
type stamp struct{ has, reflects uint64 }

func (s stamp) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, s.has), s.reflects)
}

func (m *reader) stamp() stamp { return stamp{m.Uint64(), m.Uint64()} }

// hasUpTo returns stamp.has for a partition.
func (k *Keeper) hasUpTo(p ring.Partition) uint64 {
	if log := k.logOf(p); log != nil {
		if index, hasHole := log.Applied(); !hasHole {
			return index
		}
	}
	return 0
}

// reflects returns stamp.reflects for records that were read by a ring. After a doubling, another log may have changed some of them.
func (k *Keeper) reflects(log Log, r *ring.Ring) (uint64, error) {
	if err := k.checkSize(r); err != nil {
		return 0, err
	}
	return log.Reflects()
}

// takesStamped reports whether a copy takes logged records. They must not be ahead of its log. Nor may they be from before the
// index least, because a record replaces one that cannot be read, however old it is.
func takesStamped(ctx context.Context, log Log, s stamp, least uint64) (bool, error) {
	if s.has < least {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	return log.TakesRepair(ctx, s.reflects)
}

// askRecords is ask for a request that brings records to the other copy if it pushes, and otherwise to this one. isLeftOut
// says that the copy which gets them must leave the logged ones to its log.
func (c *pair) askRecords(ctx context.Context, body []byte, pushes bool) (m *reader, isLeftOut bool, err error) {
	log := c.k.logOf(c.p)
	if log == nil {
		m, err = c.ask(ctx, body)
		return m, false, err
	}
	own, least := stamp{has: c.has}, c.k.hasUpTo(c.p)
	if pushes {
		if own.reflects, err = c.k.reflects(log, c.k.ringFor(ctx)); err != nil {
			return new(reader), false, err
		}
	}
	head := binary.BigEndian.AppendUint16([]byte{opLogged, flag(pushes, 1)}, uint16(c.p))
	if m, err = c.ask(ctx, append(own.append(head), body...)); err != nil {
		return m, false, err
	}
	isLeftOut, theirs := m.Byte() != 0, m.stamp()
	if m.Failed() || pushes {
		return m, isLeftOut, m.err()
	}
	if c.restoresLogged {
		log.AwaitApplied(ctx, theirs.reflects)
		least = 0
	}
	takes, err := takesStamped(ctx, log, theirs, least)
	if err == nil && !takes && c.restoresLogged {
		err = errUnapplied
	}
	return m, !takes, err
}

// restorers returns the sources from which a damaged copy may take logged records: those that have all that it has applied.
// A copy with a hole is compared afterwards, so any source will do.
func (k *Keeper) restorers(ctx context.Context, n ring.Partition, o *sources) map[ring.NodeID]bool {
	log, restores := k.logOf(n), make(map[ring.NodeID]bool)
	index, needsNone := uint64(0), log == nil
	if log != nil {
		if index, needsNone = log.Applied(); needsNone {
			log.OpenHole() // it may have lost effects beyond the present one
		}
	}
	for id := range o.states {
		restores[id] = needsNone || k.askApplied(ctx, id, n, index) == nil
	}
	return restores
}

// askApplied returns nil if the copy of another node has the effects of all entries up to an index.
func (k *Keeper) askApplied(ctx context.Context, id ring.NodeID, n ring.Partition, index uint64) error {
	body := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16([]byte{opApplied}, uint16(n)), index)
	_, err := k.ask(ctx, id, body, new(Tally))
	return err
}

// serveApplied answers opApplied.
func (k *Keeper) serveApplied(ctx context.Context, m *reader) error {
	log, index := k.logOf(ring.Partition(m.Uint16())), m.Uint64()
	switch {
	case m.Failed():
		return errMalformed
	case log == nil:
		return errNotReplica
	case !log.AwaitApplied(ctx, index):
		return errUnapplied
	}
	return nil
}

// noteDamage tells each log whether its copy is damaged.
func (k *Keeper) noteDamage(r *ring.Ring) {
	for n := ring.Partition(0); r != nil && k.o.LogOf != nil && int(n) < r.Q; n++ {
		if log := k.logOf(n); log != nil {
			log.SetDamaged(k.lostRecoverable(r, n))
		}
	}
}

// takenRecords reads the records of an answer of askRecords.
func (k *Keeper) takenRecords(m *reader, isLeftOut bool) []replica.Record {
	if isLeftOut {
		return k.withoutLogged(m.records())
	}
	return m.records()
}

// serveLogged answers opLogged.
func (k *Keeper) serveLogged(ctx context.Context, r *ring.Ring, from ring.NodeID, m *reader) (answer []byte, err error) {
	pushes, p, theirs, request := m.Byte() != 0, ring.Partition(m.Uint16()), m.stamp(), m.Rest()
	log, own, takes := k.logOf(p), stamp{has: k.hasUpTo(p)}, true
	switch {
	case m.Failed() || len(request) == 0:
		return nil, errMalformed
	case log == nil:
		return nil, errNotReplica
	case pushes:
		takes, err = takesStamped(ctx, log, theirs, own.has)
	}
	switch {
	case err != nil:
	case takes:
		answer, err = k.serve(ctx, r, from, request)
	case request[0] == opPush:
		err = k.servePush(ctx, r, &reader{codec.NewReader(request[1:])}, true)
	}
	if err == nil && !pushes {
		own.reflects, err = k.reflects(log, r)
	}
	return append(own.append([]byte{flag(!takes, 1)}), answer...), err
}

// CloseHole is Compare for a copy whose log has a hole.
func (k *Keeper) CloseHole(ctx context.Context, n ring.Partition, with ring.NodeID) error {
	r := k.o.Ring()
	ctx = pace.Urgent(byRing(ctx, r))
	c, err := k.pairToCompare(ctx, r, n, with, unfit)
	if c == nil {
		return err
	}
	return c.repair(ctx, leavesOf(r, n))
}

// CloseHoleAt is CloseHole for the ranges of some width that begin at some tokens, which are sorted. It reads no other records.
func (k *Keeper) CloseHoleAt(ctx context.Context, n ring.Partition, with ring.NodeID, firsts []ring.Token, width ring.Token) error {
	r := k.o.Ring()
	ctx = pace.Urgent(byRing(ctx, r))
	c, err := k.pairToCompare(ctx, r, n, with, unfit)
	if c == nil {
		return err
	}
	var spans []span
	for _, first := range firsts {
		if r.PartitionOf(first) == n { // the partition may have been doubled since
			spans = append(spans, span{first, first + width})
		}
	}
	c.differing = make(map[uint32]bool)
	return c.exchange(ctx, spans)
}

// Pull gives this node's copy what another one has of a key. This one need not be whole.
func (k *Keeper) Pull(ctx context.Context, of replica.Key, from ring.NodeID) error {
	r := k.o.Ring()
	ctx, n := pace.Urgent(byRing(ctx, r)), r.PartitionOf(of.Token)
	states, err := k.states(ctx, from, []ring.Partition{n}, new(Tally))
	if err != nil {
		return err
	}
	if own := k.partitionState(n); states[0].clean < own.known() {
		return errBehind
	}
	c := k.newCopyPair(n, from, states[0])
	return k.o.Store.Pull(of, c.elements(ctx), replica.MergeRule{Whole: true})
}

// logsAgree reports whether the logs of all replicas in a round have all effects up to a horizon. Otherwise the round
// only settles its partition. If none has begun, all its effects come after the round's start.
func (k *Keeper) logsAgree(ctx context.Context, r *ring.Ring, t *attempt, horizon hlc.Timestamp) bool {
	log := k.logOf(t.p)
	if log == nil || !log.HasBegun() && !t.hasBegunLog {
		return true
	}
	body := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16([]byte{opHorizon}, uint16(t.p)), uint64(horizon))
	ids := append(k.others(r, []*attempt{t}), k.o.Self)
	if isHalf := 2*len(ids) == len(r.Replicas(t.p)); isHalf && t.isApart {
		body = binary.BigEndian.AppendUint64(body, log.Last())
	}
	failures := make([]error, len(ids))
	var asking sync.WaitGroup
	for i, id := range ids {
		asking.Go(func() { _, failures[i] = k.askAny(ctx, id, body, new(Tally)) })
	}
	asking.Wait()
	return errors.Join(failures...) == nil
}

// serveHorizon answers opHorizon.
func (k *Keeper) serveHorizon(ctx context.Context, m *reader) error {
	log, horizon := k.logOf(ring.Partition(m.Uint16())), m.horizon()
	isApart, last := m.More(), uint64(0)
	if isApart {
		last = m.Uint64()
	}
	switch {
	case m.Failed():
		return errMalformed
	case log == nil:
		return errNotReplica
	case k.isAhead(horizon):
		return errEarly
	case isApart && !log.AgreeApart(horizon, last), !isApart && !log.Agree(ctx, horizon):
		return errUnapplied
	}
	return nil
}
