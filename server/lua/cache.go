package lua

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// entrySize is about the memory of a cached script beside its program.
const entrySize = 512

// cache holds scripts up to a total size. It evicts scripts of EVAL before loaded ones, because a
// client that has loaded a script may not be prepared for NOSCRIPT.
type cache struct {
	mu        sync.RWMutex
	entries   map[Digest]*entry // all fields are guarded by mu
	evaluated list.List         // of *entry, the next to evict first
	loaded    list.List
	bytes     int
	evicted   int64
	flushed   uint64 // the time of the latest known flush
	latest    uint64 // the latest time of a script
}

// cached is a script as nodes tell each other about it.
type cached struct {
	script *Script
	added  uint64 // a time of cache.now
	loaded bool   // by SCRIPT LOAD
}

type entry struct {
	cached
	place *list.Element
	used  atomic.Bool // since eviction has last passed it
}

func (c cached) size() int { return entrySize + c.script.program.Size() }

func (c *cache) queue(e *entry) *list.List {
	if e.loaded {
		return &c.loaded
	}
	return &c.evaluated
}

// now returns the time in Unix nanoseconds, or a later one if the cache has seen that.
func (c *cache) now() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return max(uint64(time.Now().UnixNano()), c.latest+1, c.flushed+1)
}

// get returns a script, or a zero value.
func (c *cache) get(d Digest) cached {
	c.mu.RLock()
	defer c.mu.RUnlock()
	e := c.entries[d]
	if e == nil {
		return cached{}
	}
	if !e.used.Load() {
		e.used.Store(true)
	}
	return e.cached
}

// add adds a script, unless it is from before the latest flush.
func (c *cache) add(s cached, limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest = max(c.latest, s.added); s.added <= c.flushed {
		return
	}
	if old := c.entries[s.script.Digest]; old != nil {
		s.added, s.loaded = max(s.added, old.added), s.loaded || old.loaded
		c.remove(old)
	}
	if c.evict(&c.evaluated, limit-s.size()); s.loaded {
		c.evict(&c.loaded, limit-s.size())
	} else if c.bytes+s.size() > limit {
		return
	}
	e := &entry{cached: s}
	e.place, c.entries[s.script.Digest] = c.queue(e).PushBack(e), e
	c.bytes += s.size()
}

// shrink evicts scripts until the rest fits the limit.
func (c *cache) shrink(limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evict(&c.evaluated, limit)
	c.evict(&c.loaded, limit)
}

// evict removes the oldest scripts of a queue. A script that was used gets a second chance.
func (c *cache) evict(queue *list.List, limit int) {
	for c.bytes > limit && queue.Len() > 0 {
		if e := queue.Front().Value.(*entry); e.used.Swap(false) {
			queue.MoveToBack(e.place)
		} else {
			c.remove(e)
			c.evicted++
		}
	}
}

func (c *cache) remove(e *entry) {
	c.queue(e).Remove(e.place)
	delete(c.entries, e.script.Digest)
	c.bytes -= e.size()
}

// flush removes the scripts that were added up to the given time.
func (c *cache) flush(at uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at <= c.flushed {
		return
	}
	c.flushed = at
	for _, e := range c.entries {
		if e.added <= at {
			c.remove(e)
		}
	}
}

// shared returns what every node should know: the latest flush and the loaded scripts.
func (c *cache) shared() (flushed uint64, loaded []cached) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for at := c.loaded.Front(); at != nil; at = at.Next() {
		loaded = append(loaded, at.Value.(*entry).cached)
	}
	return c.flushed, loaded
}
