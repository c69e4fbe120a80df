package keyspace

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/liveness"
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

// A copy of a replicated log that has no hole is one moment of its partition. So one such copy answers alone, once it has applied
// all that was acknowledged. No answers are merged. With one partition nobody pauses either.

// errNoLeader refuses for a copy that cannot catch up. Other nodes match its text.
var errNoLeader = errors.New("the replicated log has no leader")

// isLogged reports whether replicated logs have the keys of a database.
func (k *Keyspace) isLogged(r *ring.Ring, db uint8) bool {
	return k.o.Requests.LogsDatabase(r, db)
}

// HasOneLog reports whether one replicated log has all keys of a database.
func (k *Keyspace) HasOneLog(db uint8) bool {
	r := k.o.Ring()
	return r != nil && r.Q == 1 && k.isLogged(r, db)
}

// needsLog reports whether a list or count at a level has to ask the leader of a log. Below a majority it merges stores.
func (k *Keyspace) needsLog(r *ring.Ring, db uint8, l op.Level) bool {
	return k.isLogged(r, db) && l.IsMajority(r.EffectiveN())
}

// localLogs is the logs that this node has of some keys.
type localLogs struct {
	logs []*replog.Log
	// lacksSome says that some of the keys have a log of which this node is no replica.
	lacksSome  bool
	partitions int // of the ring by which they were chosen; 0 if the keys have no logs
}

// logsOf returns the logs of some runs of slots in a database.
func (k *Keyspace) logsOf(db uint8, runs ...ring.SlotRange) (own localLogs) {
	v := k.o.Requests.View()
	if v == nil || !k.isLogged(v.Ring, db) {
		return own
	}
	own.partitions = v.Ring.Q
	for _, piece := range piecesOf(v.Ring, runs) {
		if log := k.o.Requests.Options.Logs.OfReplica(v.Ring.OfSlot(piece.First)); log == nil {
			own.lacksSome = true
		} else if n := len(own.logs); n == 0 || own.logs[n-1] != log {
			own.logs = append(own.logs, log)
		}
	}
	return own
}

// allLogs returns the logs of all strict keys.
func (k *Keyspace) allLogs() localLogs { return k.logsOf(0, ring.SlotRange{Last: ring.Slots - 1}) }

// hasHole reports whether a copy may lack committed entries.
func (l localLogs) hasHole() bool {
	return slices.ContainsFunc(l.logs, func(log *replog.Log) bool { return log.Status().HasHole })
}

// awaitLogs waits until the local copies have all acknowledged writes of some logs.
func (k *Keyspace) awaitLogs(ctx context.Context, l localLogs) error {
	if l.lacksSome {
		return errUnfilled
	}
	if err := cmp.Or(k.applyLogs(ctx, l.logs)...); err != nil {
		return err
	}
	if l.partitions != 0 && l.partitions != k.o.Requests.View().Ring.Q { // the logs have only halves of the keys now
		return errUnfilled
	}
	k.o.Requests.AwaitEffects() // a transaction on several partitions is answered after its votes
	return nil
}

// applyLogs waits until the local copies have applied all committed entries of some logs. It returns an error or nil for each.
func (k *Keyspace) applyLogs(ctx context.Context, logs []*replog.Log) []error {
	ctx, cancel := context.WithTimeout(ctx, liveness.Limit)
	defer cancel()
	k.o.Work.TryGo(func() { // only slow disks are worth a longer wait
		for work.Sleep(ctx.Done(), k.o.Requests.WriteTimeout()) && !slices.ContainsFunc(logs, k.lacksVoters) {
		}
		cancel()
	})
	errs := replog.CatchUpAll(ctx, logs)
	for i, err := range errs {
		switch {
		case err == raft.ErrHole, err == nil && k.o.Requests.Owner.Lacks(logs[i].Partition())&owner.LacksPast != 0: // the log has the latest writes
			errs[i] = errUnfilled
		case err != nil:
			errs[i] = errNoLeader
		}
	}
	return errs
}

// lacksVoters reports whether too few replicas of a log can be reached and may vote.
func (k *Keyspace) lacksVoters(log *replog.Log) bool {
	n := k.o.Requests
	return !n.View().ReachesMajority(log.Partition()) || n.LacksVotes(log.Partition())
}

// awaitLogsBriefly is awaitLogs of all strict keys, for work that goes on without leaders.
func (k *Keyspace) awaitLogsBriefly(ctx context.Context) {
	own, v := k.allLogs(), k.o.Requests.View()
	hasNoLeader := func(log *replog.Log) bool { return !v.ReachesMajority(log.Partition()) }
	ctx, cancel := context.WithTimeout(ctx, holdWithin/2)
	defer cancel()
	k.applyLogs(ctx, slices.DeleteFunc(slices.Clone(own.logs), hasNoLeader))
	own.awaitAppliers()
}

