package keyspace

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// SpaceFlushed is the space of the system keys that hold, for each database (1 byte), its horizon:
// the timestamp up to which it was flushed (8 bytes, big endian).
const SpaceFlushed = 0x42

const (
	// connectWithin is how long a flush waits for members that have just joined or started.
	connectWithin = 2 * time.Second
	// catchUpAgain is the time between failed questions for the horizons of another node.
	catchUpAgain = time.Second
	// keysWithin is how long a flush waits for the count of the keys that it deletes.
	keysWithin = 100 * time.Millisecond
	// purgeAgain is the pause of a purge that a full disk has refused.
	purgeAgain = time.Second
)

// Flush deletes all keys of a database, of all databases when db is negative. It needs every
// member: a member that missed it would bring the keys back until it has caught up.
func (k *Keyspace) Flush(ctx context.Context, db int) error {
	at, err := k.o.Replica.AwaitTimestamp(k.o.Clock, 0)
	if err != nil {
		return err
	}
	first, last := db, db
	if db < 0 {
		first, last = 0, replica.Databases-1
	}
	body := binary.BigEndian.AppendUint64([]byte{byte(first), byte(last)}, uint64(at))
	for {
		r := k.o.Ring()
		if r == nil {
			return op.ErrNotReady
		}
		newest, from, err := k.flushMembers(ctx, r, body)
		if err != nil || newest <= quorum.EpochOf(r) {
			return err
		}
		// A node may have joined, and copied keys from a member before that member flushed.
		if _, err := k.o.AwaitRing(ctx, from, newest); err != nil {
			return fmt.Errorf("%w: a newer ring is not here yet: %w", op.ErrTimeout, err)
		}
	}
}

