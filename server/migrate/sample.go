package migrate

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"kvstore/server/rdb"
)

const (
	// sampleKeys is how many keys of each type a sample has at most. Of many keys it keeps about half of that or more,
	// so it shows a fault that changes one value in twenty.
	sampleKeys = 200
	// sampleElements and sampleBytes bound a value of the sample, which one command returns whole.
	sampleElements, sampleBytes = 1000, 64 << 10
	// sampleBatch is the number of keys in one pipeline.
	sampleBatch = 50
)

// sample is the keys on which a verdict has a second opinion. All other comparisons use the reader that has made the
// copy, and so cannot see its faults. The sample is read as an application would read it (sample_read.go).
type sample struct {
	keys  map[key]rdb.Type
	sizes map[rdb.Type]int
	least map[rdb.Type]int // the rank that a key of a type needs
	// unsure are the keys that have differed before the pause, which a write can explain.
	unsure []key
}

func newSample() *sample {
	return &sample{keys: map[key]rdb.Type{}, sizes: map[rdb.Type]int{}, least: map[rdb.Type]int{}}
}

// rankOf returns n or more for one key in 2^n.
func rankOf(k key) int { return bits.TrailingZeros64(mix(xxhash.Sum64String(k.name), uint64(k.db))) }

// fitsSample reports whether a value is small, and stays the same until a client writes it.
func (v *value) fitsSample() bool {
	isSmall := v.digest.elements <= sampleElements && v.digest.bytes <= sampleBytes
	return isSmall && v.exists() && !v.expiring
}

// note takes a key that was just made equal. isExact says that the destination has all of its value.
func (s *sample) note(k key, v *value, isExact bool) {
	s.drop(k)
	if !isExact || !v.fitsSample() || rankOf(k) < s.least[v.kind] {
		return
	}
	s.keys[k] = v.kind
	for s.sizes[v.kind]++; s.sizes[v.kind] > sampleKeys; {
		s.least[v.kind]++
		for k, kind := range s.keys {
			if rankOf(k) < s.least[kind] {
				s.drop(k)
			}
		}
	}
}

func (s *sample) drop(k key) {
	if kind, has := s.keys[k]; has {
		delete(s.keys, k)
		s.sizes[kind]--
	}
}

// plainReader reads keys of a database at one side.
type plainReader func(db int, names [][]byte) ([]reading, error)

// witnesses are the readers of both sides.
type witnesses struct {
	origin, destination plainReader
	mayEvict            bool // the destination is a cache, so it may lack any key
}

// rehearse compares all keys while the origin may take writes.
func (s *sample) rehearse(w witnesses) (err error) {
	s.unsure, err = w.differing(slices.Collect(maps.Keys(s.keys)))
	return err
}

// confirm follows rehearse, and compares the unsure keys again while both sides are said to be equal.
func (s *sample) confirm(w witnesses) error {
	differ, err := w.differing(slices.DeleteFunc(s.unsure, func(k key) bool { _, has := s.keys[k]; return !has }))
	if s.unsure = nil; err != nil || len(differ) == 0 {
		return err
	}
	var keys examples
	for _, k := range differ {
		keys.add(k)
	}
	return fatal{fmt.Errorf("plain commands such as GET show another value in the copy for %d of %s: %s; do not switch",
		keys.n, counted(int64(len(s.keys)), "sampled key"), &keys)}
}

// differing returns the keys that an application would find changed.
func (w witnesses) differing(keys []key) (differ []key, err error) {
	names := map[int][][]byte{}
	for _, k := range keys {
		names[k.db] = append(names[k.db], []byte(k.name))
	}
	for db, all := range names {
		for some := range slices.Chunk(all, sampleBatch) {
			want, err := w.origin(db, some)
			var got []reading
			if err == nil {
				got, err = w.destination(db, some)
			}
			if err != nil {
				return nil, fmt.Errorf("read a sample by plain commands: %w", err)
			}
			for i, name := range some {
				if isEvicted := w.mayEvict && got[i].kind == "none"; !isEvicted && !got[i].agreesWith(want[i]) {
					differ = append(differ, key{db, string(name)})
				}
			}
		}
	}
	slices.SortFunc(differ, compareKeys)
	return differ, nil
}
