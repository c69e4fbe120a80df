package cache

const (
	// At most 1/pinShare of a cache may be pinned, so that the rest stays evictable. Cold blocks may be
	// pinned only up to 1/coldShare. With the default settings that is enough for the filters and indexes of
	// about 8 GiB of data. The difference is reserved for the hot blocks of the upper levels.
	pinShare  = 2
	coldShare = 3
)

// Pin turns a handle into a long-term one, for a block that its reader uses without a lookup. It
// returns false if too much is pinned already, or if the block is outside the cache; h then stays a
// normal handle. Hot blocks have the higher limit. The caller must release a pinned block with
// Unpin.
func (c *Cache) Pin(h *Handle, hot bool) bool {
	limit := c.size / coldShare
	if hot {
		limit = c.size / pinShare
	}
	if h.rec == nil {
		return false
	}
	if n := int64(h.rec.size); c.pinned.Add(n) > limit {
		c.pinned.Add(-n)
		return false
	}
	return true
}

// Unpin releases a pinned block.
func (c *Cache) Unpin(h *Handle) {
	c.pinned.Add(-int64(h.rec.size))
	h.Release()
}
