package replog

import (
	"kvstore/storage"
	"kvstore/storage/budget"
)

// Limits bound the memory of a Log, in bytes. One entry may exceed each of them.
type Limits struct {
	// Overlay bounds the leader's unapplied effects. Admission waits while it is full.
	Overlay int64
	// Tail bounds the entries that a replica retains, apart from unapplied ones. A follower behind them has to jump.
	// The tail fills only while a replica lags, with lazy flushes, or with signed entries.
	Tail int64
	// Window bounds the entries that a follower has not acknowledged. The leader sends it no further ones.
	Window int64
	// Backlog bounds the committed entries that a follower has not applied. It acknowledges no further ones.
	Backlog int64
}

// ensureDefaults gives each limit a share of the memory budget, up to a size that suffices at any load.
func (l *Limits) ensureDefaults() {
	share := func(limit *int64, parts, most int64) {
		if *limit == 0 {
			*limit = min(budget.Room()/parts, most)
		}
	}
	share(&l.Overlay, 32, 16<<20) // some ten thousand small writes
	share(&l.Tail, 16, 64<<20)    // about a second of writes at full load
	share(&l.Window, 64, 8<<20)   // well below the queue of a connection
	share(&l.Backlog, 64, 2<<20)  // about 20 ms of applying, for which a takeover waits
}

const (
	// messageSize is the size of entries after which a message takes no further one. It leaves room below fragmentSize.
	messageSize = 64 << 10
	// maxEntry bounds one entry, and all large entries of the overlay together. A batch of the engine then has room for
	// them, and for a full overlay or window of small ones.
	maxEntry = storage.MaxBatchSize - 32<<20
)
