package keyspace

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// SpaceFlushed is the space of the system keys that hold, for each database (1 byte), its horizon:
// the timestamp up to which it was flushed (8 bytes, big endian).
const SpaceFlushed = 0x42

const (
	// keysWithin is how long a flush waits for the count of the keys that it deletes.
	keysWithin = 100 * time.Millisecond
	// purgeAgain is the pause of a purge that a full disk has refused, or that has met a key with an unapplied entry.
	purgeAgain = time.Second
)

// flushRequest returns the body of call.Flush:
//
//	first database (1) ‖ last database (1) ‖ horizon (8, big endian)
func flushRequest(first, last uint8, at hlc.Timestamp) []byte {
	return binary.BigEndian.AppendUint64([]byte{first, last}, uint64(at))
}

// serveFlush answers with the epoch of this node's ring after the flush (see quorum.EpochOf): 8 bytes, big endian.
func (k *Keyspace) serveFlush(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	if len(body) != 10 || body[0] > body[1] || body[1] >= replica.Databases {
		return nil, call.ErrMalformed
	}
	if err := k.flushHere(body[0], body[1], hlc.Timestamp(binary.BigEndian.Uint64(body[2:]))); err != nil {
		return nil, err
	}
	return binary.BigEndian.AppendUint64(nil, uint64(quorum.EpochOf(k.o.Ring()))), nil
}

// errUnstored says that a flush holds at a node only until it restarts, or its disk takes writes. Other nodes match its text.
var errUnstored = errors.New("the flush is not stored")

func isUnstored(err error) bool {
	return err != nil && strings.Contains(err.Error(), errUnstored.Error())
}

