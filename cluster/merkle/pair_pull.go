package merkle

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"kvstore/cluster/internal/pace"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// pulledPage is a page of another replica's records.
type pulledPage struct {
	records []replica.Record
	size    int    // of the records, in bytes
	from    []byte // first key of the page
	next    []byte // first key of the next page; empty at the end
	err     error
}

// endIn returns the leaf at which a page of a span ends.
func (p *pulledPage) endIn(s span) uint32 {
	if len(p.next) < 8 {
		return leafOf(s.hi)
	}
	return leafOf(min(ring.Token(binary.BigEndian.Uint64(p.next)), s.hi))
}

// pull copies all records of a span from the other replica. It is used where this copy has nothing,
// or too little to be worth a comparison. It reads the next page while it merges one.
func (c *pair) pull(ctx context.Context, s span) error { return c.pullAs(ctx, s, false) }

// pullAs is pull that may store records as tables. A comparison must follow then; see replica.Arrival.
func (c *pair) pullAs(ctx context.Context, s span, tables bool) error {
	from, _ := s.bounds()
	page := c.page(ctx, s, from)
	var arrival *replica.Arrival
	if size := page.size; tables {
		if len(page.next) > 0 {
			size = pageBytes
		}
		arrival = c.k.o.Store.NewArrival(s.hi, size)
		defer arrival.Close()
	}
	for {
		if page.err != nil {
			return page.err
		}
		if len(page.next) == 0 {
			if err := c.merge(ctx, s, page, arrival); err != nil {
				return err
			}
			return c.pullElements(ctx, page.records)
		}
		var (
			wg    sync.WaitGroup
			ahead pulledPage
		)
		reading, stop := context.WithCancel(ctx)
		wg.Go(func() { ahead = c.page(reading, s, page.next) })
		err := c.merge(ctx, s, page, arrival)
		if err != nil {
			stop()
		}
		wg.Wait()
		stop()
		if err == nil {
			err = c.pullElements(ctx, page.records)
		}
		if err != nil {
			return err
		}
		page = ahead
	}
}

// page requests a page. It may run concurrently with merge.
func (c *pair) page(ctx context.Context, s span, from []byte) (p pulledPage) {
	body := binary.BigEndian.AppendUint64(c.records(opPull), uint64(c.deathHorizon))
	body = binary.BigEndian.AppendUint64(appendBytes(body, from), uint64(s.hi))
	m, isLeftOut, err := c.askRecords(ctx, body, false)
	if err == nil && c.isCopy && c.k.logOf(c.p) != nil {
		err = c.k.o.Store.Commit(true) // a table of these records must not outlast what the log has noted of them
	}
	if err != nil {
		return pulledPage{err: err}
	}
	p.from, p.next = from, m.Bytes()
	p.size = len(m.Rest())
	if p.records = c.k.takenRecords(m, isLeftOut); m.Failed() {
		p.err = errMalformed
	}
	return p
}

// merge merges a page of a span.
func (c *pair) merge(ctx context.Context, s span, p pulledPage, arrival *replica.Arrival) error {
	c.count(len(p.records), len(p.records))
	c.reportMoved(len(p.records), p.size)
	for _, r := range p.records {
		if len(r.Key) >= 8 {
			c.differing[leafOf(ring.Token(binary.BigEndian.Uint64(r.Key)))] = true
		}
	}
	if err := c.store(ctx, p.records, arrival); err != nil {
		return err
	}
	arrival.Store(len(p.next) == 0)
	if c.reached != nil {
		c.reached(p.endIn(s))
	}
	if !c.replaceMissing {
		return nil
	}
	_, end := s.bounds()
	if len(p.next) > 0 {
		end = p.next
	}
	return c.replaceMissingKeys(p.records, p.from, end)
}

// store merges records of the other replica in slices. arrival may be nil.
func (c *pair) store(ctx context.Context, records []replica.Record, arrival *replica.Arrival) error {
	if err := c.contest.screen(records); err != nil {
		return err
	}
	for slice := range pace.Slices(ctx, c.k.o.Pacer, records) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := c.k.o.Store.Repair(arrival.Take(slice), c.replaceUpTo); err != nil {
			return fmt.Errorf("merge records: %w", err)
		}
	}
	return nil
}

// replaceMissingKeys makes the data of all keys between from and end yield that are not in has, the
// records of the other replica.
func (c *pair) replaceMissingKeys(has []replica.Record, from, end []byte) error {
	var stray [][]byte
	err := c.k.o.Store.ScanLeft(from, end, func(name, _ []byte) bool {
		_, found := slices.BinarySearchFunc(has, name, func(r replica.Record, name []byte) int { return bytes.Compare(r.Key, name) })
		if !found {
			stray = append(stray, bytes.Clone(name))
		}
		return true
	})
	for _, name := range stray {
		if err == nil {
			_, err = c.k.o.Store.DropOld(name, c.replaceUpTo)
		}
	}
	return err
}
