package moving

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"sync"

	"kvstore/moving/client"
	"kvstore/server/rdb"
)

// batch is some values of one database.
type batch struct {
	db     int
	values []value
}

// batches reads the keys that kvstore can take, until yield returns false.
func (s snapshot) batches(yield func(batch) bool) error {
	f, err := rdb.Open(s.file, s.size, s.anyVersion)
	var b batch
	var r rdb.Record
	var v value
	var room []rdb.Element // for the elements of the batch
	size, fieldDeadlines := int64(0), false
	collect := func(e rdb.Element) {
		v.collect(r.Type, e)
		fieldDeadlines = fieldDeadlines || e.Deadline != 0
	}
	for err == nil {
		if r, err = f.Next(); err != nil || r.Library != nil {
			continue
		}
		if cap(room) == 0 {
			room = make([]rdb.Element, 0, batchKeys)
		}
		v, fieldDeadlines = value{name: r.Key, deadline: r.Deadline, elements: room[:0:1]}, false
		room = room[1:1]
		if err = f.Elements(collect); err != nil || refusal(r.DB, r.Type, fieldDeadlines) != nil {
			continue
		}
		if v.isLarge() {
			record := r
			v.each = func(fn func(rdb.Element)) error { return f.Reread(record, fn) }
		}
		if len(b.values) == batchKeys || size > batchBytes || len(b.values) > 0 && b.db != int(r.DB) {
			if !yield(b) {
				return nil
			}
			b.values, size = make([]value, 0, len(b.values)), 0
		}
		b.db, b.values = int(r.DB), append(b.values, v)
		size += int64(len(v.name)) + v.bytes + v.digest.elements*batchBytes/batchElements
	}
	if err != io.EOF {
		return s.explain(err)
	}
	if len(b.values) > 0 {
		yield(b)
	}
	return nil
}

// eachBatch calls fn for all batches of a snapshot, on several connections.
func (t *target) eachBatch(ctx context.Context, from snapshot, fn func(*session, batch) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var workers sync.WaitGroup
	batches := make(chan batch)
	for range min(max(2, runtime.GOMAXPROCS(0)/2), 8) { // two keep one event loop busy
		workers.Go(func() {
			s := t.session(ctx)
			defer s.close()
			for b := range batches {
				if err := fn(s, b); err != nil {
					fail(err)
					return
				}
			}
		})
	}
	err := from.batches(func(b batch) bool {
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

// load writes the keys of a snapshot and its libraries. prepare sees each batch first.
func (s *session) load(from snapshot, libraries []library, prepare func(batch)) error {
	for _, l := range libraries {
		if _, err := s.do(loadLibrary(l)...); err != nil {
			return fmt.Errorf("load the library %s: %w", l, err)
		}
	}
	return s.eachBatch(s.ctx, from, func(s *session, b batch) error {
		prepare(b)
		return s.put(b.db, b.values)
	})
}

// compare reads the keys of a snapshot back. A write of a node that has died can show late, so it
// writes a key that differs once more before it calls that an error.
func (s *session) compare(from snapshot, bar *bar) error {
	var mu sync.Mutex
	var wrong examples
	err := s.eachBatch(s.ctx, from, func(s *session, b batch) error {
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
