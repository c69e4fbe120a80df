package replica

import (
	"bytes"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// shelf is a store of one record in memory.
type shelf struct {
	*disk
	record []byte
	sum    uint64
}

func (s *shelf) TryGet(dst, _ []byte) ([]byte, bool, bool, error) {
	return append(dst, s.record...), len(s.record) > 0, true, nil
}

func (s *shelf) Set(_, value []byte, delta uint64) error {
	s.record = append(s.record[:0], value...)
	s.sum ^= delta
	return nil
}

// overwrite is a plain SET.
type overwrite struct {
	key   Key
	value []byte
	buf   []byte
}

func (o *overwrite) Key() Key   { return o.key }
func (o *overwrite) Keep()      {}
func (o *overwrite) Done(error) {}

func (o *overwrite) Apply(s *Scratch) ([]byte, error) {

	if _, err := s.Object.Update(vclock.Dot{Node: 1, Time: s.Object.Context.Newest() + 1}, nil, vclock.Sibling{Kind: vclock.String, Value: o.value}); err != nil {
		return nil, err
	}
	o.buf = s.Object.Append(o.buf[:0])
	return o.buf, nil
}

// BenchmarkDo measures a write of a hundred bytes without an engine, and the part of it that
// computes sums.
func BenchmarkDo(b *testing.B) {
	s := &shelf{disk: newDisk()}
	r := New(s, Options{Workers: 1})
	defer r.Close()
	name := []byte("key:000000012345")
	t := &overwrite{key: Key{Token: ring.TokenOf(0, name), Name: name}, value: bytes.Repeat([]byte("v"), 100)}
	b.Run("all", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			r.Do(t)
		}
	})
	b.Run("sums", func(b *testing.B) {
		scratch := Scratch{key: append(make([]byte, 10), name...), raw: s.record}
		var sum uint64
		for b.Loop() {
			delta, _ := r.replace(&scratch, t.buf)
			sum ^= delta
		}
		s.sum ^= sum
	})
}

// BenchmarkLoops measures writes of eight event loops, each to keys of its own. All keys of a hash tag
// have one lock.
func BenchmarkLoops(b *testing.B) {
	for _, c := range []struct {
		name string
		tag  func(loop int64) string
	}{
		{"spread", func(loop int64) string { return "{" + strconv.FormatInt(loop, 10) + "}" }},
		{"one_hash_tag", func(int64) string { return "{tag}" }},
	} {
		b.Run(c.name, func(b *testing.B) {
			r := New(emptyStore{}, Options{Workers: 1})
			defer r.Close()
			var loops atomic.Int64
			b.SetParallelism((8 + runtime.GOMAXPROCS(0) - 1) / runtime.GOMAXPROCS(0))
			b.RunParallel(func(pb *testing.PB) {
				loop := loops.Add(1)
				var tasks [64]overwrite
				for i := range tasks {
					name := []byte(c.tag(loop) + strconv.FormatInt(loop, 10) + ":" + strconv.Itoa(i))
					tasks[i] = overwrite{key: Key{Token: ring.TokenOf(0, name), Name: name}, value: bytes.Repeat([]byte("v"), 100)}
				}
				for i := 0; pb.Next(); i++ {
					r.Do(&tasks[i%len(tasks)])
				}
			})
		})
	}
}

// emptyStore stores nothing.
type emptyStore struct{ Store }

func (emptyStore) TryGet(dst, _ []byte) ([]byte, bool, bool, error) { return dst, false, true, nil }
func (emptyStore) Set([]byte, []byte, uint64) error                 { return nil }
