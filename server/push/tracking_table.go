package push

import (
	"maps"
	"math/bits"
	"slices"

	"kvstore/storage/budget"
)

// table says which clients have to hear of the change of a key. Like Redis it ignores databases.
type table struct {
	trackers trackers
	prefixes map[string]trackers
	keys     map[string]readers
	entries  int // pairs of a key and a reader
	bytes    int // of the names in keys
	maxKeys  int // 0: no limit
}

// maxKeyBytes bounds the names of the tracked keys together.
const maxKeyBytes = 256 << 20

// The table may take a trackingShare-th of the memory for requests.
const trackingShare = 4

// memory returns about the bytes of the table.
func (t *table) memory() int64 {
	const perKey, perEntry = 80, 24
	return int64(t.bytes + perKey*len(t.keys) + perEntry*t.entries)
}

type trackers map[*tracker]struct{}

// readers is the trackers that have read a key. Most keys have one.
type readers struct {
	first  *tracker
	others trackers
}

// TableStats describes the table of tracked keys.
type TableStats struct{ Clients, Keys, Entries, Prefixes int }

// TableStats returns the size of the table.
func (b *Broker) TableStats() TableStats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return TableStats{len(b.trackers), len(b.keys), b.entries, len(b.prefixes)}
}

// SetMaxKeys changes how many keys are tracked; 0 means no limit. Further keys displace others,
// which are invalidated.
func (b *Broker) SetMaxKeys(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.maxKeys = n
	b.evict()
}

// Read notes that a client is about to read a key. It implements pubsub.Cache.
func (b *Broker) Read(key []byte, reader uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.clients[reader]
	if c == nil || c.tracker == nil {
		return
	}
	t, r := c.tracker, b.keys[string(key)]
	switch _, known := r.others[t]; {
	case known, r.first == t:
		return
	case r.first == nil:
		r.first = t
		b.bytes += len(key)
	case r.others == nil:
		r.others = trackers{t: {}}
	default:
		if n := len(r.others); bits.OnesCount(uint(n)) == 1 { // so clients that are gone do not pile up
			maps.DeleteFunc(r.others, func(t *tracker, _ struct{}) bool { return t.client == nil })
			b.entries -= n - len(r.others)
		}
		r.others[t] = struct{}{}
	}
	b.keys[string(key)] = r
	b.entries++
	b.evict()
}

// evict invalidates random keys while the table is too large. The caller holds mu.
func (b *Broker) evict() {
	for key := range b.keys {
		if b.bytes <= maxKeyBytes && b.memory() <= budget.Room()/trackingShare && (b.maxKeys == 0 || len(b.keys) <= b.maxKeys) {
			return
		}
		b.invalidate([]byte(key), 0)
	}
}

// Changed implements pubsub.Cache.
func (b *Broker) Changed(key []byte, writer uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.invalidate(key, writer)
	for prefix, all := range b.prefixes {
		if len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix {
			it := item{kind: itemBroadcast, data: slices.Clone(key), prefix: int32(len(prefix))}
			for t := range all {
				b.tell(t, it, writer)
			}
		}
	}
}

// invalidate tells the readers of a key, and forgets them. The caller holds mu.
func (b *Broker) invalidate(key []byte, writer uint64) {
	r, tracked := b.keys[string(key)]
	if !tracked {
		return
	}
	delete(b.keys, string(key))
	b.entries -= 1 + len(r.others)
	b.bytes -= len(key)
	it := item{kind: itemKey, data: slices.Clone(key)}
	b.tell(r.first, it, writer)
	for t := range r.others {
		b.tell(t, it, writer)
	}
	// A writer that is not told stays a reader: its read may follow the write in a pipeline.
	if c := b.clients[writer]; c != nil && c.tracker != nil && c.tracker.NoLoop {
		if _, read := r.others[c.tracker]; read || r.first == c.tracker {
			b.keys[string(key)] = readers{first: c.tracker}
			b.entries++
			b.bytes += len(key)
		}
	}
}

// Reset implements pubsub.Cache.
func (b *Broker) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.forgetKeys()
	for t := range b.trackers {
		b.tell(t, item{kind: itemAllKeys}, 0)
	}
}

func (t *table) forgetKeys() { t.keys, t.entries, t.bytes = make(map[string]readers), 0, 0 }
