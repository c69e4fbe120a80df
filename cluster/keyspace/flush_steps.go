package keyspace

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
)

const (
	// connectWithin is how long a flush waits for members that have just joined or started. It is also long enough
	// for all connections with a dead machine to end.
	connectWithin = 3 * time.Second
	// holdWithin bounds the wait for a member's hold, beside round trips. Clients of the other members wait meanwhile.
	holdWithin = time.Second
	// holdAgain is the time between two attempts to hold all members.
	holdAgain = 100 * time.Millisecond
	// holdLease ends a hold whose flush has stopped, although the connection with its node stands.
	holdLease = 5 * time.Second
	// leastReplicas is the number of replicas from which no quorum does without a member that has flushed.
	leastReplicas = 3
)

// Flush deletes all keys of a database, of all databases when db is negative. It does without one voter that is down.
// After op.ErrNoQuorum nothing has changed.
func (k *Keyspace) Flush(ctx context.Context, db int) error {
	dbs := [2]byte{byte(db), byte(db)}
	if db < 0 {
		dbs = [2]byte{0, replica.Databases - 1}
	}
	connecting, cancel := context.WithTimeout(ctx, connectWithin)
	defer cancel()
	for {
		f := &flush{k: k, dbs: dbs, ring: k.o.Ring(), number: rand.Uint64()}
		if f.ring == nil {
			return op.ErrNotReady
		}
		if err := f.findMembers(connecting); err != nil {
			return fmt.Errorf("%w: %w", op.ErrNoQuorum, err)
		}
		latest, err := f.hold(ctx)
		if err == nil {
			defer f.unhold(ctx)
			return f.apply(ctx, latest)
		}
		f.unhold(ctx)
		select {
		case <-connecting.Done():
			return fmt.Errorf("%w: %w", op.ErrNoQuorum, err)
		case <-time.After(holdAgain):
		}
	}
}

// flush is one attempt to flush the cluster.
type flush struct {
	k      *Keyspace
	dbs    [2]byte // the first database and the last one
	number uint64  // of its holds

	ring    *ring.Ring
	present []ring.NodeID
	absent  ring.NodeID   // 0 if all members are present
	asked   []ring.NodeID // for a hold
	detours call.Detours  // to the present members that only others reach
}

// findMembers waits until enough members of the ring are connected.
func (f *flush) findMembers(ctx context.Context) error {
	o := &f.k.o
	for {
		changed := o.Requests.ReachChanged()
		var missing []ring.NodeID
		f.present, f.absent = nil, 0
		for _, m := range f.ring.Members {
			switch {
			case m.State == ring.Removed: // it comes back empty, or not at all
			case m.ID == o.Self || o.Calls.Connected(m.ID):
				f.present = append(f.present, m.ID)
			default:
				missing = append(missing, m.ID)
			}
		}
		// A member without data stores no write. It learns of the flush when it returns; see Meet.
		missing = slices.DeleteFunc(f.findDetours(ctx, missing), func(id ring.NodeID) bool { return !f.ring.Member(id).IsVoter() })
		switch {
		case len(missing) == 0:
			return nil
		case len(missing) == 1 && hasOtherReplicas(f.ring, missing[0]):
			f.absent = missing[0]
			return nil
		case ctx.Err() != nil || !slices.ContainsFunc(missing, func(id ring.NodeID) bool { return !o.Dead(id) }):
			return fmt.Errorf("a flush needs more nodes, and %s cannot be reached", o.Calls.Name(missing[0]))
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// findDetours makes the missing members present that others reach, and returns the rest.
func (f *flush) findDetours(ctx context.Context, missing []ring.NodeID) (left []ring.NodeID) {
	f.detours = f.k.o.Calls.FindDetours(ctx, missing, f.present)
	for _, id := range missing {
		if f.detours[id] != 0 {
			f.present = append(f.present, id)
		} else {
			left = append(left, id)
		}
	}
	return left
}

// hasOtherReplicas reports whether a member needs another replica for each of its quorums.
func hasOtherReplicas(r *ring.Ring, id ring.NodeID) bool {
	for p := range ring.Partition(r.Q) {
		if replicas := r.Replicas(p); len(replicas) < leastReplicas && slices.Contains(replicas, id) {
			return false
		}
	}
	return true
}

// hold holds all present members, and returns the latest of their timestamps. The request is, in big endian,
//
//	first database (1) ‖ last database (1) ‖ number (8) ‖ the absent member, or 0 (8)
//
// and the answer is a timestamp (8).
func (f *flush) hold(ctx context.Context) (latest hlc.Timestamp, err error) {
	o := &f.k.o
	within := holdWithin + quorum.RoundTrips*o.Requests.View().RoundTrip()
	if err := f.probeSuspects(ctx, within); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	f.asked = f.present
	times, err := f.askAll(ctx, f.present, call.Hold, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(f.dbs[:], f.number), uint64(f.absent)))
	return hlc.Timestamp(slices.Max(times)), err
}

// probeSuspects returns nil if the members answer that requests avoid, so that no client waits in a hold for a silent
// one. The probe ends a hold that has not begun.
func (f *flush) probeSuspects(ctx context.Context, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	suspects := slices.DeleteFunc(slices.Clone(f.present), func(id ring.NodeID) bool {
		return f.k.o.Requests.ReachOf(id) != quorum.Suspect && f.detours[id] == 0
	})
	_, err := f.askAll(ctx, suspects, call.Unhold, binary.BigEndian.AppendUint64(nil, f.number))
	return err
}

// serveHold answers flush.hold. A member that is connected with the absent one refuses: that one would go on writing.
func (k *Keyspace) serveHold(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	in := codec.NewReader(body)
	first, last, number, absent := in.Byte(), in.Byte(), in.Uint64(), ring.NodeID(in.Uint64())
	if in.Failed() {
		return nil, call.ErrMalformed
	}
	dbs := hold.All
	if first == last {
		dbs = hold.Database(first)
	}
	id := hold.ID{Node: from, Number: number}
	k.open.add(id, dbs)
	k.o.Replica.Holds().Begin(id, dbs, holdLease, func() {
		k.open.close(id)
		k.meetAll()
	})
	if absent != 0 && k.o.Calls.Connected(absent) { // a later connection waits for the hold; see Meet
		return nil, fmt.Errorf("a flush cannot reach %s, although that node is up", k.o.Calls.Name(absent))
	}
	if err := k.o.Replica.Holds().Answered.Await(ctx); err != nil {
		return nil, err
	}
	switch v := k.o.Requests.View(); { // for the checkpoint from before the flush
	case v != nil && k.isLogged(v.Ring, first):
		k.awaitLogsBriefly(ctx)
	case k.o.Requests.MixesKeys(v):
		briefly, cancel := context.WithTimeout(ctx, holdWithin/2)
		defer cancel()
		_ = k.await(briefly, k.o.Requests.AwaitEffects) // the flush goes on without leaders
	}
	// A new timestamp would need the disk.
	return binary.BigEndian.AppendUint64(nil, uint64(k.o.Clock.Present(time.Now()))), nil
}

// unhold ends the holds. The request is their number (8). A member that misses it has the lease.
func (f *flush) unhold(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), holdWithin)
	defer cancel()
	_, _ = f.askAll(ctx, f.asked, call.Unhold, binary.BigEndian.AppendUint64(nil, f.number))
}

