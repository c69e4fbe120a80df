package collection

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// A page is stored as
//
//	page       items | level 1 | digest 8
//	reference  page number 5 | living 4 | digest 8 | oldest 8 | removed 4
//
// Integers are big endian. Items have the layout of vclock.Elements. Those of a leaf, at level 0,
// are elements. Those of other pages are the lowest key of a child and the reference to it; the first
// child also takes all lower keys.
const (
	trailerSize   = 1 + 8
	referenceSize = 5 + 4 + 8 + 8 + 4

	// pageSize is the size of the largest collection in one record, and of the leaves of a list or stream.
	pageSize = 1024
	// smallPage is the size of all other pages. A write stores one of each level, and compactions
	// copy it several times, so larger pages cost more than the levels that they save.
	smallPage = 640
	// sparsePage is the size below which a page may join a neighbour.
	sparsePage = 256
	// keptPages bounds the pages that a copy keeps for an edit, and for its next use. walkedPages is the bound for a walk.
	keptPages, walkedPages = 1024, 128
	// batchPages is the number of pages from which a batch takes no further write, so that it stays brief.
	batchPages = 96
)

// Pages reads the stored pages of one key.
type Pages interface {
	// AppendPage appends a page to dst, or nothing if there is no such page.
	AppendPage(dst []byte, tree, number uint64) ([]byte, error)
}

// ErrPage means that a page is not the one that its parent refers to. The copy is damaged, unless a
// write has changed it during the read.
var ErrPage = fmt.Errorf("%w: a page of a collection is missing or outdated", vclock.ErrCorrupt)

// weight sums up the elements below a page; see the package comment.
type weight struct {
	living  int
	digest  uint64
	oldest  hlc.Timestamp
	removed uint32
}

// weigh returns the weight of an item of a leaf. Items of the score index have no object.
func weigh(key, object []byte) weight {
	w := weighAges(object)
	w.digest = vclock.ElementDigest(key, object)
	return w
}

// weighAges is weigh without the digest.
func weighAges(object []byte) weight {
	w := weight{living: 1}
	if len(object) > 0 {
		oldest, removed := vclock.Ages(object)
		if w.oldest, w.removed = oldest, vclock.Second(removed); oldest == 0 {
			w.living = 0
		}
	}
	return w
}

func (w *weight) add(v weight) {
	w.living += v.living
	w.digest ^= v.digest
	w.oldest, w.removed = vclock.Earlier(w.oldest, v.oldest), vclock.Earlier(w.removed, v.removed)
}

// reference is the value of an item that is not in a leaf.
type reference []byte

func (r reference) number() uint64 { return binary.BigEndian.Uint64(r) >> 24 }

func (r reference) living() int { return int(binary.BigEndian.Uint32(r[5:])) }

func (r reference) weight() weight {
	be := binary.BigEndian
	return weight{r.living(), be.Uint64(r[9:]), hlc.Timestamp(be.Uint64(r[17:])), be.Uint32(r[25:])}
}

func (r reference) set(p *page) reference {
	be := binary.BigEndian
	be.PutUint64(r, p.number<<24)
	be.PutUint32(r[5:], uint32(p.living))
	be.PutUint64(r[9:], p.digest)
	be.PutUint64(r[17:], uint64(p.oldest))
	be.PutUint32(r[25:], p.removed)
	return r
}

// page is a page in memory.
type page struct {
	weight
	number uint64 // 0 for a root
	level  byte
	items  vclock.Elements
	finger int  // the start of the item that the last search has found
	lent   bool // a caller may hold slices of items, so an edit copies them first
	dirty  bool // it differs from its record; without items it is deleted
}

// item is an item of a page, which takes the bytes from start to end.
type item struct {
	key, value []byte
	start, end int
}

func (p *page) itemAt(start int) item {
	key, value, rest := p.items[start:].Cut()
	return item{key, value, start, len(p.items) - len(rest)}
}

// all iterates over the items.
func (p *page) all(yield func(item) bool) {
	for start := 0; start < len(p.items); {
		it := p.itemAt(start)
		if start = it.end; !yield(it) {
			return
		}
	}
}

