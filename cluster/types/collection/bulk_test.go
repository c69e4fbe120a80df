package collection

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/tests/need"
)

// contents returns the summary of a collection, and the keys of both trees.
func (s *stored) contents() (vclock.Summary, [2][]string) {
	s.check()
	c := s.open()
	c.load()
	c.buildIndex()
	var keys [2][]string
	for i, root := range []*page{&c.elements, &c.scores} {
		c.search(root, nil, nil, func(key, _ []byte) bool {
			keys[i] = append(keys[i], string(key))
			return true
		})
	}
	return c.summary, keys
}

// Edits in bulk give the elements and the index that they give one by one, at their writer and at a replica.
func TestBulkEqualsSingleEdits(t *testing.T) {
	need.Long(t)
	edits := map[vclock.Type]func(c *Copy, name []byte, n int){
		vclock.TypeSortedSet: func(c *Copy, name []byte, n int) { c.SetScore(name, float64(n%50)) },
		vclock.TypeHash:      func(c *Copy, name []byte, n int) { c.PutUntil(name, number(n), int64(n%3*(5000+n))) },
		vclock.TypeList:      func(c *Copy, name []byte, n int) { c.Push(n%700 < 200, name) },
	}
	for kind, edit := range edits {
		r, single, bulk, replica := rand.New(rand.NewPCG(1, uint64(kind))), newStored(t), newStored(t), newStored(t)
		for round := range 12 {
			names := make(map[string]bool)
			for range []int{5, 40, 300, 2500}[r.IntN(4)] {
				names[word(r)] = true
			}
			change := func(c *Copy) {
				for n, name := range slices.Sorted(maps.Keys(names)) {
					if round%3 == 2 && kind != vclock.TypeList {
						c.Remove([]byte(name))
					} else {
						edit(c, []byte(name), n+round)
					}
				}
			}
			single.node, bulk.node = vclock.Incarnation(1+round), vclock.Incarnation(1+round) // so removals leave tombstones
			single.run(kind, change)
			bulk.run(kind, func(c *Copy) {
				c.BeginBulk()
				change(c)
				c.EndBulk()
			})
			replica.mergePart(bulk.copy.AppendPart(nil))
			want, wantKeys := single.contents()
			for _, s := range []*stored{bulk, replica} {
				if got, keys := s.contents(); got != want || !slices.Equal(keys[0], wantKeys[0]) || !slices.Equal(keys[1], wantKeys[1]) {
					t.Fatalf("type %d, round %d: %+v and %d keys in the index, want %+v and %d", kind, round, got, len(keys[1]), want, len(wantKeys[1]))
				}
			}
		}
	}
}

func (s *stored) mergePart(encoded []byte) {
	var part, merged vclock.Object
	if err := part.Decode(encoded); err != nil {
		s.Fatal(err)
	}
	s.open()
	vclock.MergeHeads(&merged, &s.o, &part)
	s.o = merged
	s.copy.Open(&s.o, Env{Pages: s})
	s.copy.Merge(part.Collection.Elements, 0)
	s.save()
}

func TestLaterEditInBulkHolds(t *testing.T) {
	s := newStored(t)
	for range 2 {
		s.run(vclock.TypeSortedSet, func(c *Copy) {
			c.BeginBulk()
			for i := range 3000 {
				c.SetScore(number(i%1000), float64(i))
			}
			c.EndBulk()
			if first := c.At(0); c.Len() != 1000 || c.scores.living > 1000 || first.Score != 2000 {
				t.Errorf("%d members from the score %v on, and %d in the index", c.Len(), first.Score, c.scores.living)
			}
		})
		s.check()
	}
}

// soleWriter is the leader of a strict key.
type soleWriter struct{ *stored }

func (w soleWriter) Situation() Situation { return Situation{Self: w.node, Sole: true} }

// A trim needs no tombstones if the cleared context can stand for them, which it must not do for any item that stays.
func TestTrimOfManyItems(t *testing.T) {
	const length, kept = 4000, 100
	pushAll := func(c *Copy, left func(i int) bool) {
		for i := range length {
			c.Push(left(i), number(i))
		}
	}
	right, left := func(int) bool { return false }, func(int) bool { return true }
	for _, tc := range []struct {
		name              string
		left              func(i int) bool
		from              int
		isForeign, isSole bool
		replaces, clears  bool
	}{
		{name: "the oldest", left: right, clears: true},
		{name: "the oldest at the tail", left: left, from: kept, clears: true},
		{name: "the newest", left: right, from: kept},
		{name: "those of both ends", left: func(i int) bool { return i%100 == 50 }},
		{name: "those of another node", left: right, isForeign: true},
		{name: "those of an earlier leader", left: right, isForeign: true, isSole: true, clears: true},
		{name: "those before a replaced one", left: right, replaces: true},
	} {
		s, replica := newStored(t), newStored(t)
		var want []string
		s.run(vclock.TypeList, func(c *Copy) {
			if pushAll(c, tc.left); tc.replaces {
				c.Set(length-1, []byte("other"))
			}
			want = slices.Delete(texts(c, 0, length, false), tc.from, tc.from+length-kept)
		})
		if replica.mergePart(s.copy.AppendPart(nil)); tc.isForeign {
			s.node++
		}
		s.run(vclock.TypeList, func(c *Copy) {
			if tc.isSole {
				c.env.Writer = soleWriter{s}
			}
			c.RemoveRange(tc.from, length-kept)
		})
		part := s.copy.AppendPart(nil)
		if replica.mergePart(part); tc.clears != (len(part) < pageSize) {
			t.Errorf("a trim of %s sends %d bytes", tc.name, len(part))
		}
		for _, at := range []*stored{s, replica} {
			at.check()
			at.run(vclock.TypeList, func(c *Copy) {
				if got := texts(c, 0, length, false); !slices.Equal(got, want) {
					t.Errorf("a trim of %s leaves %d items", tc.name, len(got))
				}
			})
		}
		if !bytes.Equal(vclock.Head(s.head), vclock.Head(replica.head)) {
			t.Errorf("after a trim of %s the heads differ", tc.name)
		}
	}
}
