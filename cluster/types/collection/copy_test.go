package collection

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// stored is one key in memory: its head and its pages. Its methods fail the test on an error.
type stored struct {
	testing.TB
	head  []byte
	pages map[[2]uint64][]byte
	node  vclock.Incarnation
	now   hlc.Timestamp
	alone bool
	reads int
	copy  Copy
	o     vclock.Object
}

func newStored(t testing.TB) *stored {
	return &stored{TB: t, pages: make(map[[2]uint64][]byte), node: 1, now: hlc.FromMillis(1e12)}
}

func (s *stored) AppendPage(dst []byte, tree, number uint64) ([]byte, error) {
	s.reads++
	return append(dst, s.pages[[2]uint64{tree, number}]...), nil
}

func (s *stored) NextDot(seen hlc.Timestamp) (vclock.Dot, error) {
	s.now = max(s.now, seen) + 1
	return vclock.Dot{Node: s.node, Time: s.now}, nil
}

func (s *stored) Alone() bool { return s.alone }

func (s *stored) Situation() Situation { return Situation{Self: s.node} }

func (s *stored) open() *Copy {
	if s.head != nil {
		if err := s.o.Decode(s.head); err != nil {
			s.Fatal(err)
		}
	}
	s.copy.Open(&s.o, Env{Pages: s, Writer: s})
	return &s.copy
}

// run runs a command, and stores its edits.
func (s *stored) run(t vclock.Type, command func(c *Copy)) {
	s.Helper()
	c := s.open()
	if err := Try(func() {
		shown, _ := s.o.Shown()
		c.Select(t, shown == t)
		if command(c); c.Edited() {
			c.Seal()
			s.save()
		}
	}); err != nil {
		s.Fatal(err)
	}
}

func (s *stored) save() {
	s.copy.Flush()
	s.copy.Changes(func(tree, number uint64, page []byte) {
		if s.pages[[2]uint64{tree, number}] = bytes.Clone(page); page == nil {
			delete(s.pages, [2]uint64{tree, number})
		}
	})
	s.head = s.o.Append(nil)
}

// check compares the head with its elements, and looks for pages that nothing refers to.
func (s *stored) check() {
	s.Helper()
	c := s.open()
	var all vclock.Elements
	s.reads = 0
	if c.Verify(); s.reads != len(s.pages) {
		s.Fatalf("%d pages are stored, %d are in use", len(s.pages), s.reads)
	}
	c.search(&c.elements, nil, nil, func(key, object []byte) bool {
		all = all.Append(key, object)
		return true
	})
	if got, want := s.o.Collection.Summary, all.Summary(); got != want {
		s.Fatalf("the head says %+v, the elements %+v", got, want)
	}
}

// againstModel runs random commands while a collection grows and shrinks, with and without tombstones.
// A step changes the collection and its model, and returns all elements as text.
func againstModel(t *testing.T, kind vclock.Type, begin func(r *rand.Rand) (step func(c *Copy, grow bool), want func() []string)) {
	for seed := range uint64(4) {
		r, s := rand.New(rand.NewPCG(seed, 0)), newStored(t)
		s.alone = seed%2 == 0
		step, want := begin(r)
		for i := range 600 {
			s.node = vclock.Incarnation(1 + i/250)
			s.run(kind, func(c *Copy) {
				for range 1 + r.IntN(1+20*int(seed/2)) {
					step(c, (i < 300) == (r.IntN(8) > 0))
				}
			})
			if i%20 != 19 {
				continue
			}
			s.check()
			s.run(kind, func(c *Copy) {
				got, from := texts(c, 0, c.Len(), false), r.IntN(c.Len()+1)
				back := texts(c, from, 50, true)
				if slices.Reverse(back); !slices.Equal(back, got[from:min(from+50, len(got))]) {
					t.Fatalf("seed %d, step %d: the reverse range from %d differs", seed, i, from)
				}
				if kind == vclock.TypeHash {
					slices.Sort(got)
				}
				if !slices.Equal(got, want()) {
					t.Fatalf("seed %d, step %d:\n got %.20q\nwant %.20q", seed, i, got, want())
				}
			})
		}
	}
}

func texts(c *Copy, from, n int, reverse bool) (out []string) {
	for e := range c.Range(from, n, reverse) {
		out = append(out, string(e.Name)+string(e.Value))
	}
	return out
}

// word returns one of some thousand texts, a few of which are longer than a page.
func word(r *rand.Rand) string {
	n := r.IntN(3000)
	if n%100 == 0 {
		return strings.Repeat("x", pageSize) + strconv.Itoa(n)
	}
	return "w" + strconv.Itoa(n)
}

