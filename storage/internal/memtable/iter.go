package memtable

import (
	"bytes"
	"slices"
	"sync/atomic"
	"unsafe"

	"kvstore/storage/internal/entry"
	"kvstore/storage/prefetch"
)

var _ entry.Iterator = (*Iter)(nil)

// Iter iterates over a table. It returns every record that existed when it was positioned, and may
// return later ones.
type Iter struct {
	t     *Table
	root  int
	stack []frame // the nodes from the root slot to the leaf
	// leaf is a sorted copy of the entries of the current leaf, so that a concurrent writer does
	// not affect the iteration.
	leaf []ref
	at   int

	entry   unsafe.Pointer
	version unsafe.Pointer
	// versions holds the chain of the current entry from the newest version to versions[chain],
	// which is version. chain is -1 until backward iteration needs the chain.
	versions []ref
	chain    int
	// oldestReader is the argument of SkipHidden, or 0.
	oldestReader uint64

	// walked counts the root slots that a forward iteration has passed. A long one loads the slots
	// before ahead in advance. touched depends on the loaded values, so that the compiler keeps the
	// loads.
	walked, ahead int
	touched       uint32

	leafBuffer  [fullLeaf]ref
	stackBuffer [8]frame
}

type frame struct {
	node ref
	slot int
}

// NewIter returns an iterator without a position.
func (t *Table) NewIter() *Iter {
	i := &Iter{}
	i.Reset(t)
	return i
}

// Reset prepares a new or closed iterator for t. It has no position.
func (i *Iter) Reset(t *Table) {
	i.t = t
	i.stack, i.leaf = i.stackBuffer[:0], i.leafBuffer[:0]
}

// SkipHidden lets Next skip the versions that no reader at seq or later sees. A hot key has thousands,
// and each would cost a wait for memory.
func (i *Iter) SkipHidden(seq uint64) { i.oldestReader = seq }

// First implements entry.Iterator.
func (i *Iter) First() bool {
	i.stack, i.root, i.walked, i.ahead = i.stack[:0], -1, 0, 0
	return i.nextLeaf() && i.setEntry(true)
}

// Last implements entry.Iterator.
func (i *Iter) Last() bool {
	i.stack, i.root = i.stack[:0], len(i.t.root)
	return i.prevLeaf() && i.setEntry(false)
}

// SeekGE implements entry.Iterator.
func (i *Iter) SeekGE(key []byte) bool {
	where, below := i.descend(key)
	switch where {
	case inside:
		for i.at = range i.leaf {
			if bytes.Compare(i.keyOf(i.leaf[i.at]), key) >= 0 {
				return i.setEntry(true)
			}
		}
	case before:
		i.enter(below, true)
		return i.setEntry(true)
	}
	return i.nextLeaf() && i.setEntry(true)
}

// SeekLT implements entry.Iterator.
func (i *Iter) SeekLT(key []byte) bool {
	where, below := i.descend(key)
	switch where {
	case inside:
		for i.at = len(i.leaf) - 1; i.at >= 0; i.at-- {
			if bytes.Compare(i.keyOf(i.leaf[i.at]), key) < 0 {
				return i.setEntry(false)
			}
		}
	case after:
		i.enter(below, false)
		return i.setEntry(false)
	}
	return i.prevLeaf() && i.setEntry(false)
}

// Next implements entry.Iterator.
func (i *Iter) Next() bool {
	if i.chain >= 0 && i.chain+1 < len(i.versions) {
		i.chain++
		i.version = i.t.arena.at(i.versions[i.chain])
		return true
	}
	i.chain = -1
	if r := olderVersion(i.version); r != 0 && versionSeq(i.version) > i.oldestReader {
		i.version = i.t.arena.at(r)
		return true
	}
	if i.at++; i.at < len(i.leaf) {
		return i.setEntry(true)
	}
	return i.nextLeaf() && i.setEntry(true)
}

// Prev implements entry.Iterator.
func (i *Iter) Prev() bool {
	if i.chain < 0 {
		i.loadChain(i.version)
	}
	if i.chain > 0 {
		i.chain--
		i.version = i.t.arena.at(i.versions[i.chain])
		return true
	}
	if i.at--; i.at >= 0 {
		return i.setEntry(false)
	}
	return i.prevLeaf() && i.setEntry(false)
}

