package collection

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/budget"
	"kvstore/storage/pieces"
)

// Writer issues the dots of a node's events on one key.
type Writer interface {
	// NextDot returns a new dot that is later than seen. The local copy must hold all earlier events
	// of the key by the dot's incarnation, or what has replaced them.
	NextDot(seen hlc.Timestamp) (vclock.Dot, error)
	// Alone reports whether no other node can hold elements of the key, so that a removal needs no
	// tombstone.
	Alone() bool
	// Situation returns what the rules of streams depend on.
	Situation() Situation
}

// RulesOf returns the rules of a writer that has any. Others write what every release can read.
func RulesOf(writer any) vclock.Rules {
	if w, ok := writer.(interface{ Rules() vclock.Rules }); ok {
		return w.Rules()
	}
	return vclock.Rules{}
}

// Env is what a working copy needs beside its object.
type Env struct {
	Pages     Pages         // may be nil if the object is not paged
	Writer    Writer        // may be nil if no command edits the copy
	Watcher   Watcher       // may be nil
	Tallies   *Tallies      // may be nil
	Flushed   hlc.Timestamp // elements from at or before this time do not exist
	Collected hlc.Timestamp // the horizon: removals from at or before it are forgotten
}

const (
	// MaxEdit bounds the bytes of the elements that one command or transaction adds to, changes in or
	// removes from a collection, beside its largest one. They are stored in one batch.
	MaxEdit = 128 << 20
	// MaxLen is the greatest number of elements in a collection.
	MaxLen = 1<<31 - 1
	// maxKept bounds each buffer that a copy keeps for its next use.
	maxKept = 64 << 10
)

// ErrTooLarge refuses an edit beyond MaxEdit or MaxLen.
var ErrTooLarge = errors.New("a command may change 128 MiB of a collection, and a collection may have 2147483647 elements")

// Copy is a working copy of a key's collection. The zero Copy is ready for Open, and can be opened
// again.
type Copy struct {
	pager
	expiry
	env      Env
	object   *vclock.Object
	loaded   bool           // the roots are those of the object
	summary  vclock.Summary // of the pages in memory; the object has that of its own root until Flush
	elements page           // root of the elements
	scores   page           // root of the index
	indexed  bool           // scores is up to date; a small collection builds it on demand
	bulk     bulk

	kind   vclock.Type // the type that commands see
	fresh  bool        // the key does not exist for clients, so the first edit clears what is left
	edited bool        // since the last Seal

	superseded vclock.Dot    // see Supersede; zero for none
	timer      vclock.Dot    // of the last call of Expire
	repeated   hlc.Timestamp // see Repeat; 0 for none

	log      vclock.Elements // the edited elements, in the order of the edits
	edits    []int           // their offsets in log
	largest  int             // the size of the largest
	work     int             // of all edits and merges since Open, in bytes; see Payer
	stores   int             // calls of store since Open
	reported int             // the length of log at the last result of EditMemory

	one, other, merged       vclock.Object // memory for elements
	key, scoreKey, enc, head []byte
	chunkValue               []byte
	arena                    []byte // results that must outlive the next change
}

// Open makes c a working copy of o, which it changes in place. All slices that c has returned or
// put into an object before become invalid.
func (c *Copy) Open(o *vclock.Object, env Env) {
	c.object, c.env, c.source, c.now, c.work, c.stores = o, env, env.Pages, 0, 0, 0
	c.used, c.arena, c.elements.lent, c.scores.lent = 0, c.arena[:0], false, false
	c.ends[0].lent, c.ends[1].lent, c.repeated = false, false, 0
	c.Reload()
}

// Reload drops all edits, after the object was cleared by other means than c.
func (c *Copy) Reload() {
	c.loaded, c.edited, c.fresh, c.superseded = false, false, false, vclock.Dot{}
	c.dirty, c.log, c.edits, c.largest, c.reported = c.dirty[:0], c.log[:0], c.edits[:0], 0, 0
	c.bulk.reset()
}

// Oversized reports whether the copy holds too much memory to be kept for another use.
func (c *Copy) Oversized() bool {
	pages := max(cap(c.elements.items), cap(c.ends[0].items), cap(c.ends[1].items))
	for _, p := range c.passed {
		pages = max(pages, cap(p.items))
	}
	queues := max(cap(c.bulk.elements.items), cap(c.bulk.scores.items))
	return len(c.held) > keptPages || max(cap(c.log), cap(c.arena), cap(c.buf), cap(c.key), pages, queues) > maxKept
}

// IsFilling reports whether the copy has enough edits for one batch.
func (c *Copy) IsFilling() bool {
	return len(c.held) > batchPages || max(len(c.log), len(c.arena)) > maxKept/2
}

// failure carries an error from abort to Try.
type failure struct{ err error }

