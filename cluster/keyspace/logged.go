package keyspace

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
)

// With a replicated log, a copy without a hole is one moment of the strict databases. So one such copy answers alone, once
// it has applied all that was acknowledged. Nobody pauses, and no answers are merged.

// catchUpTimeouts is how many timeouts of a write a copy waits: for an election, its first entry, and the applier.
const catchUpTimeouts = 3

// errNoLeader refuses for a copy that cannot catch up. Other nodes match its text.
var errNoLeader = errors.New("the replicated log has no leader")

// isLogged reports whether a replicated log has the keys of a database.
func (k *Keyspace) isLogged(r *ring.Ring, db uint8) bool {
	o := &k.o.Requests.Options
	return o.Logs != nil && o.HasLog(r) && replica.IsLogged(db)
}

// IsLogged reports whether a replicated log has the keys of a database.
func (k *Keyspace) IsLogged(db uint8) bool {
	r := k.o.Ring()
	return r != nil && k.isLogged(r, db)
}

// needsLog reports whether a list or count at a level has to ask the leader of a log. Below a majority it merges stores.
func (k *Keyspace) needsLog(r *ring.Ring, db uint8, l op.Level) bool {
	return k.isLogged(r, db) && l.IsMajority(r.EffectiveN())
}

// hasHole reports whether the local copy of a database may lack committed entries.
func (k *Keyspace) hasHole(db uint8) bool {
	log := k.logOf(db)
	return log != nil && log.Status().HasHole
}

// logOf returns the local log of a database, or nil.
func (k *Keyspace) logOf(db uint8) *replog.Log {
	if !replica.IsLogged(db) {
		return nil
	}
	return k.o.Requests.Options.Logs.Of(0)
}

// awaitLog waits until the local copy has all acknowledged writes of a database, if that has a log.
func (k *Keyspace) awaitLog(ctx context.Context, db uint8) error {
	log := k.logOf(db)
	if log == nil {
		return nil
	}
	if !log.Status().IsReplica {
		return errUnfilled
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeouts*k.o.Requests.WriteTimeout())
	defer cancel()
	switch err := log.CatchUp(ctx); {
	case err == raft.ErrHole, err == nil && k.o.Requests.Owner.Lacks(0)&owner.LacksPast != 0: // the log has the latest writes
		return errUnfilled
	case err != nil:
		return errNoLeader
	}
	return nil
}

// awaitLogBriefly is awaitLog for work that goes on without a leader.
func (k *Keyspace) awaitLogBriefly(ctx context.Context, db uint8) {
	if v := k.o.Requests.View(); v == nil || !v.ReachesMajority(0) { // no leader can confirm anything
		k.awaitApplier(db)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, holdWithin/2)
	defer cancel()
	_ = k.awaitLog(ctx, db)
}

// awaitApplier waits briefly for the entries of a database that this node knows to be committed. It asks no other node.
func (k *Keyspace) awaitApplier(db uint8) {
	log := k.logOf(db)
	if log == nil || !log.Status().IsReplica {
		return
	}
	commit := uint64(log.Progress().Commit)
	for wait := 50 * time.Microsecond; log.Store().Applied() < commit && wait < countWithin; wait *= 2 {
		log.Hurry()
		time.Sleep(wait)
	}
}

// loggedHolders returns the copies of a log in the order in which they are asked.
func (k *Keyspace) loggedHolders(ctx context.Context, r *ring.Ring) ([]ring.NodeID, error) {
	majority := len(r.Replicas(0))/2 + 1
	holders := k.holders(ctx, r, 0, op.Quorum, op.Strict, majority)
	if len(holders) == 0 || len(holders) < majority && r.Holds(0, k.o.Self) {
		return nil, op.ErrNoQuorum
	}
	if move, _ := r.TransferOf(0); move.To != 0 && !slices.Contains(holders, move.To) {
		holders = append(holders, move.To) // it may be the only replica by now
	}
	return holders, nil
}

// askAnyCopy calls ask for one copy of a log after the other, until one answers.
func (k *Keyspace) askAnyCopy(ctx context.Context, r *ring.Ring, ask func(context.Context, ring.NodeID) error) error {
	holders, err := k.loggedHolders(ctx, r)
	for _, id := range holders {
		if err = ask(ctx, id); err == nil || ctx.Err() != nil {
			break
		}
	}
	return refusal(err)
}

// countLogged is askCounts for a database with a log.
func (k *Keyspace) countLogged(ctx context.Context, r *ring.Ring, db uint8, pieces []ring.SlotRange) (counts []replica.Keys, err error) {
	var sheet countSheet
	for i, piece := range pieces {
		sheet.add(i, piece)
	}
	sheet.slots = append(sheet.slots, catchesUp)
	err = k.askAnyCopy(ctx, r, func(ctx context.Context, id ring.NodeID) (err error) {
		counts, err = k.countAt(ctx, id, db, &sheet)
		return err
	})
	return counts, err
}

// listLogged returns the one list of a range in a database with a log.
func (k *Keyspace) listLogged(ctx context.Context, r *ring.Ring, q scanRequest) ([]foundList, error) {
	holders, err := k.loggedHolders(ctx, r)
	if err != nil {
		return nil, err
	}
	q.catchesUp = true
	return k.scanAt(ctx, holders, holders, 1, call.Scan, q.append(nil))
}

// snapshotLogged takes a Snapshot that is the image of one copy.
func (k *Keyspace) snapshotLogged(ctx context.Context, r *ring.Ring) (s *Snapshot, err error) {
	err = k.askAnyCopy(ctx, r, func(ctx context.Context, id ring.NodeID) error {
		s = &Snapshot{k: k, id: hold.ID{Node: k.o.Self, Number: rand.Uint64()}, ring: r, members: []ring.NodeID{id}}
		s.open, s.close = context.WithCancel(k.o.Work.Context())
		answers, err := s.askAll(ctx, s.members, stepCatchUp, nil)
		if err == nil && len(answers[0].body) != 8 {
			err = call.ErrMalformed
		}
		if err != nil {
			s.Close()
			return err
		}
		s.now, s.copies = int64(binary.BigEndian.Uint64(answers[0].body)), []copies{{s.members, 1}}
		return nil
	})
	if err != nil {
		return nil, err
	}
	k.o.Work.TryGo(s.keep)
	return s, nil
}

// catchUpImage serves stepCatchUp.
func (k *Keyspace) catchUpImage(ctx context.Context, id hold.ID) ([]byte, error) {
	image, err := k.imageOfLog(ctx, k.o.Replica.NewImage)
	if err != nil {
		return nil, err
	}
	k.openImage(id)
	k.keepImage(id, image)
	return binary.BigEndian.AppendUint64(nil, uint64(k.o.Now().UnixMilli())), nil
}

// imageOfLog takes an image with all acknowledged writes. A flush has no place in the log, so it begins again if one has
// come meanwhile.
func (k *Keyspace) imageOfLog(ctx context.Context, take func() *replica.Image) (*replica.Image, error) {
	for k.logOf(0) != nil {
		flushes := sumOfHorizons(k.o.Replica.Horizon)
		if err := k.awaitLog(ctx, 0); err != nil {
			return nil, err
		}
		image := take()
		if sumOfHorizons(k.o.Replica.Horizon) == flushes && !k.hasHole(0) {
			return image, nil
		}
		image.Close()
	}
	return nil, errUnfilled
}

// sumOfHorizons returns a number that each flush changes.
func sumOfHorizons(of func(db uint8) hlc.Timestamp) (sum hlc.Timestamp) {
	for db := range uint8(replica.Databases) {
		sum += of(db)
	}
	return sum
}
