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
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// Log is the replicated log of a partition at this node; see package replog.
type Log interface {
	// Reflects follows the reading of records for another copy. It returns the highest index that they may reflect.
	Reflects() (index uint64, err error)
	// TakesRepair reports whether this copy may store logged records that reflect an index.
	TakesRepair(ctx context.Context, reflects uint64) (bool, error)
	// OpenHole makes TakesRepair true, until the log has had this copy compared. That needs a whole copy.
	OpenHole()
	// HasAgreed reports whether this copy has all effects up to a horizon. Agree tries to bring that about.
	HasAgreed(horizon hlc.Timestamp) bool
	Agree(ctx context.Context, horizon hlc.Timestamp) bool
}

// errAheadOfLog ends the exchange of a collection that the target gets from its log.
var errAheadOfLog = errors.New("the collection is ahead of the copy's replicated log")

var errUnapplied = errors.New("the copy's replicated log has not applied the horizon")

// logOf returns the log of a partition, or nil.
func (k *Keeper) logOf(p ring.Partition) Log {
	if k.o.LogOf == nil {
		return nil
	}
	return k.o.LogOf(p)
}

// openHole comes before a fill or the repair of damage, which need all records of their sources.
func (k *Keeper) openHole(p ring.Partition) {
	if log := k.logOf(p); log != nil {
		log.OpenHole()
	}
}

// withoutLogged drops the records of logged databases.
func withoutLogged(records []replica.Record) []replica.Record {
	return slices.DeleteFunc(records, func(r replica.Record) bool {
		db, isObject := key.Database(r.Key)
		return isObject && replica.IsLogged(db)
	})
}

// askRecords is ask for a request that brings records to the other copy if it pushes, and otherwise to this one. isAhead
// says that the copy which gets them must leave the logged ones to its log.
func (c *pair) askRecords(ctx context.Context, body []byte, pushes bool) (m *reader, isAhead bool, err error) {
	log := c.k.logOf(c.p)
	if log == nil {
		m, err = c.ask(ctx, body)
		return m, false, err
	}
	var reflects uint64
	if pushes {
		if reflects, err = log.Reflects(); err != nil {
			return new(reader), false, err
		}
	}
	head := binary.BigEndian.AppendUint16([]byte{opLogged, flag(pushes, 1)}, uint16(c.p))
	if m, err = c.ask(ctx, append(binary.BigEndian.AppendUint64(head, reflects), body...)); err != nil {
		return m, false, err
	}
	if isAhead, reflects = m.Byte() != 0, m.Uint64(); m.Failed() || pushes {
		return m, isAhead, m.err()
	}
	takes, err := takesRepair(ctx, log, reflects)
	return m, !takes, err
}

func takesRepair(ctx context.Context, log Log, reflects uint64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	return log.TakesRepair(ctx, reflects)
}

// takenRecords reads the records of an answer of askRecords.
func (m *reader) takenRecords(isAhead bool) []replica.Record {
	if isAhead {
		return withoutLogged(m.records())
	}
	return m.records()
}

// serveLogged answers opLogged.
func (k *Keeper) serveLogged(ctx context.Context, r *ring.Ring, from ring.NodeID, m *reader) (answer []byte, err error) {
	pushes, log, reflects, request := m.Byte() != 0, k.logOf(ring.Partition(m.Uint16())), m.Uint64(), m.Rest()
	if m.Failed() || len(request) == 0 {
		return nil, errMalformed
	} else if log == nil {
		return nil, errNotReplica
	}
	takes, err := takesRepair(ctx, log, reflects)
	switch {
	case err != nil:
	case takes:
		answer, err = k.serve(ctx, r, from, request)
	case request[0] == opPush:
		err = k.servePush(ctx, r, &reader{codec.NewReader(request[1:])}, true)
	}
	if err == nil && !pushes {
		reflects, err = log.Reflects()
	}
	return append(binary.BigEndian.AppendUint64([]byte{flag(!takes, 1)}, reflects), answer...), err
}

// Pull gives this copy of a partition what another one has of a key. This one need not be whole.
func (k *Keeper) Pull(ctx context.Context, n ring.Partition, of replica.Key, from ring.NodeID) error {
	ctx = pace.Urgent(byRing(ctx, k.o.Ring()))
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
// only settles its partition.
func (k *Keeper) logsAgree(ctx context.Context, r *ring.Ring, t *attempt, horizon hlc.Timestamp) bool {
	if k.logOf(t.p) == nil {
		return true
	}
	body := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16([]byte{opHorizon}, uint16(t.p)), uint64(horizon))
	ids := append(k.others(r, []*attempt{t}), k.o.Self)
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
	switch {
	case m.Failed():
		return errMalformed
	case log == nil:
		return errNotReplica
	case k.isAhead(horizon):
		return errEarly
	case !log.Agree(ctx, horizon):
		return errUnapplied
	}
	return nil
}
