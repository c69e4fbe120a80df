package keyspace

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// step is the first byte of a request about a snapshot; see snapshot.go.
type step uint8

// The steps of call.Snapshot, with what their requests have.
const (
	stepProbe step = iota + 1
	stepTurn       // the members (8 each), and then 0 (8) if reads may pass
	stepPause      // likewise
	stepSettle
	stepTake // the epoch of the ring (8); the answer has the sum of the horizons (8), and a byte for each partition
	stepCheck
	stepResume
	stepRenew
	stepClose
	stepCatchUp // takes the image of a copy with a log; the answer is its Unix millisecond (8)
)

// The states of a partition's copy in an image.
const (
	copyNone     = iota
	copyDoubtful // it may have lost writes
	copyVotes
)

const flushesSize = 8

var errSnapshotLost = errors.New("the node has lost its part of the snapshot")

// images are this node's parts of the open snapshots.
type images struct {
	mu   sync.Mutex
	open map[hold.ID]*keptImage // guarded by mu
}

type keptImage struct {
	image   *replica.Image // nil before stepTake
	entries uint64         // nodestate.Node.EntriesNoted at stepSettle
	settled []*replog.Log  // that have caught up at stepSettle
	lease   *time.Timer
}

func encodeMembers(ids []ring.NodeID) (b []byte) {
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, uint64(id))
	}
	return b
}

func readRequest(body []byte) (step, hold.ID, *codec.Reader) {
	in := codec.NewReader(body)
	return step(in.Byte()), hold.ID{Node: ring.NodeID(in.Uint64()), Number: in.Uint64()}, &in
}

// serveSnapshot takes a step of a snapshot.
func (k *Keyspace) serveSnapshot(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	step, id, in := readRequest(body)
	if in.Failed() {
		return nil, call.ErrMalformed
	}
	pause := &k.o.Replica.Holds().Pause
	switch step {
	case stepProbe:
		k.awaitLogsBriefly(ctx) // their elections
		return nil, k.await(ctx, func() { k.awaitWrites(); k.o.Requests.AwaitEffects() })
	case stepTurn:
		return nil, k.beginPause(ctx, id, in)
	case stepPause:
		return nil, k.pauseAndDrain(ctx, id, in)
	case stepSettle:
		pause.Settle(id)
		var settled []*replog.Log
		if err := k.await(ctx, func() { settled = k.settleLogs(ctx) }); err != nil {
			return nil, err
		}
		k.openImage(id)
		k.withImage(id, func(i *keptImage) { i.settled = settled })
		return nil, k.await(ctx, k.o.Requests.AwaitEffects)
	case stepTake:
		if k.o.Requests.MixesKeys(k.o.Requests.View()) { // entries may have arrived since this node has settled
			if err := k.await(ctx, k.o.Requests.AwaitEffects); err != nil {
				return nil, err
			}
		}
		return k.takeImage(id, ring.Epoch(in.Uint64()))
	case stepCatchUp:
		return k.catchUpImage(ctx, id)
	case stepCheck:
		return nil, k.checkPause(id)
	case stepResume:
		defer pause.End(id)
		return nil, k.checkPause(id)
	case stepRenew:
		pause.Renew(id, k.leaseOf(id))
		k.withImage(id, func(i *keptImage) { i.lease.Reset(imageLease) })
		return nil, nil
	case stepClose:
		k.closeImage(id)
		return nil, nil
	}
	return nil, call.ErrMalformed
}

// await calls a function that blocks, and waits for it until a context ends.
func (k *Keyspace) await(ctx context.Context, blocks func()) error {
	done := make(chan struct{})
	k.o.Work.TryGo(func() { blocks(); close(done) })
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-k.o.Work.Done():
		return k.o.Work.Err()
	}
}

// awaitWrites returns when the single writes that have their timestamps are stored.
func (k *Keyspace) awaitWrites() { k.o.Replica.AwaitKeys(func(ring.Token) bool { return true }) }

func (k *Keyspace) beginPause(ctx context.Context, id hold.ID, in *codec.Reader) error {
	var members []ring.NodeID
	for in.More() {
		members = append(members, ring.NodeID(in.Uint64()))
	}
	scope := hold.Commands
	if slices.Contains(members, 0) {
		scope = hold.Writes
	}
	return k.o.Replica.Holds().Pause.Begin(ctx, id, scope, members, k.leaseOf(id))
}

// leaseOf returns the lease of this node's part of a pause.
func (k *Keyspace) leaseOf(id hold.ID) time.Duration {
	if id.Node == k.o.Self {
		return ownLease
	}
	return pauseLease + k.roundTrips()
}

// pauseAndDrain serves stepPause.
func (k *Keyspace) pauseAndDrain(ctx context.Context, id hold.ID, in *codec.Reader) error {
	if err := k.beginPause(ctx, id, in); err != nil {
		return err
	}
	return k.drain(ctx)
}