// Key implements entry.Iterator. The bytes stay valid as long as the table is not freed.
func (i *Iter) Key() []byte { return entryKey(i.entry) }

// Seq implements entry.Iterator.
func (i *Iter) Seq() uint64 { return versionSeq(i.version) }

// Kind implements entry.Iterator.
func (i *Iter) Kind() entry.Kind { return versionKind(i.version) }

// Value implements entry.Iterator. The bytes stay valid as long as the table is not freed.
func (i *Iter) Value() []byte { return versionValue(i.version) }

// Err implements entry.Iterator. It returns nil, because no call can fail.
func (i *Iter) Err() error { return nil }

// Close implements entry.Iterator.
func (i *Iter) Close() error {
	*i = Iter{}
	return nil
}

func (i *Iter) keyOf(e ref) []byte { return entryKey(i.t.arena.at(e)) }

// setEntry moves to the newest or the oldest version of the entry at i.at.
func (i *Iter) setEntry(newest bool) bool {
	i.entry = i.t.arena.at(i.leaf[i.at])
	i.chain = -1
	if newest {
		i.version = i.t.arena.at(atomic.LoadUint32(field(i.entry, 4)))
	} else {
		i.loadChain(nil)
	}
	return true
}

// loadChain collects the versions of the current entry and sets chain to the given one. For nil it
// moves to the oldest version.
func (i *Iter) loadChain(stand unsafe.Pointer) {
	i.versions = i.versions[:0]
	for r := atomic.LoadUint32(field(i.entry, 4)); r != 0; {
		v := i.t.arena.at(r)
		if v == stand {
			i.chain = len(i.versions)
		}
		i.versions = append(i.versions, r)
		r = olderVersion(v)
	}
	if stand == nil {
		i.chain = len(i.versions) - 1
		i.version = i.t.arena.at(i.versions[i.chain])
	}
}

// position is the position of a key relative to the record that descend returns.
type position uint8

const (
	emptySlot position = iota // the slot is empty
	inside                    // only the loaded leaf may hold the key
	before                    // the key is before everything below the returned record
	after                     // the key is after everything below the returned record
)

// descend follows the bits of a key from the root as far as the trie has them.
func (i *Iter) descend(key []byte) (position, ref) {
	k := newSearchKey(key)
	slot, pos := i.t.rootSlot(k.prefix)
	i.root, i.stack, i.walked, i.ahead = slot, i.stack[:0], 0, 0
	r := atomic.LoadUint32(&i.t.root[slot])
	for r != 0 {
		p := i.t.arena.at(r)
		w := word(p)
		if w&typeMask != typeNode {
			i.loadLeaf(r, p, w)
			return inside, r
		}
		at := nodePos(w)
		if at > pos {
			rep := entryKey(i.t.arena.at(*field(p, 4)))
			if commonBits(key, rep) < at {
				if bytes.Compare(key, rep) < 0 {
					return before, r
				}
				return after, r
			}
		}
		n := k.nibble(at)
		i.stack = append(i.stack, frame{r, int(n)})
		r, pos = atomic.LoadUint32(child(p, n)), at+nodeBits
	}
	return emptySlot, 0
}

// enter loads the first or the last leaf below a record.
func (i *Iter) enter(r ref, first bool) {
	for {
		p := i.t.arena.at(r)
		w := word(p)
		if w&typeMask != typeNode {
			i.loadLeaf(r, p, w)
			if i.at = 0; !first {
				i.at = len(i.leaf) - 1
			}
			return
		}
		slot, step := 0, 1
		if !first {
			slot, step = nodeSlots-1, -1
		}
		below := atomic.LoadUint32(child(p, uint(slot)))
		for below == 0 { // a node always has a used slot
			slot += step
			below = atomic.LoadUint32(child(p, uint(slot)))
		}
		i.stack = append(i.stack, frame{r, slot})
		r = below
	}
}