func abort(err error) { panic(failure{err}) }

// Try runs fn, which uses working copies, and returns the error that has aborted it, if any.
func Try(fn func()) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case failure:
			err = r.err
		default:
			panic(r)
		}
	}()
	fn()
	return nil
}

// The field Tree of a paged object is
//
//	tree id 8 | last page number 8 | hash of the cleared context that the pages obey 8 |
//	level of each root 1, 1 | roots | ends
//
// The last two are pairs of items in the layout of one element: of the elements' and the scores' root,
// and of the front and the back.
const treeHeader = 8 + 8 + 8 + 2

// TreeOf returns the id in the keys of the pages of an encoded object, or 0 if it has none.
func TreeOf(object []byte) uint64 {
	if tree := vclock.PeekTree(object); len(tree) >= treeHeader {
		return binary.BigEndian.Uint64(tree)
	}
	return 0
}

// Fits reports whether an encoded object can be stored as it is, without pages.
func Fits(object []byte) bool {
	return !vclock.IsPaged(object) && len(object)-len(vclock.Head(object)) <= 1+pageSize
}

// load takes the roots from the object. It then applies what the object has beside them: elements
// that are not in the pages yet, and a cleared context that has grown.
func (c *Copy) load() {
	if c.loaded {
		return
	}
	pending, obeyed := c.loadRoots()
	if oldest := c.elements.oldest; oldest != 0 && oldest <= c.env.Flushed {
		c.object.Collection.Cleared.Join(&vclock.Context{Floor: c.env.Flushed})
	}
	if changed := obeyed ^ c.clearedHash(); changed != 0 {
		c.prune()
		if c.pruneEntries(); uint32(changed) != 0 {
			c.prunePending()
		}
	}
	c.Merge(pending, 0)
}

func (c *Copy) loadRoots() (pending vclock.Elements, obeyed uint64) {
	h, be := &c.object.Collection, binary.BigEndian
	c.reset()
	c.loaded, c.indexed, c.summary = true, c.object.Paged(), h.Summary
	c.expiry = expiry{now: c.now}
	c.scores.setRoot(0, nil)
	c.setEnds(nil, nil)
	switch t := h.Tree; {
	case len(t) > 0:
		elements, scores, ends := vclock.Elements(t[min(len(t), treeHeader):]).Cut()
		front, back, _ := ends.Cut()
		if front == nil {
			abort(ErrPage)
		}
		c.tree, c.stored, c.last, obeyed = be.Uint64(t), be.Uint64(t[8:]), be.Uint64(t[8:]), be.Uint64(t[16:])
		c.elements.setRoot(t[24], elements)
		c.scores.setRoot(t[25], scores)
		c.setEnds(front, back)
		c.scores.reweigh()
		pending = h.Elements
	case len(h.Elements) > pageSize && !isSingle(h.Elements):
		c.elements.setRoot(0, nil)
		pending, c.summary = h.Elements, vclock.Summary{}
	default:
		c.elements.setRoot(0, h.Elements)
	}
	s := &c.summary
	c.elements.weight = weight{c.countBefore(vclock.Type(len(s.Counts))), s.Digest, s.Oldest, s.Removed}
	return pending, obeyed
}

// isSingle reports whether there is only one element, which no split could move to a page.
func isSingle(e vclock.Elements) bool {
	_, _, rest := e.Cut()
	return len(rest) == 0
}

// countBefore returns the number of living elements of lower types than t. There are some only
// after concurrent writes of different types.
func (c *Copy) countBefore(t vclock.Type) (n int) {
	for _, count := range c.summary.Counts[:t] {
		n += count
	}
	return n
}

// clearedHash returns a hash of the contexts that remove elements. Trimmed changes only its upper half.
func (c *Copy) clearedHash() uint64 {
	h := &c.object.Collection
	return contextHash(&h.Cleared) ^ contextHash(&h.Trimmed)*odd&^math.MaxUint32 ^ bits.RotateLeft64(contextHash(&h.Acked)*odd, 32)
}

// odd spreads the bits of a number by multiplication.
const odd = 0x9e3779b97f4a7c15

func contextHash(cleared *vclock.Context) uint64 {
	h := uint64(cleared.Floor)
	for _, e := range cleared.Entries {
		h = ((h^h>>32)*odd+uint64(e.Node))*odd + uint64(e.Time)
	}
	return h
}

// pay adds to the work of the copy; see Payer.
func (c *Copy) pay(bytes int) {
	if c.work += bytes; c.IsLong() {
		c.Pay(c.work)
	}
}

