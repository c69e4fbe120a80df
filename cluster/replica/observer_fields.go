package replica

import (
	"bytes"
	"sync"
	"time"

	"kvstore/cluster/ring"
)

// fieldWatches are the hashes that operations have seen while a field had yet to expire. No write marks that
// moment, so a timer tells the Observer, and caches in clients drop what they have read.
type fieldWatches struct {
	mu    sync.Mutex
	armed map[fieldWatch]bool
}

type fieldWatch struct {
	token    ring.Token
	deadline int64
}

// Beyond these bounds a hash counts as changed early, which only costs its readers another request.
const (
	maxFieldWatches   = 1 << 16
	longestFieldWatch = 10 * time.Minute
)

// Watch implements collection.Watcher.
func (w *workspace) Watch(deadline int64) {
	r, k := w.pages.r, w.key
	watches, id := &r.observed.fields, fieldWatch{k.Token, deadline}
	watches.mu.Lock()
	armed, full := watches.armed[id], len(watches.armed) >= maxFieldWatches
	if !armed && !full {
		if watches.armed == nil {
			watches.armed = map[fieldWatch]bool{}
		}
		watches.armed[id] = true
	}
	watches.mu.Unlock()
	switch {
	case armed:
	case full:
		r.observed.observer.Stored(k, false)
	default:
		k.Name = bytes.Clone(k.Name)
		time.AfterFunc(min(time.Until(time.UnixMilli(deadline)), longestFieldWatch), func() {
			watches.mu.Lock()
			delete(watches.armed, id)
			watches.mu.Unlock()
			r.observed.observer.Stored(k, false)
			r.endTurn()
		})
	}
}