// childFor returns the last item whose key is not above key, or else the first. That is the child that
// key belongs to. A write searches the same key several times, so the search begins at the finger.
func (p *page) childFor(key []byte) item {
	from := p.itemAt(p.finger)
	if p.finger > 0 && bytes.Compare(from.key, key) > 0 {
		p.finger, from = 0, p.itemAt(0)
	}
	var padded [8]byte
	copy(padded[:], key)
	prefix := binary.BigEndian.Uint64(padded[:])
	for at := from.end; at < len(p.items); {
		// The first eight bytes decide nearly all comparisons, and most lengths have one byte.
		if b := p.items[at:]; len(b) >= 2+8 && b[0]|b[1] < 0x80 {
			low := binary.BigEndian.Uint64(b[2:]) &^ (math.MaxUint64 >> (8 * uint(b[0])))
			if low > prefix {
				break
			}
			if low < prefix {
				p.finger, at = at, at+2+int(b[0])+int(b[1])
				continue
			}
		}
		it := p.itemAt(at)
		if bytes.Compare(it.key, key) > 0 {
			break
		}
		p.finger, at = at, it.end
	}
	return p.itemAt(p.finger)
}

// seek returns the item of a key in a leaf. If there is none, it returns an empty item at its place.
func (p *page) seek(key []byte) item {
	switch it := p.childFor(key); bytes.Compare(it.key, key) {
	case 0:
		return it
	case -1:
		return item{start: it.end, end: it.end}
	}
	return item{}
}

func (p *page) lastItem() item {
	it := p.itemAt(p.finger)
	for it.end < len(p.items) {
		it = p.itemAt(it.end)
	}
	p.finger = it.start
	return it
}

// limit returns the size above which the page is split.
func (p *page) limit() int {
	key, value, _ := p.items.Cut()
	isFilledInOrder := p.level == 0 && len(value) > 0 && growsAtEnds(key)
	if isFilledInOrder || p.level == 0 && p.number == 0 {
		return pageSize
	}
	return smallPage
}

func (p *page) weightOf(it item) weight {
	if p.level > 0 {
		return reference(it.value).weight()
	}
	return weigh(it.key, it.value)
}

// agesOf is weightOf, but the digest may be missing.
func (p *page) agesOf(it item) weight {
	if p.level > 0 {
		return reference(it.value).weight()
	}
	return weighAges(it.value)
}

// livingIn returns the number of living elements that the value of an item stands for.
func (p *page) livingIn(value []byte) int {
	if p.level > 0 {
		return reference(value).living()
	}
	if len(value) == 0 || lives(value) {
		return 1
	}
	return 0
}

// lives reports whether an encoded element exists for clients.
func lives(object []byte) bool {
	if len(object) == 0 {
		return false
	}
	oldest, _ := vclock.Ages(object)
	return oldest != 0
}

func (p *page) reweigh() {
	p.weight = weight{}
	for it := range p.all {
		p.add(p.weightOf(it))
	}
}

// exchange updates the weight after elements below the page have changed.
func (p *page) exchange(before, after weight) {
	if before.oldest != 0 && before.oldest == p.oldest || before.removed != 0 && before.removed == p.removed {
		var all weight
		for rest := p.items; len(rest) > 0; {
			var value []byte
			if _, value, rest = rest.Cut(); p.level > 0 {
				all.add(reference(value).weight())
			} else {
				all.add(weighAges(value))
			}
		}
		p.oldest, p.removed = all.oldest, all.removed
	}
	p.add(weight{living: -before.living, digest: before.digest})
	p.add(after)
}

// splice replaces the bytes from start to end.
func (p *page) splice(start, end int, with []byte) {
	if start <= p.finger {
		p.finger = 0
	}
	if p.lent {
		p.items, p.lent = slices.Concat(p.items[:start], with, p.items[end:]), false
		return
	}
	p.items = slices.Replace(p.items, start, end, with...)
}

// setRoot makes p a root with a copy of items.
func (p *page) setRoot(level byte, items []byte) {
	p.splice(0, len(p.items), items)
	p.level, p.weight = level, weight{}
}

