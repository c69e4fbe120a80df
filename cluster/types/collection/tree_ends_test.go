package collection

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/cluster/vclock"
)

func (s *stored) pushNumbers(n int) {
	s.run(vclock.TypeList, func(c *Copy) {
		for i := range n {
			c.Push(false, number(i))
		}
	})
}

func TestMostPushesAndPopsUseOnlyTheHead(t *testing.T) {
	for name, command := range map[string]func(*Copy){
		"LPUSH": func(c *Copy) { c.Push(true, []byte("job")) },
		"RPUSH": func(c *Copy) { c.Push(false, []byte("job")) },
		"LPOP":  func(c *Copy) { c.RemoveRange(0, 1) },
		"RPOP":  func(c *Copy) { c.RemoveRange(c.Len()-1, 1) },
	} {
		s, withPages := newStored(t), 0
		s.alone = true
		s.pushNumbers(2000)
		for range 600 {
			s.reads = 0
			s.run(vclock.TypeList, command)
			withPages += min(s.reads, 1)
		}
		if s.check(); withPages > 100 {
			t.Errorf("%d of 600 %s have used pages", withPages, name)
		}
	}
}

// A replica follows a list that gets and loses its ends, and the pieces of Split cover each item once.
func TestListAtAnotherReplica(t *testing.T) {
	for seed := range uint64(4) {
		r, a, b := rand.New(rand.NewPCG(seed, 2)), newStored(t), newStored(t)
		for i := range 400 {
			left := seed == 0 || seed > 1 && r.IntN(2) == 0
			a.run(vclock.TypeList, func(c *Copy) {
				switch n := min(1+r.IntN(3), c.Len()); {
				case n == 0 || (i%100 < 60) == (r.IntN(8) > 0):
					c.Push(left, make([]byte, r.IntN(1+r.IntN(700))))
				case left:
					c.RemoveRange(c.Len()-n, n)
				default:
					c.RemoveRange(0, n)
				}
			})
			b.receive(decoded(t, a.copy.AppendPart(nil)))
			if b.check(); !bytes.Equal(vclock.Head(a.head), vclock.Head(b.head)) {
				t.Fatalf("seed %d, step %d: the heads differ", seed, i)
			}
			pieces, _ := a.open().Split(Range{})
			digest := uint64(0)
			for _, piece := range pieces {
				part, _ := b.open().Read([]Range{piece})
				read := decoded(t, part).Collection.Elements.Summary().Digest
				if digest ^= read; read != a.copy.Digest(piece) {
					t.Fatalf("seed %d, step %d: the piece %x differs", seed, i, piece)
				}
			}
			if digest != a.o.Collection.Summary.Digest {
				t.Fatalf("seed %d, step %d: the pieces are not the whole list", seed, i)
			}
		}
	}
}

func TestSalvageKeepsTheEnds(t *testing.T) {
	for _, lost := range []uint64{1, 7} {
		s := newStored(t)
		s.pushNumbers(2000)
		s.run(vclock.TypeList, func(c *Copy) { c.Push(true, nil) })
		maps.DeleteFunc(s.pages, func(k [2]uint64, page []byte) bool {
			return k[1]%lost == 0 && (lost == 1 || page[len(page)-trailerSize] == 0)
		})
		s.open().Salvage(func(error) bool { return true })
		s.save()
		s.check()
		s.run(vclock.TypeList, func(c *Copy) {
			if got := texts(c, 0, 2001, false); !slices.IsSorted(got) || got[0] != "" || got[len(got)-1] != "001999" || len(got) < 2000-4000/int(lost) {
				t.Errorf("without every %dth page, %d items are left", lost, len(got))
			}
		})
	}
}
