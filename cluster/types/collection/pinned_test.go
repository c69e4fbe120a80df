package collection

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/tests/pinned"
)

// The records and pages of each type, with one leaf and with several.
func TestPinnedPages(t *testing.T) {
	p := pinned.Open(t)
	for _, c := range []struct {
		name string
		kind vclock.Type
		add  func(c *Copy, i int)
	}{
		{"hash", vclock.TypeHash, func(c *Copy, i int) { c.Put(number(i), []byte("value")); c.Add([]byte("counter"), 2) }},
		{"set", vclock.TypeSet, func(c *Copy, i int) { c.Put(number(i), nil) }},
		{"sorted set", vclock.TypeSortedSet, func(c *Copy, i int) { c.SetScore(number(i), 2.5-float64(i)); c.AddScore([]byte("sum"), 0.5) }},
		{"list", vclock.TypeList, func(c *Copy, i int) { c.Push(i%2 == 0, number(i)) }},
	} {
		for _, size := range []int{4, 60} {
			s, name := newStored(t), fmt.Sprint(c.name, " of ", size)
			s.run(c.kind, func(copy *Copy) {
				for i := range size {
					c.add(copy, i)
				}
			})
			s.node++
			s.run(c.kind, func(copy *Copy) {
				if copy.RemoveRange(1, 1); c.kind == vclock.TypeList {
					copy.Insert(1, []byte("between"))
				}
				copy.Expire(2e12)
			})
			s.pin(p, name)
		}
	}
}

// pin checks the head and the pages.
func (s *stored) pin(p *pinned.Set, name string) {
	s.check()
	tree := binary.BigEndian.AppendUint64(nil, TreeOf(s.head)) // a random number
	if len(s.pages) > 0 {
		s.head = bytes.Replace(s.head, tree, []byte("the tree"), 1)
	}
	p.Check(name, s.head)
	for _, at := range slices.SortedFunc(maps.Keys(s.pages), func(a, b [2]uint64) int { return slices.Compare(a[:], b[:]) }) {
		p.Check(fmt.Sprint(name, ", page ", at[1]), s.pages[at])
	}
}

// Expiring fields with their index, and chunks of each origin.
func TestPinned020Pages(t *testing.T) {
	p := pinned.Open(t)
	for _, size := range []int{4, 60} {
		hash, text := newStored(t), newStored(t)
		hash.run(vclock.TypeHash, func(c *Copy) {
			for i := range size {
				c.PutUntil(number(i), []byte("value"), 2e12-int64(i))
			}
			c.SetDeadline(number(1), 0)
		})
		hash.pin(p, fmt.Sprint("expiring fields, ", size))
		text.run(vclock.TypeChunks, func(c *Copy) {
			for i := range size {
				c.WriteText(2*i*ChunkSize+8, number(i), []Origin{Copied, Bits, Bytes}[i%3])
			}
		})
		text.pin(p, fmt.Sprint("chunks, ", size))
	}
	p.Check("size of a chunk", fmt.Append(nil, ChunkSize))
}