// loadLeaf copies and sorts the entries of a leaf, or copies a single entry.
func (i *Iter) loadLeaf(r ref, p unsafe.Pointer, w uint32) {
	i.leaf = i.leaf[:0]
	if w&typeMask == typeEntry {
		i.leaf = append(i.leaf, r)
		return
	}
	for n := range leafCap(w) {
		x := atomic.LoadUint64(pair(p, n))
		if x == 0 {
			break
		}
		i.leaf = append(i.leaf, ref(x))
	}
	if len(i.leaf) > fullLeaf {
		slices.SortFunc(i.leaf, func(a, b ref) int { return bytes.Compare(i.keyOf(a), i.keyOf(b)) })
		return
	}
	// The loads of all keys overlap, and the first bytes decide most comparisons.
	var prefixes [fullLeaf]uint64
	for n, e := range i.leaf {
		prefixes[n] = keyPrefix(i.keyOf(e))
	}
	for n := 1; n < len(i.leaf); n++ {
		e, prefix := i.leaf[n], prefixes[n]
		j := n
		for ; j > 0; j-- {
			if prefixes[j-1] < prefix || prefixes[j-1] == prefix && bytes.Compare(i.keyOf(i.leaf[j-1]), i.keyOf(e)) < 0 {
				break
			}
			i.leaf[j], prefixes[j] = i.leaf[j-1], prefixes[j-1]
		}
		i.leaf[j], prefixes[j] = e, prefix
	}
}

// aheadSlots is the number of root slots that a forward iteration loads at once. With about four
// records of two or three cache lines each, that is more than a processor can load in parallel.
const aheadSlots = 8

// fetchAhead loads the records of the slots after the current one. Loaded one by one, each would
// cost a wait for memory, which is most of the cost of an iteration. Independent loads overlap, so
// their waits do too.
func (i *Iter) fetchAhead() {
	var leaves [aheadSlots]unsafe.Pointer
	n, at := 0, i.root
	for n < aheadSlots {
		if at = i.t.occupied.after(at); at < 0 {
			at = len(i.t.root)
			break
		}
		leaves[n] = i.t.arena.at(atomic.LoadUint32(&i.t.root[at]))
		n, at = n+1, at+1
	}
	i.ahead = at
	var entries [aheadSlots * fullLeaf]unsafe.Pointer
	m := 0
	for _, p := range leaves[:n] {
		switch w := word(p); w & typeMask {
		case typeEntry:
			entries[m] = p
			m++
		case typeLeaf:
			for k := range min(leafCap(w), fullLeaf) {
				x := atomic.LoadUint64(pair(p, k))
				if x == 0 || m == len(entries) {
					break
				}
				entries[m] = i.t.arena.at(ref(x))
				m++
			}
		}
	}
	sum := uint32(0)
	for _, p := range entries[:m] {
		sum += atomic.LoadUint32(field(p, 4))
		prefetch.LineAt(p, 64)
	}
	for _, p := range entries[:m] {
		v := i.t.arena.at(atomic.LoadUint32(field(p, 4)))
		sum += *field(v, 12)
		prefetch.LineAt(v, 64) // the rest of the value, which the caller will soon copy
		prefetch.LineAt(v, 128)
	}
	i.touched = sum
}

// nextLeaf moves to the first leaf after the current position.
func (i *Iter) nextLeaf() bool {
	for len(i.stack) > 0 {
		top := &i.stack[len(i.stack)-1]
		p := i.t.arena.at(top.node)
		for top.slot++; top.slot < nodeSlots; top.slot++ {
			if r := atomic.LoadUint32(child(p, uint(top.slot))); r != 0 {
				i.enter(r, true)
				return true
			}
		}
		i.stack = i.stack[:len(i.stack)-1]
	}
	i.root = i.t.occupied.after(i.root + 1)
	if i.root < 0 {
		return false
	}
	if i.walked++; i.walked > aheadSlots && i.root >= i.ahead {
		i.fetchAhead()
	}
	i.enter(atomic.LoadUint32(&i.t.root[i.root]), true)
	return true
}

// prevLeaf moves to the last leaf before the current position.
func (i *Iter) prevLeaf() bool {
	for len(i.stack) > 0 {
		top := &i.stack[len(i.stack)-1]
		p := i.t.arena.at(top.node)
		for top.slot--; top.slot >= 0; top.slot-- {
			if r := atomic.LoadUint32(child(p, uint(top.slot))); r != 0 {
				i.enter(r, false)
				return true
			}
		}
		i.stack = i.stack[:len(i.stack)-1]
	}
	i.root = i.t.occupied.before(i.root - 1)
	if i.root < 0 {
		return false
	}
	i.enter(atomic.LoadUint32(&i.t.root[i.root]), false)
	return true
}