func TestList(t *testing.T) {
	againstModel(t, vclock.TypeList, func(r *rand.Rand) (func(*Copy, bool), func() []string) {
		var model []string
		return func(c *Copy, grow bool) {
			i, value := []int{0, len(model), max(len(model)-1, 0), r.IntN(len(model) + 1)}[r.IntN(4)], word(r)
			switch n := min(1+r.IntN(3), len(model)-i); {
			case grow:
				c.Insert(i, []byte(value))
				model = slices.Insert(model, i, value)
			case n == 3:
				c.Set(i, []byte(value))
				model[i] = value
			default:
				c.RemoveRange(i, n)
				model = slices.Delete(model, i, i+n)
			}
		}, func() []string { return model }
	})
}

func TestHash(t *testing.T) {
	againstModel(t, vclock.TypeHash, func(r *rand.Rand) (func(*Copy, bool), func() []string) {
		model := make(map[string]int)
		step := func(c *Copy, grow bool) {
			name, n := word(r), r.IntN(100)
			if !grow && c.Len() > 0 {
				name = string(c.At(r.IntN(c.Len())).Name)
			}
			old, exists := model[name]
			if got, ok := c.Get([]byte(name)); ok != exists || ok && string(got) != strconv.Itoa(old) {
				t.Fatalf("field %.20q is %q, %v; want %d, %v", name, got, ok, old, exists)
			}
			switch {
			case !grow:
				c.Remove([]byte(name))
				delete(model, name)
			case n%2 == 0:
				c.Add([]byte(name), int64(n))
				model[name] += n
			default:
				c.Put([]byte(name), []byte(strconv.Itoa(n)))
				model[name] = n
			}
		}
		return step, func() (all []string) {
			for name, n := range model {
				all = append(all, name+strconv.Itoa(n))
			}
			return slices.Sorted(slices.Values(all))
		}
	})
}

func TestSortedSet(t *testing.T) {
	againstModel(t, vclock.TypeSortedSet, func(r *rand.Rand) (func(*Copy, bool), func() []string) {
		model := make(map[string]float64)
		step := func(c *Copy, grow bool) {
			name, score := word(r), float64(r.IntN(40)-20)/2
			switch {
			case !grow && c.Len() > 0:
				i := r.IntN(c.Len())
				e := c.At(i)
				low, high := c.RankOfScore(e.Score, false), c.RankOfScore(e.Score, true)
				if rank, _ := c.Rank(e.Name); rank != i || e.Score != model[string(e.Name)] || low > i || high <= i || c.At(low).Score != c.At(high-1).Score {
					t.Fatalf("member %d has rank %d, and its score %v the ranks %d to %d", i, rank, e.Score, low, high)
				}
				c.RemoveRange(i, 1)
				delete(model, string(e.Name))
			case r.IntN(2) == 0:
				c.AddScore([]byte(name), score)
				model[name] += score
			default:
				c.SetScore([]byte(name), score)
				model[name] = score
			}
		}
		return step, func() []string {
			return slices.SortedFunc(maps.Keys(model), func(a, b string) int { return cmp.Or(cmp.Compare(model[a], model[b]), cmp.Compare(a, b)) })
		}
	})
}

func number(i int) []byte { return fmt.Appendf(nil, "%06d", i) }

func (s *stored) fillSorted(n int) {
	s.run(vclock.TypeSortedSet, func(c *Copy) {
		for i := range n {
			c.SetScore(number(i), float64(i))
		}
	})
}

func TestScanReturnsLastingMembersOnce(t *testing.T) {
	s, seen := newStored(t), make(map[string]int)
	s.fillSorted(2000)
	for cursor, i := uint64(0), 0; cursor != 0 || i == 0; i++ {
		s.run(vclock.TypeSortedSet, func(c *Copy) {
			cursor = c.Scan(cursor, 10, func(e Element) { seen[string(e.Name)]++ })
			c.Remove(number(1000 + i))
			c.SetScore(number(2000+i), 0)
		})
	}
	for i := range 1000 {
		if n := seen[string(number(i))]; n != 1 {
			t.Fatalf("member %d was returned %d times", i, n)
		}
	}
}

