package replica

import (
	"sync/atomic"

	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// Image is all keys of a replica at one moment. A later flush does not change it. It must be closed.
type Image struct {
	r       *Replica
	store   Snapshot
	flushed horizons
	users   atomic.Int32
}

// NewImage returns the keys as they are stored now.
func (r *Replica) NewImage() *Image {
	i := &Image{r: r, store: r.store.(PageStore).Snapshot()}
	for db := range i.flushed { // afterwards, because a purge follows its horizon
		i.flushed[db].Store(r.flushed[db].Load())
	}
	i.users.Store(1)
	return i
}

// Share returns the image for a further user, who has to close it too.
func (i *Image) Share() *Image {
	i.users.Add(1)
	return i
}

// Close implements Snapshot.
func (i *Image) Close() {
	if i.users.Add(-1) == 0 {
		i.store.Close()
	}
}

// Get implements Snapshot.
func (i *Image) Get(dst, key []byte) ([]byte, bool, error) { return i.store.Get(dst, key) }

// Horizon is Replica.Horizon.
func (i *Image) Horizon(db uint8) hlc.Timestamp { return i.flushed.stored(db) }

// Heads is Replica.Heads.
func (i *Image) Heads(q *HeadScan, fn func(stored []byte, h *Head) bool) error {
	return i.store.(HeadStore).ScanEncodedHeads(q, decodingHeads(fn))
}

// NewView is Replica.NewView.
func (i *Image) NewView(k Key) *View { return i.r.viewOf(i.Share(), k) }

// Record returns the stored record of a key, even if no command would see it.
func (i *Image) Record(k Key) ([]byte, error) {
	record, _, err := i.Get(nil, key.AppendUser(nil, uint64(k.Token), k.DB, k.Name))
	return record, err
}

// horizonOf returns the time up to which a scratch takes a database for flushed.
func (r *Replica) horizonOf(s *Scratch, db uint8) hlc.Timestamp {
	if i, ok := s.snapshot.(*Image); ok {
		return i.flushed.of(db)
	}
	return r.flushed.of(db)
}