// store replaces an element, or deletes it if object is nil. Neither argument may be part of a page.
func (c *Copy) store(key, object []byte) {
	const editCost = 128 // the bytes of pages that take as long to read as an edit takes
	c.stores++
	if c.pay(editCost + len(key) + len(object)); c.bulk.queues() {
		if c.bulk.elements.add(key, object); c.bulk.elements.isFull() {
			c.storeQueued()
		}
		return
	}
	if c.mayChangeIndex(key, object) {
		c.reindex(key, c.find(&c.elements, key), object, c.changeIndex)
	}
	ch := change{key: key, value: object}
	c.applyToElements(&ch)
	c.count(&ch)
}

func (c *Copy) applyToElements(ch *change) {
	switch root := &c.elements; {
	case root.hasEnds():
		c.applyWithEnds(root, ch)
	case root.level > 0 && growsAtEnds(ch.key):
		c.attachEnds(root)
		c.applyWithEnds(root, ch)
	default:
		c.apply(root, ch)
	}
}

// count adds the change of one element to the summary.
func (c *Copy) count(ch *change) {
	s := &c.summary
	s.Counts[ch.key[0]] += ch.after.living - ch.before.living
	s.Bytes += ch.after.living*(len(ch.key)+len(ch.value)) - ch.before.living*ch.size
	s.Living ^= uint64(ch.after.living)*ch.after.digest ^ uint64(ch.before.living)*ch.before.digest
}

// Flush brings the object's summary, elements and tree up to date. They are valid until the next
// change of the copy.
func (c *Copy) Flush() {
	c.load()
	h, root, be := &c.object.Collection, &c.elements, binary.BigEndian
	c.tightenDeadlines()
	h.Used, h.Summary, h.Extended = true, c.summary, h.Extended || c.summary.IsExtended()
	h.Summary.Digest, h.Summary.Oldest, h.Summary.Removed = root.digest, root.oldest, root.removed
	if root.level == 0 {
		c.freeBelow(&c.scores)
		c.scores.setRoot(0, nil)
		c.indexed, h.Tree, h.Elements = false, nil, root.items
		return
	}
	c.buildIndex()
	for c.tree == 0 {
		c.tree = rand.Uint64()
	}
	t := be.AppendUint64(be.AppendUint64(be.AppendUint64(c.head[:0], c.tree), c.last), c.clearedHash())
	t = append(t, root.level, c.scores.level)
	c.head = vclock.Elements(t).Append(root.items, c.scores.items).Append(c.ends[0].items, c.ends[1].items)
	h.Tree, h.Elements = c.head, nil
}

// Edits returns the number of elements that were written or removed since Open.
func (c *Copy) Edits() int { return c.stores }

// EditBytes returns about the size of the elements in AppendPart.
func (c *Copy) EditBytes() int { return len(c.log) }

// IsLong reports whether storing the edits may take too long for an event loop, here or at other replicas.
func (c *Copy) IsLong() bool { return c.work > budget.Large }

// Tree returns the id of the tree that Changes belong to, or 0 if there is none.
func (c *Copy) Tree() uint64 { return c.tree }

// AppendPart appends what other replicas have to merge after Seal: a small collection whole, and of
// a large one the head and the elements edited since Open.
func (c *Copy) AppendPart(dst []byte) []byte {
	if !c.object.Paged() {
		return c.object.Append(dst)
	}
	const lookUpsPerEdit = 64 // take about as long as one
	lookUps := 0
	keyAt := func(offset int) []byte {
		if lookUps++; lookUps%lookUpsPerEdit == 0 {
			c.pay(0)
		}
		key, _, _ := c.log[offset:].Cut()
		return key
	}
	slices.SortFunc(c.edits, func(a, b int) int {
		if order := bytes.Compare(keyAt(a), keyAt(b)); order != 0 {
			return order
		}
		return b - a // the last edit of an element first
	})
	part := vclock.Elements(pieces.Grow(c.object.AppendPart(dst, nil), len(c.log)))
	var last []byte
	for _, offset := range c.edits {
		if key, object, _ := c.log[offset:].Cut(); !bytes.Equal(key, last) {
			part, last = part.Append(key, object), key
		}
	}
	return part
}

// keep returns a copy of b that is valid until the next Open.
func (c *Copy) keep(b []byte) []byte {
	if c.arena == nil || len(b) > cap(c.arena)-len(c.arena) {
		c.arena = make([]byte, 0, max(len(b), 4*pageSize))
	}
	c.arena = append(c.arena, b...)
	return slices.Clip(c.arena[len(c.arena)-len(b):])
}

// decode decodes an element into o. No element, and a removal that the horizon has passed, give the
// empty object.
func (c *Copy) decode(o *vclock.Object, object []byte) {
	if len(object) == 0 || c.collectable(object) {
		o.Reset()
	} else if err := o.Decode(object); err != nil {
		abort(err)
	}
}

func (c *Copy) collectable(object []byte) bool {
	oldest, removed := vclock.Ages(object)
	return oldest == 0 && removed <= c.env.Collected
}