func TestQueueLeavesNothingBehind(t *testing.T) {
	for _, left := range []bool{false, true} {
		s := newStored(t)
		for range 2000 {
			s.run(vclock.TypeList, func(c *Copy) { c.Push(left, []byte("job")) })
		}
		for n := 2000; n > 0; n -= 5 {
			s.run(vclock.TypeList, func(c *Copy) { c.RemoveRange(map[bool]int{true: n - 5}[left], 5) })
		}
		if len(s.pages) > 0 || s.o.Collection.Summary != (vclock.Summary{}) {
			t.Errorf("pushes at the left %v: %d pages and %+v are left", left, len(s.pages), s.o.Collection.Summary)
		}
	}
}

// Neither the size of a collection nor its tombstones make a command read more than a few paths.
func TestPagesRead(t *testing.T) {
	s := newStored(t)
	s.fillSorted(20000)
	s.run(vclock.TypeSortedSet, func(c *Copy) { c.RemoveRange(1, 15000) })
	for _, tc := range []struct {
		name    string
		most    int
		command func(c *Copy)
	}{
		{"length", 0, func(c *Copy) { c.Len() }},
		{"rank", 6, func(c *Copy) { c.Rank(number(18000)) }},
		{"pop", 8, func(c *Copy) { c.RemoveRange(1, 1) }},
		{"clear", 0, (*Copy).Clear},
	} {
		s.reads = 0
		if s.run(vclock.TypeSortedSet, tc.command); s.reads > tc.most {
			t.Errorf("%s reads %d pages, want %d at most", tc.name, s.reads, tc.most)
		}
	}
}

func TestInsertionsAtOnePivotKeepPositionsShort(t *testing.T) {
	newStored(t).run(vclock.TypeList, func(c *Copy) {
		c.Push(false, nil)
		c.Push(false, nil)
		for i := range 400 {
			c.Insert([]int{1, c.Len() - 1}[i%2], nil)
		}
		for i := range c.Len() {
			if key, _ := c.item(i); len(key) > 1+2*stepSize {
				t.Fatalf("item %d has a position of %d bytes", i, len(key))
			}
		}
	})
}

func TestSalvage(t *testing.T) {
	for _, lost := range []uint64{1, 7, 40} {
		s := newStored(t)
		s.fillSorted(2000)
		maps.DeleteFunc(s.pages, func(k [2]uint64, page []byte) bool {
			return k[1]%lost == 0 && (lost == 1 || page[len(page)-trailerSize] == 0)
		})
		if err := Try(s.open().Verify); !errors.Is(err, vclock.ErrCorrupt) {
			t.Fatalf("a tree without every %dth page: %v", lost, err)
		}
		s.open().Salvage(func(error) bool { return true })
		s.save()
		s.check()
		s.run(vclock.TypeSortedSet, func(c *Copy) {
			var members []string
			c.Scan(0, 2000, func(e Element) { members = append(members, string(e.Name)) })
			if slices.Sort(members); !slices.Equal(members, texts(c, 0, 2000, false)) || len(members) < 2000-4000/int(lost) {
				t.Errorf("without every %dth page: %d members, of which the index has %d", lost, len(members), len(texts(c, 0, 2000, false)))
			}
		})
	}
}

func TestRankOfName(t *testing.T) {
	for step := range 2 {
		newStored(t).run(vclock.TypeSortedSet, func(c *Copy) {
			for i := range 100 {
				c.SetScore(number(i), float64(step*i))
			}
			if before, after := c.RankOfName(number(40), false), c.RankOfName(number(40), true); before != 40 || after != 41 {
				t.Errorf("scores that rise by %d: ranks %d and %d", step, before, after)
			}
		})
	}
}

func TestFewFieldsKeepTheirOrder(t *testing.T) {
	newStored(t).run(vclock.TypeHash, func(c *Copy) {
		for i := range orderedFields {
			c.Put(number(i), nil)
		}
		if got := texts(c, 0, c.Len(), false); !slices.IsSorted(got) || len(got) != orderedFields {
			t.Errorf("the fields are %q", got)
		}
	})
}

func TestCopyInOrderFillsItsPages(t *testing.T) {
	from, to, size := newStored(t), newStored(t), 0
	from.fillSorted(2000)
	from.run(vclock.TypeSortedSet, func(source *Copy) {
		to.run(vclock.TypeSet, func(c *Copy) { source.Scan(0, 2000, func(e Element) { c.Put(e.Name, nil) }) })
	})
	for _, page := range to.pages {
		size += len(page)
	}
	if to.check(); size < len(to.pages)*smallPage*9/10 {
		t.Errorf("%d pages hold %d bytes", len(to.pages), size)
	}
}
