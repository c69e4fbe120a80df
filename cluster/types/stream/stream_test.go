package stream

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/tests/need"
)

var passing = flag.Int("entries", 20_000, "the number of entries that pass through a trimmed stream")

// A trimmed stream whose group acknowledges everything, out of order, keeps its space and its cost without a
// horizon: at the soft primary, and at a replica that merges its parts.
func TestTrimmedStreamKeepsItsSpace(t *testing.T) {
	need.Long(t)
	primary, replica, random := newNode(t, 1), newNode(t, 2), rand.New(rand.NewPCG(1, 1))
	run := func(command func(Stream)) { replica.merge(primary.run(command)) }
	run(func(s Stream) { s.CreateGroup([]byte(theGroup), ID{}, 0) })
	const each = 10
	var working []ID
	var largest, reads [4]int
	for i := 0; i < *passing; i += each {
		run(func(s Stream) {
			for j := range each {
				addAt(s, ID{Ms: uint64(1 + i + j)})
			}
			s.Trim(Trimming{MaxLen: 1000, Roughly: true})
		})
		run(func(s Stream) {
			g := s.Group([]byte(theGroup))
			for _, e := range g.Next(everything()) {
				g.Deliver(e, []byte("c"), 1)
				working = append(working, e.ID)
			}
		})
		if len(working) > 3*each {
			random.Shuffle(len(working), func(i, j int) { working[i], working[j] = working[j], working[i] })
			run(func(s Stream) { s.Group([]byte(theGroup)).Ack(working[:each]) })
			working = working[each:]
		}
		quarter := 4 * i / *passing
		largest[quarter] = max(largest[quarter], primary.size(), replica.size())
		reads[quarter] += primary.reads + replica.reads
		primary.reads, replica.reads = 0, 0
	}
	t.Logf("bytes %v, pages read %v", largest, reads)
	if slices.Max(largest[:]) > 160<<10 || reads[3] > reads[1]*5/4 {
		t.Errorf("by quarter, the stream takes up to %v bytes, and %v pages are read", largest, reads)
	}
	if a, b := primary.load().Collection.Summary, replica.load().Collection.Summary; a != b {
		t.Errorf("the replicas differ: %+v and %+v", a, b)
	}
}

// Acked covers all earlier values of its incarnation. A replica that has missed a claim still needs the first one.
func TestAckedSparesWhatAClaimHasReplaced(t *testing.T) {
	primary, replica := newNode(t, 1), newNode(t, 2)
	deliver := func(s Stream, ms uint64) *Group {
		addAt(s, ID{Ms: ms})
		g := s.Group([]byte(theGroup))
		g.Deliver(g.Next(everything())[0], []byte("c"), 1)
		return g
	}
	replica.merge(primary.run(func(s Stream) {
		s.CreateGroup([]byte(theGroup), ID{}, 0)
		deliver(s, 1)
	}))
	for ms := uint64(2); ms < 600; ms++ {
		primary.run(func(s Stream) {
			g := deliver(s, ms)
			g.Ack([]ID{{Ms: ms}})
			g.PutPending(g.PendingWithID(ID{Ms: 1})[0])
		})
	}
	replica.merge(primary.part(func() bool { return false }))
	replica.run(func(s Stream) {
		if n := s.Group([]byte(theGroup)).PendingLen(); n != 1 {
			t.Errorf("%d entries are pending, want 1", n)
		}
	})
}

// A stream that many incarnations have written keeps a short head, and is still trimmed without tombstones.
func TestManyIncarnations(t *testing.T) {
	n := newNode(t, 1)
	n.situation.Filled = true
	n.run(func(s Stream) { s.CreateGroup([]byte(theGroup), ID{}, 0) })
	for ms := range uint64(200) {
		n.situation.Self = vclock.Incarnation(ms + 1)
		n.collect(n.clock)
		n.run(func(s Stream) {
			addAt(s, ID{Ms: ms + 1})
			s.Group([]byte(theGroup)).Next(everything())
			s.Trim(Trimming{MaxLen: 2})
		})
	}
	n.run(func(s Stream) {
		if in := s.Info(); in.Added != 200 || in.Len != 2 || n.size() > 3000 || len(n.object.Collection.Trimmed.Entries) > 9 {
			t.Errorf("%+v in %d bytes", in, n.size())
		}
	})
}

func TestLanes(t *testing.T) {
	for _, c := range []struct {
		last      ID
		now, lane uint64
		want      ID
	}{
		{ID{5, 7}, 6, 0, ID{6, 0}}, {ID{5, 7}, 4, 0, ID{5, 8}}, {ID{5, 7}, 6, 3, ID{6, 3e6}}, {ID{5, 7}, 5, 3, ID{5, 3e6}},
		{ID{5, 3e6}, 5, 3, ID{5, 3e6 + 1}}, {ID{5, 4e6 - 1}, 5, 3, ID{6, 3e6}}, {ID{5, 3e6}, 5, 0, ID{6, 0}},
		{ID{MaxID().Ms, 9e6}, 5, 0, ID{MaxID().Ms, 9e6 + 1}},
	} {
		if got := nextInLane(c.last, c.now, c.lane); got != c.want {
			t.Errorf("after %v at %d in lane %d: %v, want %v", c.last, c.now, c.lane, got, c.want)
		}
	}
}

