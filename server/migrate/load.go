package migrate

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"

	"kvstore/cluster/ring"
	"kvstore/resp/client"
	"kvstore/server/rdb"
	storagekey "kvstore/storage/key"
)

// batch is some values of one database.
type batch struct {
	db     int
	values []value
	size   int64
}

// The bounds of a window: the keys that are sorted together.
const (
	windowKeys  = 1 << 16
	windowBytes = 16 << 20
)

// A node commits only a short series of a connection's commands with each flush of its log. So a load uses many
// connections, which share the flushes. Each has one batch under way.
const (
	loadConnections = 32
	loadBatchBytes  = windowBytes / loadConnections
)

// busyConnections returns the number of connections that suffice while requests wait for no flush. Two keep one event
// loop busy.
func busyConnections() int { return min(max(2, runtime.GOMAXPROCS(0)/2), 8) }

// window collects values of one database. A node stores keys in the order of their tokens, and takes and
// finds them much faster in that order.
type window struct {
	db     int
	values []value
	order  []uint64 // the upper bits of each token, with the index of its value below them
	size   int64
}

func (v *value) size() int64 {
	return int64(len(v.name)) + v.bytes + (v.digest.elements-1)*batchBytes/batchElements
}

func (w *window) isFull() bool { return len(w.values) == windowKeys || w.size > windowBytes }

func (w *window) add(db int, v *value) {
	w.order = append(w.order, uint64(ring.TokenOf(storagekey.DatabaseByte(db), v.name))&^(windowKeys-1)|uint64(len(w.values)))
	w.db, w.values, w.size = db, append(w.values, *v), w.size+max(v.size(), 0)
}

// drain yields the values in batches. It reports whether yield wants more.
func (w *window) drain(yield func(batch) bool) bool {
	slices.Sort(w.order)
	for order := w.order; len(order) > 0; {
		b := batch{db: w.db, values: make([]value, 0, min(len(order), batchKeys))}
		for ; len(b.values) < cap(b.values) && b.size <= loadBatchBytes; order = order[1:] {
			v := &w.values[order[0]%windowKeys]
			b.values, b.size = append(b.values, *v), b.size+v.size()
		}
		if !yield(b) {
			return false
		}
	}
	clear(w.values)
	w.values, w.order, w.size = w.values[:0], w.order[:0], 0
	return true
}

// batches reads the keys that kvstore can take, until yield returns false.
func (s snapshot) batches(yield func(batch) bool) error {
	f, err := rdb.Open(s.file, s.size)
	w, full := new(window), new(window) // one is filled while the other is drained
	var draining sync.WaitGroup
	defer draining.Wait()
	wanted := true
	var r rdb.Record
	var v value
	var seen inspection
	collect := func(e rdb.Element) {
		v.collect(r.Type, e)
		seen.look(e)
	}
	for err == nil {
		if r, err = f.Next(); err != nil || r.Library != nil || !s.selection.takes(&r) {
			continue
		}
		v, seen = value{name: r.Key, deadline: r.Deadline}, inspection{}
		if err = f.Elements(collect); err != nil || seen.refusal(r, s.limits) != nil {
			continue
		}
		if v.isLarge() {
			record := r
			v.each = func(fn func(rdb.Element)) error { return f.Reread(record, fn) }
		}
		if w.isFull() || w.db != int(r.DB) {
			if draining.Wait(); !wanted {
				return nil
			}
			w, full = full, w
			draining.Go(func() { wanted = full.drain(yield) })
		}
		w.add(int(r.DB), &v)
	}
	if err != io.EOF {
		return s.explain(err)
	}
	if draining.Wait(); wanted {
		w.drain(yield)
	}
	return nil
}

// eachBatch calls fn for all batches of a snapshot, on some connections. A batch of long values takes the places
// of several connections, which bounds the memory at both ends.
func (t *target) eachBatch(ctx context.Context, from snapshot, connections int, fn func(*session, batch) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var workers sync.WaitGroup
	batches, places := make(chan batch), make(chan struct{}, connections)
	placesOf := func(b batch) int64 { return max(min(b.size/loadBatchBytes, int64(connections/busyConnections())), 1) }
	for range connections {
		workers.Go(func() {
			s := t.session(ctx)
			defer s.close()
			for b := range batches {
				if err := fn(s, b); err != nil {
					fail(err)
					return
				}
				for range placesOf(b) {
					<-places
				}
			}
		})
	}
	err := from.batches(func(b batch) bool {
		for range placesOf(b) {
			select {
			case places <- struct{}{}:
			case <-ctx.Done():
				return false
			}
		}
		select {
		case batches <- b:
			return true
		case <-ctx.Done():
			return false
		}
	})
	if close(batches); err != nil {
		fail(err)
	}
	workers.Wait()
	return context.Cause(ctx)
}

// load writes the keys of a snapshot and its libraries. prepare sees each batch first. loads is the number of
// snapshots that are loaded side by side.
func (s *session) load(from snapshot, loads int, libraries []library, prepare func(batch)) error {
	for _, l := range libraries {
		if _, err := s.do(loadLibrary(l)...); err != nil {
			return fmt.Errorf("load the library %s: %w", l, err)
		}
	}
	return s.eachBatch(s.ctx, from, max(loadConnections/loads, busyConnections()), func(s *session, b batch) error {
		prepare(b)
		return s.put(b.db, b.values)
	})
}

// compare reads the keys of a snapshot back. A write of a node that has died can show late, so it
// writes a key that differs once more before it calls that an error.
func (s *session) compare(from snapshot, bar *bar) error {
	var mu sync.Mutex
	var wrong examples
	err := s.eachBatch(s.ctx, from, busyConnections(), func(s *session, b batch) error {
		defer bar.add(len(b.values))
		differing := func() error {
			return s.retry(func(c *client.Conn) error {
				differ, err := comparison{justSet: true}.differing(c, b.db, b.values)
				if err == nil {
					b.values = differ
				}
				return err
			})
		}
		err := differing()
		if err == nil && len(b.values) > 0 {
			if err = s.put(b.db, b.values); err == nil {
				err = differing()
			}
			mu.Lock()
			defer mu.Unlock()
			for _, v := range b.values {
				wrong.add(key{b.db, string(v.name)})
			}
		}
		return err
	})
	if err == nil && wrong.n > 0 {
		err = fmt.Errorf("kvstore differs from the file in %s, which other clients may be writing: %s", counted(wrong.n, "key"), &wrong)
	}
	return err
}
