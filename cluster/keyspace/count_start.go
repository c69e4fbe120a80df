package keyspace

import (
	"errors"

	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/storage"
	"kvstore/storage/key"
)

// StartCount counts, in the background, the keys that the node starts with. It also finds a purge that
// the last run has not finished; see ResumePurge.
func (k *Keyspace) StartCount() {
	holds, err := k.o.Store.HoldsUserKeys()
	if err == nil && !holds {
		return
	}
	k.o.Replica.MarkHoldsData()
	snapshot := k.o.Store.DB.NewSnapshot()
	record := k.o.Replica.StartCount()
	k.o.Work.Go(func() {
		defer snapshot.Close()
		next, flushed := key.AppendToken(nil, 0), false
		if err := k.o.Store.RetryDamaged(k.o.Work.Context(), func() (err error) {
			next, err = k.countFrom(snapshot, next, func(stored, value []byte) {
				flushed = flushed || k.isFlushed(stored, value)
				record(stored, value)
			})
			return err
		}); err != nil {
			k.o.Logger.Error().Err(err).Msg("the keys on disk cannot be counted")
			return
		}
		record(nil, nil)
		k.unpurged.Store(flushed)
	})
}

// countFrom counts the records from a key on, without those that are lost to damage. When it meets
// a damaged table it returns the key from which to continue once the engine has salvaged the table.
func (k *Keyspace) countFrom(snapshot *storage.Snapshot, from []byte, record func(key, value []byte)) (next []byte, err error) {
	it, err := snapshot.NewIter(storage.IterOptions{Lower: from, Upper: key.AppendToken(nil, uint64(ring.TokenEnd)), Left: true})
	if err != nil {
		return from, err
	}
	next = append(next, from...)
	for ok := it.First(); engine.SkipPages(it, ok) && k.o.Work.Err() == nil; ok = it.Next() {
		record(it.Key(), it.Value())
		next = append(append(next[:0], it.Key()...), 0)
	}
	return next, errors.Join(it.Err(), it.Close())
}