func describe(s Stream, after Item) (items []string) {
	for it := range s.Items(after) {
		items = append(items, fmt.Sprintf("%d %v %s %s %d", it.Kind, it.ID, it.Group, it.Consumer, it.Count))
	}
	return items
}

// A copy has one cursor for each group, so late entries become pending. It can be read from any item on.
func TestItems(t *testing.T) {
	a, b := newNode(t, 1), newNode(t, 2)
	a.run(func(s Stream) {
		s.CreateGroup([]byte("other"), ID{Ms: 9}, Unknown)
		s.CreateGroup([]byte(theGroup), ID{}, 0)
		addAt(s, ID{Ms: 1})
		addAt(s, ID{Ms: 3})
		g := s.Group([]byte(theGroup))
		for _, e := range g.Next(everything()) {
			g.Deliver(e, []byte("c"), 1)
		}
	})
	a.merge(b.run(func(s Stream) {
		addAt(s, ID{Ms: 2})
		addAt(s, ID{Ms: 4})
	}))
	want := []string{"1 4-0   4", "2 1-0   0", "2 2-0   0", "2 3-0   0", "2 4-0   0", "3 3-0 g  2", "4 0-0 g c 0", "4 0-0 g unassigned 0",
		"5 1-0 g c 1", "5 2-0 g unassigned 0", "5 3-0 g c 1", "3 9-0 other  -1"}
	copied := newNode(t, 3)
	a.run(func(s Stream) {
		if got := describe(s, Item{}); !slices.Equal(got, want) || s.CountItems() != len(want) || s.CheckIDs() != nil {
			t.Fatalf("got %q", got)
		}
		for i, it := range slices.Collect(s.Items(Item{})) {
			name, value := it.Encode()
			if back, ok := DecodeItem(name, value); !ok || !reflect.DeepEqual(describe(s, back), describe(s, it)) || !slices.Equal(describe(s, it), want[i+1:]) {
				t.Errorf("after %q: %q", want[i], describe(s, back))
			}
			copied.run(func(to Stream) { copied.must(to.Load(func(yield func(_, _ []byte) bool) { yield(name, value) })) })
		}
	})
	copied.run(func(s Stream) {
		if got := describe(s, Item{}); !slices.Equal(got, want) || s.c.Len() != len(want) || s.Group([]byte(theGroup)).Lag() != 1 {
			t.Errorf("the copy has %q", got)
		}
	})
	a.merge(newNode(t, 4).run(func(s Stream) { addAt(s, ID{Ms: 3}) }))
	a.run(func(s Stream) {
		if err := s.CheckIDs(); err == nil || !strings.Contains(err.Error(), " 3-0;") {
			t.Errorf("equal IDs: %v", err)
		}
		if s.Delete([]ID{{Ms: 3}}) != 1 || s.Len() != 3 || s.CheckIDs() != nil {
			t.Errorf("XDEL leaves %d entries", s.Len())
		}
	})
}

func FuzzLoad(f *testing.F) {
	for kind := HeadItem; kind <= PendingItem; kind++ {
		name, value := Item{Kind: kind, ID: ID{1, 2}, Group: []byte("g"), Consumer: []byte("c"), Fields: fieldsOf("v")}.Encode()
		f.Add(name, value)
	}
	f.Fuzz(func(t *testing.T, name, value []byte) {
		n := newNode(t, 1)
		var err error
		part := n.run(func(s Stream) { err = s.Load(func(yield func(_, _ []byte) bool) { yield(name, value) }) })
		if (part == nil) != (err != nil) {
			t.Fatalf("%d bytes are stored after %v", len(part), err)
		}
		n.run(func(s Stream) {
			for it := range s.Items(Item{}) {
				if _, ok := DecodeItem(it.Encode()); !ok {
					t.Errorf("it yields %+v", it)
				}
			}
		})
	})
}

// Tombstones close the gaps between spans also where nothing is complete.
func TestTombstonesFillGaps(t *testing.T) {
	writer, reader := newNode(t, 1), newNode(t, 2)
	reader.merge(writer.run(func(s Stream) {
		s.CreateGroup([]byte(theGroup), ID{}, 0)
		for ms := range uint64(9) {
			addAt(s, ID{Ms: ms + 1})
		}
		s.Delete([]ID{{Ms: 2}, {Ms: 3}, {Ms: 7}})
	}))
	reader.run(func(s Stream) {
		if g := s.Group([]byte(theGroup)); len(g.Next(everything())) != 6 || len(g.spans) != 1 {
			t.Errorf("the group has the spans %v", g.spans)
		}
	})
}
