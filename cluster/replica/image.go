package replica

import (
	"cmp"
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
	counts  *imageCounts // nil unless the image is counted
}

// imageCounts is the counts of a replica at one moment.
type imageCounts struct {
	living  [Databases]int64
	expired uint32 // the last second whose keys are taken out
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

// NewCountedImage is NewImage with the numbers of the keys, unless the replica still counts them. They fit the databases that
// nothing changes meanwhile: no write, no flush, and no Expire.
func (r *Replica) NewCountedImage() *Image {
	i, done := r.NewImage(), r.counts.complete.Load()
	if done != nil {
		select {
		case <-*done:
		default:
			return i
		}
	}
	counts := &imageCounts{expired: cmp.Or(r.counts.expired.Load(), r.counts.began)}
	for db := range r.counts.used() {
		if t := r.counts.dbs[db].Load(); t != nil {
			for slot := range t.living {
				counts.living[db] += t.living[slot].Load()
			}
		}
	}
	if r.counts.complete.Load() == done { // or a new count may have cleared some of the slots
		i.counts = counts
	}
	return i
}

// Living is Keys.Living for a whole database. ok is false unless the image is counted.
func (i *Image) Living(db uint8) (keys int64, ok bool) {
	if i.counts == nil {
		return 0, false
	}
	return i.counts.living[db%Databases], true
}

// IsCounted reports whether Living includes a key, which may have expired. The image must be counted.
func (i *Image) IsCounted(k Key) (bool, error) {
	view := i.NewView(k)
	defer view.Close()
	_, err := view.Load()
	end := view.s.expiry
	return end == forever || end != notKey && second(int64(end)) > i.counts.expired, view.Check(err)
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