// flushHere flushes databases at this node, also if it returns errUnstored.
func (k *Keyspace) flushHere(first, last uint8, at hlc.Timestamp) error {
	// Two flushes at once must not leave the earlier horizon on disk.
	k.flushing <- struct{}{}
	defer func() { <-k.flushing }()
	var dbs []uint8
	for db := first; db <= last; db++ {
		if k.o.Replica.Horizon(db) < at {
			dbs = append(dbs, db)
		}
	}
	if dbs != nil {
		k.o.BeforeFlush(at.Time(), func() int64 { return k.keysHere(dbs) })
	}
	var err error
	for db := first; db <= last && err == nil; db++ {
		if held := k.o.Replica.Horizon(db); held < at || k.unstored.Load() {
			err = k.saveHorizon(db, max(held, at))
		}
	}
	if err = cmp.Or(err, k.o.Commit()); err != nil {
		k.unstored.Store(true)
		err = fmt.Errorf("%w: %w", errUnstored, err)
	}
	if k.o.Replica.FlushRange(first, last, at) {
		if k.o.Replica.HoldsData() && k.o.Replica.Holds().Over(hold.Database(first)) == nil { // keys may be later than the flush
			k.miscounted.Store(true)
		}
		k.o.Flushed()
	}
	k.startPurge()
	return err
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

// SaveHorizons stores the horizons again, after damage or errUnstored.
func (k *Keyspace) SaveHorizons() error {
	k.flushing <- struct{}{}
	defer func() { <-k.flushing }()
	for db := range uint8(replica.Databases) {
		if at := k.o.Replica.Horizon(db); at != 0 {
			if err := k.saveHorizon(db, at); err != nil {
				return err
			}
		}
	}
	if err := k.o.Store.DB.Commit(); err != nil {
		return engine.Error(err)
	}
	k.unstored.Store(false)
	return nil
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
func (k *Keyspace) serveFlushed(ctx context.Context, _ ring.NodeID, request []byte) (out []byte, _ error) {
	holds := k.o.Replica.Holds().All()
	if string(request) == ofOrphan { // the members that ask would otherwise wait for each other
		holds = k.open.list()
	}
	if err := awaitFlushes(ctx, holds); err != nil {
		return nil, err
	}
	for db := range uint8(replica.Databases) {
		if at := k.o.Replica.Horizon(db); at != 0 {
			out = binary.BigEndian.AppendUint64(append(out, db), uint64(at))
		}
	}
	return out, nil
}

// awaitFlushes waits for the end of some holds. Their flushes may do without the node that asks.
func awaitFlushes(ctx context.Context, holds []<-chan struct{}) error {
	for _, over := range holds {
		select {
		case <-over:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Meet gives this node and another one the same horizons.
func (k *Keyspace) Meet(ctx context.Context, id ring.NodeID) error {
	if err := awaitFlushes(ctx, k.o.Replica.Holds().All()); err != nil {
		return err
	}
	answer, err := k.o.Calls.Ask(ctx, id, call.Flushed, nil)
	if err != nil {
		return err
	}
	return k.exchangeHorizons(ctx, id, answer)
}

// Greet is Meet for a caller that sends the request of call.Flushed itself. Requests must not use the node before
// finish has taken the answer.
func (k *Keyspace) Greet(id ring.NodeID) (request []byte, finish func(context.Context, []byte) error) {
	standing := k.o.Replica.Holds().All()
	return nil, func(ctx context.Context, answer []byte) error {
		if len(standing) > 0 || len(k.o.Replica.Holds().All()) > 0 { // the answer may be older than their flushes
			return k.Meet(ctx, id)
		}
		return k.exchangeHorizons(ctx, id, answer)
	}
}

// exchangeHorizons takes the answer of serveFlushed, and applies each flush at the node that lacks it.
func (k *Keyspace) exchangeHorizons(ctx context.Context, id ring.NodeID, answer []byte) (err error) {
	var theirs [replica.Databases]hlc.Timestamp
	for ; len(answer) > 0; answer = answer[9:] {
		if len(answer) < 9 || answer[0] >= replica.Databases {
			return call.ErrMalformed
		}
		theirs[answer[0]] = hlc.Timestamp(binary.BigEndian.Uint64(answer[1:]))
	}
	for first := uint8(0); first < replica.Databases && err == nil; first++ {
		own, other, last := k.o.Replica.Horizon(first), theirs[first], first
		for last+1 < replica.Databases && k.o.Replica.Horizon(last+1) == own && theirs[last+1] == other {
			last++ // FLUSHALL takes one step
		}
		switch {
		case own > other:
			_, err = k.o.Calls.Ask(ctx, id, call.Flush, flushRequest(first, last, own))
		case own < other:
			err = k.catchUp(id, first, last, other)
		}
		first = last
	}
	return err
}

// catchUp applies a flush that this node has missed.
func (k *Keyspace) catchUp(from ring.NodeID, first, last uint8, at hlc.Timestamp) error {
	// Later writes of this node must have later timestamps than the flush.
	if err := k.o.Clock.Observe(at); err != nil {
		return err
	}
	if err := k.flushHere(first, last, at); err != nil {
		return err
	}
	k.o.Logger.Info().Uint8("db", first).Str("node", k.o.Calls.Name(from)).Msg("the node caught up on a flush that it missed")
	return nil
}

// meetAll completes, in the background, a flush whose node may have reached only some members.
func (k *Keyspace) meetAll() {
	r := k.o.Ring()
	for i := 0; r != nil && i < len(r.Members); i++ {
		if id := r.Members[i].ID; id != k.o.Self && k.o.Calls.Connected(id) {
			k.o.Work.TryGo(func() { _ = k.Meet(k.o.Work.Context(), id) }) // the next connection does it too
		}
	}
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
			k.o.Work.Jobs.Note("removing flushed keys", err)
			switch {
			case errors.Is(err, op.ErrFull), errors.Is(err, replica.ErrPending):
				select {
				case <-k.o.Work.Done():
				case <-time.After(purgeAgain):
				}
				continue
			case err != nil:
				k.o.Logger.Error().Err(err).Msg("flushed keys cannot be removed")
			default:
				k.o.Logger.Info().Int("records", removed).Msg("flushed keys are removed")
				if k.miscounted.Swap(false) {
					k.countAgain()
				}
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
	if k.unstored.Load() {
		if err := k.SaveHorizons(); err != nil {
			return 0, err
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
