package replica

import (
	"bytes"
	"sync"

	"kvstore/cluster/ring"
	"kvstore/storage"
	"kvstore/storage/budget"
	"kvstore/storage/invariant"
	"kvstore/storage/key"
	"kvstore/storage/pieces"
	"kvstore/storage/recycle"
)

// overlay has the records and pages of one stripe that wait for their entries to be applied; see Log.
//
// It changes under the stripe's lock and mu, and either of them suffices for a look. Readers take mu, because they
// cannot tell whether they hold the stripe's lock: long tasks and plain reads do not.
//
// An entry enters in one step. Its run holds mu of all its stripes, and has raised their stripe.pending, from before
// it takes the index. So no reader misses an entry that another replica may have applied, or sees half of it. An
// entry leaves only after the store has it, so a reader that misses it here finds it there.
type overlay struct {
	mu      sync.Mutex
	isHeld  bool // guarded by the stripe's lock: the run that has the stripe holds mu
	records int32
	// newest is a hash table by idOf. Its length is a power of two.
	newest []*pendingRecord
	leaves []pendingLeaf // a stripe has 256 leaves
	// room is the first memory of both. Most stripes have few records, and each other piece would be a miss of the cache.
	room struct {
		newest [4]*pendingRecord
		leaves [2]pendingLeaf
	}
}

func newOverlay() *overlay {
	o := new(overlay)
	o.newest, o.leaves = o.room.newest[:], o.room.leaves[:0]
	return o
}

// pendingRecord is one version of a record or a page. Those in one place of the table form a list, the newest first.
type pendingRecord struct {
	Record       // a nil Value is a removed page
	token        ring.Token
	id           uint64
	delta        uint64 // see Change.Delta
	entry        *pendingEntry
	older, newer *pendingRecord
}

// pendingLeaf is how the pending records change the sum of a leaf.
type pendingLeaf struct {
	leaf    uint32
	records int32
	delta   uint64
}

// maxIdleOverlay is the size of the table beyond which an overlay gives it up when it is empty.
const maxIdleOverlay = 256

// idOf returns a hash of the engine key of an object or a page, which begins with a token.
func idOf(t ring.Token, stored []byte) uint64 {
	if !key.IsPage(stored) {
		return uint64(t)
	}
	_, tree := key.ParsePage(stored)
	return mix(tree, key.PageNumber(stored))
}

func leafOf(t ring.Token) uint32 { return uint32(t >> storage.SumShift) }

// find returns the newest version of an engine key, or nil.
func (o *overlay) find(t ring.Token, stored []byte) *pendingRecord {
	id := idOf(t, stored)
	v := *o.listOf(id)
	for v != nil && (v.id != id || !bytes.Equal(v.Key, stored)) {
		v = v.older
	}
	return v
}

func (o *overlay) listOf(id uint64) **pendingRecord { return &o.newest[id&uint64(len(o.newest)-1)] }

// leafAt returns the position of a token's leaf in leaves, or -1.
func (o *overlay) leafAt(t ring.Token) int {
	for i := range o.leaves {
		if o.leaves[i].leaf == leafOf(t) {
			return i
		}
	}
	return -1
}

// count adds a version to its leaf, or takes it out if n is -1.
func (o *overlay) count(v *pendingRecord, n int32) {
	i := o.leafAt(v.token)
	if i < 0 {
		i, o.leaves = len(o.leaves), append(o.leaves, pendingLeaf{leaf: leafOf(v.token)})
	}
	l := &o.leaves[i]
	if l.records, l.delta = l.records+n, l.delta^v.delta; l.records == 0 {
		last := len(o.leaves) - 1
		*l, o.leaves = o.leaves[last], o.leaves[:last]
	}
}

func (o *overlay) add(v *pendingRecord) {
	if o.records++; int(o.records) > len(o.newest) {
		o.grow()
	}
	o.link(v)
	o.count(v, 1)
}

func (o *overlay) link(v *pendingRecord) {
	list := o.listOf(v.id)
	if v.older, v.newer = *list, nil; v.older != nil {
		v.older.newer = v
	}
	*list = v
}

// grow doubles the table, and keeps the order of the versions.
func (o *overlay) grow() {
	old := o.newest
	o.newest = make([]*pendingRecord, 2*len(old))
	for _, v := range old {
		for v != nil && v.older != nil {
			v = v.older
		}
		for v != nil {
			next := v.newer
			o.link(v)
			v = next
		}
	}
	clear(old)
}

func (o *overlay) remove(v *pendingRecord) {
	if v.newer != nil {
		v.newer.older = v.older
	} else {
		*o.listOf(v.id) = v.older
	}
	if v.older != nil {
		v.older.newer = v.newer
	}
	o.count(v, -1)
	if o.records--; o.records == 0 && len(o.newest) > maxIdleOverlay {
		o.newest = o.room.newest[:]
	}
}