func (k *Keyspace) serveUnhold(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	if len(body) != 8 {
		return nil, call.ErrMalformed
	}
	id := hold.ID{Node: from, Number: binary.BigEndian.Uint64(body)}
	k.open.close(id)
	k.o.Replica.Holds().End(id)
	return make([]byte, 8), nil
}

// apply chooses the horizon after a timestamp, and flushes at the members.
func (f *flush) apply(ctx context.Context, latest hlc.Timestamp) error {
	o := &f.k.o
	at, err := o.Replica.AwaitTimestamp(o.Clock, latest)
	if err != nil {
		return message.StoreError(err)
	}
	for {
		epochs, err := f.askAll(ctx, f.present, call.Flush, flushRequest(f.dbs[0], f.dbs[1], at))
		newest := slices.Max(epochs)
		if err == nil && ring.Epoch(newest) <= quorum.EpochOf(f.ring) {
			return nil
		}
		if err == nil { // a node may have joined, and copied keys from a member before that member flushed
			err = f.followRing(ctx, f.present[slices.Index(epochs, newest)], ring.Epoch(newest))
		}
		if err != nil {
			return fmt.Errorf("%w: %w", op.ErrTimeout, err)
		}
	}
}

// followRing finds the members of the ring that one of them has.
func (f *flush) followRing(ctx context.Context, from ring.NodeID, epoch ring.Epoch) error {
	if _, err := f.k.o.AwaitRing(ctx, from, epoch); err != nil {
		return fmt.Errorf("a newer ring is not here yet: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, connectWithin)
	defer cancel()
	absent := f.absent
	f.ring = f.k.o.Ring()
	if err := f.findMembers(ctx); err != nil || f.absent == 0 || f.absent == absent {
		return err
	}
	return fmt.Errorf("%s cannot be reached", f.k.o.Calls.Name(f.absent))
}

// askAll calls some members at once. Each answers with a number (8, big endian). One member may fail to store
// the flush, in place of an absent one. This node flushes last, so that the others can find out the outcome without it.
func (f *flush) askAll(ctx context.Context, ids []ring.NodeID, method call.Method, body []byte) (numbers []uint64, _ error) {
	numbers, errs := make([]uint64, len(ids)), make([]error, len(ids))
	ask := func(i int) {
		answer, err := f.k.o.Calls.AskBy(ctx, f.detours, ids[i], method, body)
		if errs[i] = err; len(answer) == 8 {
			numbers[i] = binary.BigEndian.Uint64(answer)
		} else if err == nil {
			errs[i] = call.ErrMalformed
		}
	}
	last := -1
	if method == call.Flush && len(ids) > 1 {
		last = slices.Index(ids, f.k.o.Self)
	}
	var wg sync.WaitGroup
	for i := range ids {
		if i != last {
			wg.Go(func() { ask(i) })
		}
	}
	wg.Wait()
	if last >= 0 && hasAnyApplied(slices.Delete(slices.Clone(errs), last, last+1)) {
		ask(last)
	}
	if i := slices.IndexFunc(errs, isUnstored); i >= 0 && f.absent == 0 && hasOtherReplicas(f.ring, ids[i]) {
		errs[i] = nil // after a restart it is like a member that was down
	}
	return numbers, errors.Join(errs...)
}

// hasAnyApplied reports whether one of some answers to call.Flush says that the flush holds at its node.
func hasAnyApplied(errs []error) bool {
	return slices.ContainsFunc(errs, func(err error) bool { return err == nil || isUnstored(err) })
}
