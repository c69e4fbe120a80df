package sstable

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/storage/internal/cache"
)

// TestTurnsAwayNoPresentKey looks up present and absent keys in tables with every kind of key.
func TestTurnsAwayNoPresentKey(t *testing.T) {
	for name, shape := range keyShapes {
		r := rand.New(rand.NewPCG(9, 9))
		model := randomRecords(r, 4000, shape)
		fs, info := build(t, model, nil, WriterOptions{BlockSize: 200})
		c := cache.New(8 << 20)
		table := open(t, fs, info, c)
		if table.Excludes(NewProbe([]byte(model[0].key))) {
			t.Errorf("%s: the first key is rejected although nothing is pinned", name)
		}
		if err := table.Warm(); err != nil {
			t.Fatal(err)
		}
		for _, e := range model {
			if table.Excludes(NewProbe([]byte(e.key))) {
				t.Fatalf("%s: key %q is turned away", name, e.key)
			}
		}
		away := 0
		for range 1000 {
			if table.Excludes(NewProbe(binary.BigEndian.AppendUint64(nil, r.Uint64()))) {
				away++
			}
		}
		if away < 950 {
			t.Errorf("%s: %d of 1000 absent keys are turned away", name, away)
		}
		table.Close()
		c.Close()
	}
}

// TestBoundsFind compares find with a linear search, for separators of every distribution.
func TestBoundsFind(t *testing.T) {
	r := rand.New(rand.NewPCG(10, 10))
	for range 2000 {
		spread := uint64(math.MaxUint64) >> r.IntN(64)
		number := func() uint64 {
			if r.IntN(4) == 0 {
				return r.Uint64()
			}
			return r.Uint64() & spread
		}
		largest := make([]uint64, r.IntN(40))
		for i := range largest {
			largest[i] = number()
		}
		slices.Sort(largest)
		smallest := uint64(0)
		if len(largest) > 0 && r.IntN(2) == 0 {
			smallest = largest[0] - min(largest[0], r.Uint64()&spread)
		}
		b := newBounds(smallest, largest)
		for range 50 {
			prefix := number()
			if len(largest) > 0 && r.IntN(2) == 0 {
				prefix = largest[r.IntN(len(largest))] + uint64(r.IntN(3)) - 1
			}
			want, equal := slices.BinarySearch(largest, prefix)
			if prefix < smallest || want == len(largest) {
				want, equal = -1, false
			}
			if at, sure := b.find(prefix); at != want || sure == equal {
				t.Fatalf("prefix %x from %x in %x: %d, sure %v; want %d", prefix, smallest, largest, at, sure, want)
			}
		}
	}
}

// TestPrefetchBlock checks that PrefetchBlock finds the block of each key, in tables with every kind of
// key. For keys that begin with a token it uses ProbeOf.
func TestPrefetchBlock(t *testing.T) {
	for name, shape := range keyShapes {
		r := rand.New(rand.NewPCG(11, 11))
		model := randomRecords(r, 4000, shape)
		fs, info := build(t, model, nil, WriterOptions{BlockSize: 200})
		c := cache.New(8 << 20)
		table := open(t, fs, info, c)
		if block, may := table.PrefetchBlock(NewProbe([]byte(model[0].key))); !may || block != (cache.Ahead{}) {
			t.Errorf("%s: a table of which nothing is pinned expects %v, %v", name, block, may)
		}
		if err := table.Warm(); err != nil {
			t.Fatal(err)
		}
		right, asked := 0, 0
		for _, e := range model {
			key := []byte(e.key)
			block, may := table.PrefetchBlock(NewProbe(key))
			if !may {
				t.Fatalf("%s: key %q is in no block", name, key)
			}
			at, sure := table.bounds.find(Prefix(key))
			if !sure {
				continue
			}
			part := &table.parts[at]
			data, _, err := table.searchIndex(&part.pinned.Load().index, part.at, key)
			if err != nil {
				t.Fatal(err)
			}
			if asked++; block == c.PrefetchIndex(table.options.FileNum, data.offset) {
				right++
			}
			block.Fetch()
		}
		if name == "uniform tokens" && right < asked*9/10 {
			t.Errorf("%s: %d of %d keys are expected in their blocks", name, right, asked)
		}
		away := 0
		for range 1000 {
			if _, may := table.PrefetchBlock(NewProbe(binary.BigEndian.AppendUint64(nil, r.Uint64()))); !may {
				away++
			}
		}
		if away < 950 {
			t.Errorf("%s: %d of 1000 absent keys are expected nowhere", name, away)
		}
		table.Close()
		c.Close()
	}
}
