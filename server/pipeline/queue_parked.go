package pipeline

// parkedCalls is a hash table of a connection's parked calls, by the hash of their key. The calls
// themselves form the chains; the latest call on a key comes first.
type parkedCalls struct {
	buckets []*call // its length is a power of two; nil if no call is parked
	n       int
}

// minBuckets is the initial size of the table, maxIdleBuckets the largest size that an idle
// connection keeps.
const (
	minBuckets     = 32
	maxIdleBuckets = 128
)

func (u *parkedCalls) bucket(hash uint64) **call {
	return &u.buckets[(hash>>8^hash>>32)&uint64(len(u.buckets)-1)]
}

// add inserts a parked call.
func (u *parkedCalls) add(c *call) {
	if u.n == len(u.buckets) {
		u.grow()
	}
	u.n++
	u.link(c)
}

func (u *parkedCalls) link(c *call) {
	first := u.bucket(c.hash)
	c.prev, c.next = *first, nil
	if c.prev != nil {
		c.prev.next = c
	}
	*first = c
}

func (u *parkedCalls) grow() {
	old := u.buckets
	u.buckets = make([]*call, max(minBuckets, 2*len(old)))
	for _, c := range old {
		for c != nil && c.prev != nil {
			c = c.prev
		}
		for c != nil { // oldest first, to keep their order
			next := c.next
			u.link(c)
			c = next
		}
	}
}

// remove removes a completed call.
func (u *parkedCalls) remove(c *call) {
	if c.next != nil {
		c.next.prev = c.prev
	} else {
		*u.bucket(c.hash) = c.prev
	}
	if c.prev != nil {
		c.prev.next = c.next
	}
	c.prev, c.next = nil, nil
	if u.n--; u.n == 0 && len(u.buckets) > maxIdleBuckets {
		u.buckets = nil
	}
}

// latest returns the latest parked call on a key, or nil.
func (u *parkedCalls) latest(hash uint64) *call {
	if u.n == 0 {
		return nil
	}
	for c := *u.bucket(hash); c != nil; c = c.prev {
		if c.hash == hash {
			return c
		}
	}
	return nil
}

// previousOnKey returns the call before c on the same key, or nil.
func (c *call) previousOnKey() *call {
	e := c.prev
	for e != nil && e.hash != c.hash {
		e = e.prev
	}
	return e
}

// nextOnKey returns the call after c on the same key, or nil.
func (c *call) nextOnKey() *call {
	l := c.next
	for l != nil && l.hash != c.hash {
		l = l.next
	}
	return l
}
