package replog

import (
	"cmp"

	"kvstore/storage"
	"kvstore/storage/budget"
)

// Limits bound the memory of the logs of a node, in bytes. One entry of each log may exceed each of them.
type Limits struct {
	// Overlay bounds the leader's unapplied effects. Admission waits while it is full.
	Overlay int64
	// Tail bounds the entries that a replica retains, apart from unapplied ones. A follower behind them has to jump.
	// The tail fills only while a replica lags, with lazy flushes, or with signed entries.
	Tail int64
	// Window bounds the entries of one log that a follower has not acknowledged. The leader sends it no further ones.
	Window int64
	// Backlog bounds the committed entries of one log that a follower has not applied. It acknowledges no further ones.
	Backlog int64
	// Missed bounds the keys that are remembered for absent replicas. Beyond it those compare their whole stores.
	Missed int64
	// Piece is the size of the pieces in which a long entry is prepared.
	Piece int
}

// ensureDefaults gives each limit a share of the memory budget, up to a size that suffices at any load.
func (l *Limits) ensureDefaults() {
	share := func(limit *int64, parts, most int64) {
		if *limit == 0 {
			*limit = min(budget.Room()/parts, most)
		}
	}
	share(&l.Overlay, 32, 16<<20)    // some ten thousand small writes
	share(&l.Tail, 16, 64<<20)       // about a second of writes at full load
	share(&l.Window, 64, 8<<20)      // well below the queue of a connection
	share(&l.Backlog, 64, 2<<20)     // about 20 ms of applying, for which a takeover waits
	share(&l.Missed, 32, 128<<20)    // some tens of millions of keys
	l.Piece = cmp.Or(l.Piece, 2<<20) // other writes wait for the flush of one
}

// isOverlayFull reports whether admission waits. A log within its share never waits for the others. The oldest entry does not count,
// or all writes would wait until a large one is applied.
func (l *Log) isOverlayFull() bool {
	all, bytes := l.set.All(), l.store.OverlayBytes()
	if bytes*int64(len(all)) < l.o.Limits.Overlay {
		return false
	}
	for _, other := range all {
		if other != l {
			bytes += other.store.OverlayBytes()
		}
	}
	return bytes-l.store.FirstBytes() >= l.o.Limits.Overlay
}

// tailLimit returns the bound of this tail. The only log has the whole limit. One among many has half of what the others leave, so the
// logs that need long tails get equal ones. The caller holds mu.
func (l *Log) tailLimit() int64 {
	logs, others := int64(max(len(l.set.All()), 1)), l.set.tailBytes.Load()-l.tailBytes
	return max(l.o.Limits.Tail-others, 0) * logs / (2*logs - 1)
}

// trim drops the oldest applied entries until the tail has at most some bytes. The caller holds mu.
func (l *Log) trim(most int64) {
	l.noteTrimmed(l.node.Trim(most))
	if _, size := l.node.Tail(); size != l.tailBytes {
		l.set.tailBytes.Add(size - l.tailBytes)
		l.tailBytes = size
	}
}

// isSwamped reports whether a follower with a backlog takes no further entries. The windows of many logs together would
// exceed the memory. The caller holds mu.
func (l *Log) isSwamped() bool {
	return l.applier.backlog > 0 && l.set.tailBytes.Load()-l.tailBytes > l.o.Limits.Tail+l.o.Limits.Window
}

const (
	// messageSize is the size of entries after which a message takes no further one. It leaves room below fragmentSize.
	messageSize = 64 << 10
	// maxEntry bounds one entry, and all large entries of the overlay together. A batch of the engine then has room for
	// them, and for a full overlay or window of small ones.
	maxEntry = storage.MaxBatchSize - 32<<20
)