// pager holds the pages that a working copy has read or changed.
type pager struct {
	source Pages
	tree   uint64 // the id in the keys of the pages; 0 before the first is stored
	stored uint64 // the highest page number when the copy was opened
	last   uint64 // the highest page number; numbers are never used again
	held   map[uint64]*page
	dirty  []*page
	pool   []*page // the first used of them are in use
	used   int
	recent [2]*page // by level, the last page that was read and is not held
	ends   [2]page  // front and back, if the root has ends
	passed []*page  // by level, the buffers of passes
	buf    vclock.Elements
	bound  []byte // memory for a key
}

// reset forgets all pages. Slices of them stay valid until the pool is used again from its start.
func (g *pager) reset() {
	if g.held == nil || len(g.held) > keptPages {
		g.held, g.dirty = make(map[uint64]*page), nil
	}
	clear(g.held)
	clear(g.recent[:])
	g.tree, g.stored, g.last, g.dirty = 0, 0, 0, g.dirty[:0]
}

// isFull reports whether further pages come from outside the pool.
func (g *pager) isFull() bool {
	return g.used >= keptPages || g.used >= walkedPages && len(g.dirty) == 0
}

func (g *pager) allocate() *page {
	if g.isFull() {
		return new(page)
	}
	if g.used == len(g.pool) {
		g.pool = append(g.pool, &page{items: make([]byte, 0, pageSize+pageSize/4)})
	}
	p := g.pool[g.used]
	g.used++
	*p = page{items: p.items[:0]}
	return p
}

// create returns a new page with a copy of items.
func (g *pager) create(level byte, items []byte) *page {
	p := g.allocate()
	g.last++
	p.number, p.level, p.items = g.last, level, append(p.items, items...)
	p.reweigh()
	g.touch(p)
	return p
}

// touch notes that a page has to be stored.
func (g *pager) touch(p *page) {
	if !p.dirty && p.number != 0 {
		p.dirty, g.held[p.number], g.dirty = true, p, append(g.dirty, p)
	}
}

func (g *pager) free(p *page) {
	g.touch(p)
	if p.items, p.finger = p.items[:0], 0; g.isFull() {
		p.items = nil // a long removal must not hold all that it has removed
	}
}

// child returns the page that an item of parent refers to. Of a long walk only the upper levels stay
// in memory.
func (g *pager) child(parent *page, r reference) *page {
	if p := g.inMemory(r); p != nil {
		return p
	}
	p := g.allocate()
	if g.read(p, parent, r); !g.isFull() || p.level > 1 {
		g.held[p.number] = p
	} else {
		g.recent[p.level] = p
	}
	if len(p.items) > maxKept {
		g.pool, g.used = nil, keptPages // pages with long values are not kept
	}
	return p
}

// inMemory returns the page of a reference, or nil if it has to be read.
func (g *pager) inMemory(r reference) *page {
	if len(r) != referenceSize {
		abort(ErrPage)
	}
	if r.isEnd() {
		p := &g.ends[r.number()-frontPage]
		p.weight = r.weight()
		return p
	}
	if p := g.held[r.number()]; p != nil {
		return p
	}
	for _, p := range g.recent {
		if p != nil && p.number == r.number() {
			return p
		}
	}
	return nil
}

// read fills the empty page p with the child that an item of parent refers to.
func (g *pager) read(p, parent *page, r reference) {
	p.number, p.level, p.weight = r.number(), parent.level-1, r.weight()
	b, err := g.source.AppendPage(p.items, g.tree, p.number)
	if err != nil {
		abort(err)
	}
	end := len(b) - trailerSize
	if end <= 0 || b[end] != p.level || binary.BigEndian.Uint64(b[end+1:]) != p.digest {
		abort(ErrPage)
	}
	p.items = b[:end]
}

// Changes calls fn with each page that has to be stored with the object, and with nil for each that
// has to be deleted. The pages are valid until the copy is used again.
func (c *Copy) Changes(fn func(tree, number uint64, page []byte)) {
	for _, p := range c.dirty {
		if len(p.items) > 0 {
			fn(c.tree, p.number, binary.BigEndian.AppendUint64(append(p.items, p.level), p.digest))
		} else if p.number <= c.stored {
			fn(c.tree, p.number, nil)
		}
	}
}