// flushMembers flushes at every member of a ring. It returns the newest epoch by which another
// member flushed, and that member.
func (k *Keyspace) flushMembers(ctx context.Context, r *ring.Ring, body []byte) (newest ring.Epoch, from ring.NodeID, err error) {
	connecting, cancel := context.WithTimeout(ctx, connectWithin)
	defer cancel()
	for i := range r.Members {
		if m := &r.Members[i]; m.State != ring.Removed && m.ID != k.o.Self && !k.awaitConnected(connecting, m.ID) {
			return 0, 0, fmt.Errorf("%w: a flush needs every node, and %s cannot be reached", op.ErrNoQuorum, m.Name)
		}
	}
	errs, epochs := make([]error, len(r.Members)), make([]ring.Epoch, len(r.Members))
	var wg sync.WaitGroup
	for i := range r.Members {
		if r.Members[i].State == ring.Removed {
			continue // it comes back empty, or not at all
		}
		wg.Go(func() {
			if id := r.Members[i].ID; id == k.o.Self {
				errs[i] = k.flushHere(body)
			} else {
				epochs[i], errs[i] = k.flushAt(ctx, id, body)
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, 0, fmt.Errorf("%w: %w", op.ErrTimeout, err)
	}
	for i, e := range epochs {
		if e > newest {
			newest, from = e, r.Members[i].ID
		}
	}
	return newest, from, nil
}

// awaitConnected waits for the connection with a member that is not dead, and reports whether it stands.
func (k *Keyspace) awaitConnected(ctx context.Context, id ring.NodeID) bool {
	for {
		changed := k.o.Requests.ReachChanged()
		if connected := k.o.Calls.Connected(id); connected || k.o.Dead(id) {
			return connected
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return k.o.Calls.Connected(id)
		}
	}
}

// flushAt flushes at another node. It returns the epoch of that node's ring then (see
// quorum.EpochOf): 8 bytes, big endian.
func (k *Keyspace) flushAt(ctx context.Context, id ring.NodeID, body []byte) (ring.Epoch, error) {
	answer, err := k.o.Calls.Ask(ctx, id, call.Flush, body)
	if err == nil && len(answer) != 8 {
		err = call.ErrMalformed
	}
	if err != nil {
		return 0, err
	}
	return ring.Epoch(binary.BigEndian.Uint64(answer)), nil
}

// serveFlush answers flushAt.
func (k *Keyspace) serveFlush(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	if err := k.flushHere(body); err != nil {
		return nil, err
	}
	return binary.BigEndian.AppendUint64(nil, uint64(quorum.EpochOf(k.o.Ring()))), nil
}

// flushHere flushes databases at this node. The body is
//
//	first database (1) ‖ last database (1) ‖ horizon (8, big endian)
func (k *Keyspace) flushHere(body []byte) error {
	if len(body) != 10 || body[0] > body[1] || body[1] >= replica.Databases {
		return call.ErrMalformed
	}
	at := hlc.Timestamp(binary.BigEndian.Uint64(body[2:]))
	// Two flushes at once must not leave the earlier horizon on disk.
	k.flushing.Lock()
	defer k.flushing.Unlock()
	var dbs []uint8
	for db := body[0]; db <= body[1]; db++ {
		if k.o.Replica.Horizon(db) < at {
			dbs = append(dbs, db)
		}
	}
	if dbs != nil {
		k.o.BeforeFlush(at.Time(), func() int64 { return k.keysHere(dbs) })
	}
	for _, db := range dbs {
		if err := k.saveHorizon(db, at); err != nil {
			return err
		}
	}
	if err := k.o.Commit(); err != nil {
		return err
	}
	emptied := false
	for db := body[0]; db <= body[1]; db++ {
		emptied = k.o.Replica.Flush(db, at) || emptied
	}
	if emptied {
		k.o.Flushed()
	}
	k.startPurge()
	return nil
}

// keysHere returns the keys of some databases at this node. It is 0 while a node that has just started counts them.
func (k *Keyspace) keysHere(dbs []uint8) (keys int64) {
	ctx, cancel := context.WithTimeout(k.o.Work.Context(), keysWithin)
	defer cancel()
	for _, db := range dbs {
		counted, _ := k.o.Replica.Count(ctx, db, 0, ring.Slots-1)
		keys += counted.Living
	}
	return keys
}

func (k *Keyspace) saveHorizon(db uint8, at hlc.Timestamp) error {
	return k.o.Store.SetOwn(key.AppendSystem(nil, SpaceFlushed, []byte{db}), binary.BigEndian.AppendUint64(nil, uint64(at)))
}

// SaveHorizons stores the horizons again, after damage.
func (k *Keyspace) SaveHorizons() error {
	k.flushing.Lock()
	defer k.flushing.Unlock()
	for db := range uint8(replica.Databases) {
		if at := k.o.Replica.Horizon(db); at != 0 {
			if err := k.saveHorizon(db, at); err != nil {
				return err
			}
		}
	}
	return k.o.Store.DB.Commit()
}

// LoadHorizons reads up to when databases were flushed before the node started.
func (k *Keyspace) LoadHorizons() error {
	for db := range uint8(replica.Databases) {
		b, found, err := k.o.Store.DB.Get(nil, key.AppendSystem(nil, SpaceFlushed, []byte{db}))
		if err != nil {
			return err
		}
		if found && len(b) == 8 {
			at := hlc.Timestamp(binary.BigEndian.Uint64(b))
			k.o.Replica.Flush(db, at)
			k.o.Replica.NoteVanished(at)
		}
		if b, _, err = k.o.Store.DB.Get(nil, purgedKey(db)); err == nil && len(b) == 8 { // otherwise it is purged again
			k.o.Replica.SetPurged(db, hlc.Timestamp(binary.BigEndian.Uint64(b)))
		}
	}
	return nil
}

// serveFlushed returns the horizons of this node, for each database that was ever flushed
//
//	database (1) ‖ horizon (8, big endian)
func (k *Keyspace) serveFlushed(context.Context, ring.NodeID, []byte) (out []byte, _ error) {
	for db := range uint8(replica.Databases) {
		if at := k.o.Replica.Horizon(db); at != 0 {
			out = binary.BigEndian.AppendUint64(append(out, db), uint64(at))
		}
	}
	return out, nil
}

// CatchUp takes the horizons of a node that has just been connected, in the background. A flush
// needs all members, but a member may have died before the flush reached it, and would bring the
// keys back.
func (k *Keyspace) CatchUp(id ring.NodeID) {
	k.o.Work.TryGo(func() {
		for k.o.Calls.Connected(id) {
			err := k.TakeHorizons(id)
			if err == nil || k.o.Work.Err() != nil {
				return
			}
			k.o.Logger.Warn().Err(err).Msg("it is not known yet what another node flushed")
			select {
			case <-k.o.Work.Done():
			case <-time.After(catchUpAgain):
			}
		}
	})
}

// TakeHorizons flushes what another node has flushed later than this one.
func (k *Keyspace) TakeHorizons(id ring.NodeID) error {
	answer, err := k.o.Calls.Ask(k.o.Work.Context(), id, call.Flushed, nil)
	if err != nil {
		return err
	}
	for ; len(answer) > 0; answer = answer[9:] {
		if len(answer) < 9 || answer[0] >= replica.Databases {
			return call.ErrMalformed
		}
		db, at := answer[0], answer[1:9]
		horizon := hlc.Timestamp(binary.BigEndian.Uint64(at))
		if horizon <= k.o.Replica.Horizon(db) {
			continue
		}
		// Later writes of this node must have later timestamps than the flush.
		if err := k.o.Clock.Observe(horizon); err != nil {
			return err
		}
		if err := k.flushHere(append([]byte{db, db}, at...)); err != nil {
			return err
		}
		k.o.Logger.Info().Uint8("db", db).Str("node", k.o.Calls.Name(id)).Msg("the node caught up on a flush that it missed")
	}
	return nil
}

// startPurge removes flushed records in the background, one purge at a time. A purge that finds the
// reserve of a full disk used up continues when its deletions have freed some space.
func (k *Keyspace) startPurge() {
	if k.purges.Add(1) > 1 {
		return
	}
	k.o.Work.TryGo(func() {
		for wanted := k.purges.Load(); wanted > 0 && k.o.Work.Err() == nil; {
			removed, err := k.purge()
			switch {
			case errors.Is(err, op.ErrFull):
				select {
				case <-k.o.Work.Done():
				case <-time.After(purgeAgain):
				}
				continue
			case err != nil:
				k.o.Logger.Error().Err(err).Msg("flushed keys cannot be removed")
			default:
				k.o.Logger.Info().Int("records", removed).Msg("flushed keys are removed")
			}
			wanted = k.purges.Add(-wanted)
		}
	})
}

// ResumePurge removes the flushed records that the last run has left.
func (k *Keyspace) ResumePurge() {
	if k.unpurged.Swap(false) {
		k.startPurge()
	}
}

// purge removes flushed records, and stores for which horizons that is done.
func (k *Keyspace) purge() (removed int, err error) {
	var horizons [replica.Databases]hlc.Timestamp
	for db := range uint8(replica.Databases) {
		if at := k.o.Replica.Horizon(db); at > k.o.Replica.Purged(db) {
			horizons[db] = at
		}
	}
	removed, err = k.o.Replica.Purge(func() bool { return k.o.Work.Err() != nil })
	for db, at := range horizons {
		if at == 0 || err != nil || k.o.Work.Err() != nil {
			continue
		}
		if err = k.o.Store.SetOwn(purgedKey(uint8(db)), binary.BigEndian.AppendUint64(nil, uint64(at))); err == nil {
			k.o.Replica.SetPurged(uint8(db), at)
		}
	}
	return removed, err
}

// purgedKey returns the key of the last horizon of a database whose records are all removed. Releases before
// 0.3.0 ignore it.
func purgedKey(db uint8) []byte { return key.AppendSystem(nil, SpaceFlushed, []byte{db, 'p'}) }

// Purging reports whether flushed records are being removed.
func (k *Keyspace) Purging() bool { return k.purges.Load() > 0 }