// drain waits for the writes and commits that have begun before a pause.
func (k *Keyspace) drain(ctx context.Context) error {
	if err := k.await(ctx, k.awaitWrites); err != nil {
		return err
	}
	for wait := 50 * time.Microsecond; k.o.Replica.Holds().Pause.HasCommits() || k.o.Transactions.HoldsKeys(); wait = min(2*wait, inflight.Tick) {
		if time.Sleep(wait); ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// settleLogs returns the logs that have caught up. It leaves out those whose leader is lost, for which all writes would wait.
func (k *Keyspace) settleLogs(ctx context.Context) (settled []*replog.Log) {
	led := slices.DeleteFunc(k.allLogs().logs, func(log *replog.Log) bool {
		leader := log.Status().Leader
		return leader == 0 || !k.answers(leader)
	})
	for i, err := range k.applyLogs(ctx, led) {
		if err == nil {
			settled = append(settled, led[i])
		}
	}
	return settled
}

func (k *Keyspace) openImage(id hold.ID) {
	k.images.mu.Lock()
	defer k.images.mu.Unlock()
	if k.images.open[id] == nil {
		k.images.open[id] = &keptImage{entries: k.o.Requests.EntriesNoted(), lease: time.AfterFunc(imageLease, func() { k.closeImage(id) })}
	}
}

// withImage calls fn if this node has a part of a snapshot.
func (k *Keyspace) withImage(id hold.ID, fn func(*keptImage)) {
	k.images.mu.Lock()
	defer k.images.mu.Unlock()
	if i := k.images.open[id]; i != nil {
		fn(i)
	}
}

// closeImage ends this node's part of a snapshot.
func (k *Keyspace) closeImage(id hold.ID) {
	k.o.Replica.Holds().Pause.End(id)
	var image *replica.Image
	k.withImage(id, func(i *keptImage) {
		i.lease.Stop()
		image = i.image
		delete(k.images.open, id)
	})
	if image != nil {
		image.Close()
	}
}

// takeImage serves stepTake. A copy counts if it is whole before and after that.
func (k *Keyspace) takeImage(id hold.ID, epoch ring.Epoch) ([]byte, error) {
	v := k.o.Requests.View()
	if v == nil || v.Epoch != epoch {
		return nil, errDisturbed
	}
	var settled []*replog.Log
	k.withImage(id, func(i *keptImage) { settled = i.settled })
	before, image := k.describeCopies(v, settled), k.o.Replica.NewImage()
	if k.o.Requests.View().Epoch != epoch || !bytes.Equal(before, k.describeCopies(v, settled)) {
		image.Close()
		return nil, errDisturbed
	}
	flushes := sumOfHorizons(image.Horizon)
	k.keepImage(id, image)
	return append(binary.BigEndian.AppendUint64(nil, uint64(flushes)), before...), nil
}

// keepImage takes over an image. If the snapshot is closed by now, its next step fails.
func (k *Keyspace) keepImage(id hold.ID, image *replica.Image) {
	defer image.Close()
	k.withImage(id, func(i *keptImage) {
		if i.image == nil {
			i.image = image.Share()
		}
	})
}

// describeCopies returns what this node has of each partition.
func (k *Keyspace) describeCopies(v *quorum.View, settled []*replog.Log) []byte {
	n, copies, isLogged := k.o.Requests, make([]byte, v.Ring.Q), k.isLogged(v.Ring, 0)
	for _, log := range settled {
		if !log.Status().HasHole {
			copies[log.Partition()] = copyVotes
		}
	}
	for p := range ring.Partition(v.Ring.Q) {
		switch {
		case isLogged, v.Local[p] < 0, n.Lacks(v, p) != 0:
		case n.Votes(p) && isApplied(n.MixedLog(v, p), v.Epoch):
			copies[p] = copyVotes
		default:
			copies[p] = copyDoubtful
		}
	}
	for _, journal := range n.JournalsAhead() {
		copies[v.Ring.PartitionOf(journal)] = copyNone
	}
	return copies
}

// isApplied reports whether a store vouches for all keys of its mixed log, which may be nil.
func isApplied(log *replog.Log, epoch ring.Epoch) bool { return log == nil || log.IsIdle(epoch) }

// checkPause renews a pause, and returns errDisturbed unless it has kept all writes away.
func (k *Keyspace) checkPause(id hold.ID) error {
	isQuiet := false
	k.withImage(id, func(i *keptImage) { isQuiet = i.image != nil && i.entries == k.o.Requests.EntriesNoted() })
	if !isQuiet || !k.o.Replica.Holds().Pause.Renew(id, k.leaseOf(id)) {
		return errDisturbed
	}
	return nil
}
