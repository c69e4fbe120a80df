package transfer

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
)

// Metrics count the work since the start.
type Metrics struct {
	Changes  atomic.Uint64 // changes of the ring by this node
	Copied   atomic.Uint64 // partitions
	Dropped  atomic.Uint64 // partitions
	Keys     atomic.Uint64 // copied or given
	Bytes    atomic.Uint64 // copied or given
	Failures atomic.Uint64 // attempts that had to be repeated
}

// Move is the progress of a transfer.
type Move struct {
	ring.Transfer
	Keys, AllKeys   int64         // AllKeys is an estimate, 0 while unknown
	Bytes, AllBytes int64         // AllBytes is an estimate, too
	Began           time.Time     // zero while it waits for a slot
	Left            time.Duration // until it is done, at the rate so far; 0 while unknown
	Reason          string        // error of the last attempt
}

// Progress is the progress of a node's transfers.
type Progress struct {
	Paused   bool
	Waiting  int    // this node's transfers that have not begun
	Moving   []Move // this node's transfers that have begun, sorted by partition
	Copied   int    // transfers in Moving that have all data, and wait for their last steps
	Keys     int64  // moved by the transfers in Moving that are not Copied
	Bytes    int64
	AllKeys  int64 // total of the same transfers; an estimate
	AllBytes int64
	Rate     float64       // recent bytes a second
	Left     time.Duration // until Moving and Waiting are done, at the rate so far; 0 while unknown
	Dropping int           // partitions that this node still has to drop
	Reason   string        // why the last change of the ring failed
	LeftWhy  string        // why the last partition was not dropped
}

// Progress returns the progress of the node's transfers.
func (d *Driver) Progress() Progress {
	r := d.o.Ring()
	if r == nil {
		return Progress{}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	p := Progress{Paused: r.Paused, Dropping: len(d.foreign), Reason: d.reason, LeftWhy: d.foreignReason}
	now := time.Now()
	for _, t := range r.Transfers {
		switch {
		case t.Driver() != d.o.Self:
		case t.Step == ring.Waiting:
			p.Waiting++
		default:
			m := d.moves[task{t, kindOf(r, t)}]
			p.add(m.progress(t, now), t.Step == ring.Switched || m != nil && m.ready)
		}
	}
	slices.SortFunc(p.Moving, func(a, b Move) int { return cmp.Compare(a.Partition, b.Partition) })
	p.Rate = d.rate.of(now, d.Metrics.Bytes.Load())
	if copying := len(p.Moving) - p.Copied; copying > 0 && p.AllBytes > 0 {
		d.meanSize = float64(p.AllBytes) / float64(copying)
	}
	if p.Rate > 0 && p.Waiting+len(p.Moving) > p.Copied {
		// Waiting partitions are assumed to be as large as those that copy, or that were copied
		// last.
		rest := float64(p.AllBytes-p.Bytes) + float64(p.Waiting)*d.meanSize
		p.Left = time.Duration(max(rest, 0) / p.Rate * float64(time.Second))
	}
	return p
}

// add adds a transfer that has begun. A copied one does not count towards the remaining data.
func (p *Progress) add(m Move, copied bool) {
	p.Moving = append(p.Moving, m)
	if copied {
		p.Copied++
		return
	}
	p.Keys += m.Keys
	p.Bytes += m.Bytes
	p.AllKeys += m.AllKeys
	p.AllBytes += m.AllBytes
}

// progress returns the progress of a transfer. The caller holds the driver's mu; m may be nil.
func (m *move) progress(t ring.Transfer, now time.Time) Move {
	out := Move{Transfer: t}
	if m == nil {
		return out
	}
	out.Keys, out.Bytes, out.Began, out.Reason = m.keys, m.bytes, m.began, m.reason
	out.AllKeys, out.AllBytes = max(m.size.Keys, m.keys), max(m.size.Bytes, m.bytes)
	if m.ready || t.Step == ring.Switched {
		out.AllKeys, out.AllBytes = m.keys, m.bytes
		return out
	}
	if spent := now.Sub(m.began); !m.began.IsZero() && m.bytes > 0 && spent > 0 {
		out.Left = time.Duration(float64(out.AllBytes-m.bytes) / float64(m.bytes) * float64(spent))
	}
	return out
}

// rate computes the bytes a second over the last seconds.
type rate struct {
	at    time.Time
	bytes uint64
	last  float64
}

// rateOver is the shortest time for a new rate, because rates over less time fluctuate.
const rateOver = 2 * time.Second

// of returns the present rate, given the total number of bytes so far.
func (r *rate) of(now time.Time, bytes uint64) float64 {
	passed := now.Sub(r.at)
	switch {
	case r.at.IsZero() || passed > 10*rateOver:
		r.at, r.bytes, r.last = now, bytes, 0
	case passed >= rateOver:
		r.last = float64(bytes-r.bytes) / passed.Seconds()
		r.at, r.bytes = now, bytes
	case r.last == 0 && passed > rateOver/8:
		return float64(bytes-r.bytes) / passed.Seconds()
	}
	return r.last
}
