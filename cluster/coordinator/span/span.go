// Package span counts how far apart the keys of recent transactions lie. From these counts a plan tells which share
// of the transactions would span partitions, for any number of them.
//
// Partitions are equal runs of slots. So the keys of a transaction are in one of 2^k partitions if their slots agree in
// the first k bits.
//
// The methods of a Census may be called concurrently.
package span

import (
	"encoding/binary"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
)

const (
	// slotBits is the length of a slot.
	slotBits = 14
	// period is half of the time for which a transaction is recent.
	period = 30 * time.Minute
	// exact is the number of transactions after a start that all count. Then one in every sampleEvery stands for the
	// others. That is a prime, so that no rhythm of a client hides a kind of transaction.
	exact, sampleEvery = 1000, 61
)

// Counts has transactions by the number of first bits in which the slots of their keys agree.
type Counts [slotBits + 1]uint64

// Spanning returns how many of the transactions have keys in several of q partitions, and how many there are.
func (c *Counts) Spanning(q int) (spanning, all uint64) {
	for agreeing, n := range c {
		if all += n; 1<<agreeing < q {
			spanning += n
		}
	}
	return spanning, all
}

// Add adds other counts.
func (c *Counts) Add(other Counts) {
	for i, n := range other {
		c[i] += n
	}
}

// Append appends the counts as uvarints.
func (c *Counts) Append(dst []byte) []byte {
	for _, n := range c {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// Decode reverses Append.
func Decode(b []byte) (c Counts, ok bool) {
	r := codec.NewReader(b)
	for i := range c {
		c[i] = r.Uvarint()
	}
	return c, !r.Failed()
}

// Census has the counts of one node. The zero value is ready.
type Census struct {
	seen atomic.Uint64

	mu              sync.Mutex // guards the rest
	began           time.Time  // of the present period
	present, former Counts
}

// Weigh takes a transaction, and returns for how many it stands. Unless that is 0, the caller passes it to Note.
func (c *Census) Weigh() uint64 {
	switch seen := c.seen.Add(1); {
	case seen <= exact:
		return 1
	case seen%sampleEvery == 0:
		return sampleEvery
	}
	return 0
}

// Note counts a transaction on some keys.
func (c *Census) Note(now time.Time, keys []ring.Token, weight uint64) {
	var differing ring.Slot
	for _, t := range keys {
		differing |= t.Slot() ^ keys[0].Slot()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.turn(now)
	c.present[slotBits-bits.Len16(uint16(differing))] += weight
}

// Recent returns the counts of the last half hour to hour.
func (c *Census) Recent(now time.Time) Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.turn(now)
	counts := c.present
	counts.Add(c.former)
	return counts
}

// turn begins a period if one is due. The caller holds mu.
func (c *Census) turn(now time.Time) {
	switch age := now.Sub(c.began); {
	case age >= 2*period:
		c.began, c.present, c.former = now, Counts{}, Counts{}
	case age >= period:
		c.began, c.present, c.former = c.began.Add(period), Counts{}, c.present
	}
}