// awaitAppliers waits briefly for the entries that this node knows to be committed. It asks no other node.
func (l localLogs) awaitAppliers() {
	commits := make([]uint64, len(l.logs))
	for i, log := range l.logs {
		commits[i] = uint64(log.Progress().Commit)
	}
	for wait, isBehind := 50*time.Microsecond, true; isBehind && wait < countWithin; wait *= 2 {
		isBehind = false
		for i, log := range l.logs {
			if log.Store().Applied() < commits[i] {
				isBehind = true
				log.Hurry()
			}
		}
		if isBehind {
			time.Sleep(wait)
		}
	}
}

// loggedHolders returns the copies of a log in the order in which they are asked.
func (k *Keyspace) loggedHolders(ctx context.Context, r *ring.Ring, p ring.Partition) ([]ring.NodeID, error) {
	majority := len(r.Replicas(p))/2 + 1
	holders := k.holders(ctx, r, p, op.Quorum, op.Strict, majority)
	if len(holders) == 0 || len(holders) < majority && r.Holds(p, k.o.Self) {
		return nil, op.ErrNoQuorum
	}
	if move, _ := r.TransferOf(p); move.To != 0 && !slices.Contains(holders, move.To) {
		holders = append(holders, move.To) // it may be the only replica by now
	}
	return holders, nil
}

// askAnyCopy calls ask for one copy of a log after the other, until one answers.
func (k *Keyspace) askAnyCopy(ctx context.Context, r *ring.Ring, p ring.Partition, ask func(context.Context, ring.NodeID) error) error {
	holders, err := k.loggedHolders(ctx, r, p)
	for _, id := range holders {
		if err = ask(ctx, id); err == nil || ctx.Err() != nil {
			break
		}
	}
	return refusal(err)
}

// countLogged is askCounts for a database with logs. Each node first gets one question for all partitions of which it is the first
// holder. It refuses them together, so after that each partition asks by itself.
func (k *Keyspace) countLogged(ctx context.Context, r *ring.Ring, db uint8, pieces []ring.SlotRange) ([]replica.Keys, error) {
	counts := make([]replica.Keys, len(pieces))
	count := func(ctx context.Context, id ring.NodeID, indexes []int) error {
		var sheet countSheet
		for _, i := range indexes {
			sheet.add(i, pieces[i])
		}
		sheet.slots = append(sheet.slots, catchesUp)
		found, err := k.countAt(ctx, id, db, &sheet)
		for i := range found {
			counts[indexes[i]] = found[i]
		}
		return err
	}
	byPartition, byHolder := make(map[ring.Partition][]int), make(map[ring.NodeID][]int)
	for i, piece := range pieces {
		byPartition[r.OfSlot(piece.First)] = append(byPartition[r.OfSlot(piece.First)], i)
	}
	for _, p := range slices.Sorted(maps.Keys(byPartition)) {
		holders, err := k.loggedHolders(ctx, r, p)
		if err != nil {
			return nil, err
		}
		if len(byPartition) > 1 {
			byHolder[holders[0]] = append(byHolder[holders[0]], byPartition[p]...)
		}
	}
	ids := slices.Sorted(maps.Keys(byHolder))
	for n, err := range inParallel(ids, func(id ring.NodeID) error { return count(ctx, id, byHolder[id]) }) {
		for _, i := range byHolder[ids[n]] {
			if err == nil {
				delete(byPartition, r.OfSlot(pieces[i].First))
			}
		}
	}
	return counts, cmp.Or(inParallel(slices.Sorted(maps.Keys(byPartition)), func(p ring.Partition) error {
		return k.askAnyCopy(ctx, r, p, func(ctx context.Context, id ring.NodeID) error { return count(ctx, id, byPartition[p]) })
	})...)
}

// inParallel calls a function for all items at the same time, and returns the errors in their order.
func inParallel[T any](items []T, fn func(T) error) []error {
	errs := make([]error, len(items))
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { errs[i] = fn(item) })
	}
	calls.Wait()
	return errs
}

// listLogged returns the one list of a range whose logs have the same replicas.
func (k *Keyspace) listLogged(ctx context.Context, r *ring.Ring, q scanRequest) ([]foundList, error) {
	holders, err := k.loggedHolders(ctx, r, r.PartitionOf(q.lo))
	if err != nil {
		return nil, err
	}
	q.catchesUp = true
	return k.scanAt(ctx, holders, holders, 1, call.Scan, q.append(nil))
}

// snapshotLogged takes a Snapshot that is the image of one copy of the only log.
func (k *Keyspace) snapshotLogged(ctx context.Context, r *ring.Ring) (s *Snapshot, err error) {
	err = k.askAnyCopy(ctx, r, 0, func(ctx context.Context, id ring.NodeID) error {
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
	for k.HasOneLog(0) {
		flushes, own := sumOfHorizons(k.o.Replica.Horizon), k.allLogs()
		if err := k.awaitLogs(ctx, own); err != nil {
			return nil, err
		}
		image := take()
		if sumOfHorizons(k.o.Replica.Horizon) == flushes && !own.hasHole() && len(own.logs) == 1 {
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