// enterOverlay gets an index for the entry, and adds its records. The caller holds the locks of its keys.
func (e *pendingEntry) enterOverlay(p Proposer) error {
	r := e.log.r
	for i := range e.records {
		r.stripeOf(e.records[i].token).announce()
	}
	err := e.log.push(e, p)
	for i := range e.records {
		v := &e.records[i]
		if st := r.stripeOf(v.token); err == nil {
			st.overlay.add(v)
		} else {
			st.pending.Add(-1)
		}
	}
	for i := range e.effects {
		t := e.effects[i].key.Token
		if err == nil {
			r.change(t)
		}
		if o := r.stripeOf(t).overlay; o.isHeld {
			o.isHeld = false
			o.mu.Unlock()
		}
	}
	return err
}

// announce makes readers wait for a record that is about to enter the overlay. The caller holds mu.
func (s *stripe) announce() {
	if s.overlay == nil {
		s.overlay = newOverlay()
	}
	if o := s.overlay; !o.isHeld {
		o.mu.Lock()
		o.isHeld = true
	}
	s.pending.Add(1)
}

// leaveOverlay reverses enterOverlay.
func (e *pendingEntry) leaveOverlay() {
	for i := range e.records {
		v := &e.records[i]
		st := e.log.r.stripeOf(v.token)
		st.overlay.mu.Lock()
		st.overlay.remove(v)
		st.overlay.mu.Unlock()
		st.pending.Add(-1)
	}
}

// lockOverlay returns the stripe's overlay with its lock, or nil if it is empty.
func (s *stripe) lockOverlay() *overlay {
	if s.pending.Load() == 0 {
		return nil
	}
	s.overlay.mu.Lock()
	return s.overlay
}

// getPending is Store.TryGet for the overlay, or Store.Get with block. index is that of the entry with the newest
// version, or 0 if there is none.
func (s *stripe) getPending(dst []byte, t ring.Token, stored []byte, block bool) (value []byte, index uint64, ready bool, err error) {
	o := s.lockOverlay()
	if o == nil {
		return dst, 0, true, nil
	}
	v := o.find(t, stored)
	if v == nil {
		o.mu.Unlock()
		return dst, 0, true, nil
	}
	if value, index = v.Value, v.entry.index; len(value) <= maxKept {
		dst = recycle.Append(dst, value)
		o.mu.Unlock()
		return dst, index, true, nil
	}
	o.mu.Unlock() // no other entry will use so large a buffer; see Log.recycle
	if !block && len(value) > huge {
		return dst, index, false, nil
	}
	if err := budget.TryReserve(len(value)); err != nil && block {
		return dst, index, true, err
	} else if err != nil {
		return dst, index, false, nil // a worker waits for memory
	}
	return pieces.Append(dst, value), index, true, nil
}

// pendingIndex returns the index of the last entry of a key in the overlay, or 0.
func (s *stripe) pendingIndex(k Key) uint64 {
	o := s.lockOverlay()
	if o == nil {
		return 0
	}
	defer o.mu.Unlock()
	if v := o.find(k.Token, key.AppendUser(nil, uint64(k.Token), k.DB, k.Name)); v != nil {
		return v.entry.index
	}
	return 0
}

// putsOff reports whether the overlay has an engine key, so that only the applier may store it. The caller holds
// the key's lock.
func (s *stripe) putsOff(t ring.Token, stored []byte) bool {
	return s.pending.Load() != 0 && s.overlay.putsOff(t, stored) // inlined: it is on the path of every write
}

func (o *overlay) putsOff(t ring.Token, stored []byte) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	v := o.find(t, stored)
	return v != nil && v.entry.log.keeps(RulePutOff)
}

// pendingDelta returns how the overlay changes the sum of a token's leaf.
func (s *stripe) pendingDelta(t ring.Token) uint64 {
	o := s.lockOverlay()
	if o == nil {
		return 0
	}
	defer o.mu.Unlock()
	if i := o.leafAt(t); i >= 0 {
		return o.leaves[i].delta
	}
	return 0
}

// hasPending reports whether the overlay has a version of an object that matches. matches must not use the overlay.
func (all *allStripes) hasPending(matches func(k Key, record []byte) bool) bool {
	for i := range all {
		if o := all[i].lockOverlay(); o != nil {
			has := o.has(matches)
			if o.mu.Unlock(); has {
				return true
			}
		}
	}
	return false
}

func (o *overlay) has(matches func(k Key, record []byte) bool) bool {
	for _, v := range o.newest {
		for ; v != nil; v = v.older {
			if k, err := KeyOf(v.Key); err == nil && matches(k, v.Value) {
				return true
			}
		}
	}
	return false
}

// hasPendingIn reports whether the overlay has a key of the slots from first to last.
func (all *allStripes) hasPendingIn(first, last ring.Slot) bool {
	return all.hasPending(func(k Key, _ []byte) bool { return first <= k.Token.Slot() && k.Token.Slot() <= last })
}

// checkBuildsOnNewest is for the build with invariants. The caller holds the lock of the effect's key.
func (s *stripe) checkBuildsOnNewest(f *effect) {
	if s.pending.Load() != 0 {
		v := s.overlay.find(f.key.Token, f.Key)
		invariant.Check(v == nil || Sum(v.Key, v.Value) == f.before.Sum, "replica: a run has missed a pending effect")
	}
}
