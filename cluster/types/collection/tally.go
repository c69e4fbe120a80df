package collection

import "sync"

// Share describes the elements that have one label.
type Share struct {
	Count int
	Least int64 // of their numbers
}

// Tally describes some elements by their labels.
type Tally map[string]*Share

func (t Tally) add(label string, more Share) {
	if s := t[label]; s != nil {
		s.Count, s.Least = s.Count+more.Count, min(s.Least, more.Least)
	} else if t != nil {
		t[label] = new(more)
	}
}

// Labeled is a range of indexes whose elements each have a label and a number. Tally and Filter read only the
// pages that have changed since an earlier call, and those with results.
type Labeled struct {
	From, To int
	// Label must depend only on the element, and be the same for all calls on that element.
	Label func(Keyed) (label string, number int64)
}

// Tally returns the tally of a range.
func (c *Copy) Tally(l Labeled) Tally {
	all := Tally{}
	c.beginTally(&tallyWalk{Labeled: l, wants: func(string, int64) bool { return false }}, all)
	return all
}

// Filter visits the wanted elements of a range, until visit returns false. It must not edit. If a number is
// wanted, the lower ones of its label are too. Less and less may be wanted during the walk.
func (c *Copy) Filter(l Labeled, wants func(label string, number int64) bool, visit func(Keyed) bool) {
	c.beginTally(&tallyWalk{l, wants, visit}, nil)
}

type tallyWalk struct {
	Labeled
	wants func(string, int64) bool
	visit func(Keyed) bool
}

func (w *tallyWalk) wantsAny(t Tally) bool {
	for label, s := range t {
		if w.wants(label, s.Least) {
			return true
		}
	}
	return false
}

func (c *Copy) beginTally(w *tallyWalk, into Tally) {
	if w.From < w.To {
		c.tallyPage(&c.elements, -c.countBefore(c.kind), w, into)
	}
}

// tallyPage walks a page whose first element has an index, and adds its elements to a tally unless that is nil.
// It returns false if the visitor has.
func (c *Copy) tallyPage(p *page, index int, w *tallyWalk, into Tally) (goesOn bool) {
	for it := range p.all {
		first := index
		index += p.livingIn(it.value)
		switch goesOn = true; {
		case max(first, w.From) >= min(index, w.To):
		case p.level == 0:
			e := c.keyed(it.key, it.value)
			label, number := w.Label(e)
			if into.add(label, Share{1, number}); w.wants(label, number) {
				p.lent = true
				goesOn = w.visit(e)
			}
		case p.level > 1 && first >= w.From && index <= w.To:
			goesOn = c.tallyWhole(p, it.value, first, w, into)
		default:
			goesOn = c.tallyPage(c.child(p, it.value), first, w, into)
		}
		if !goesOn {
			return false
		}
	}
	return true
}

// tallyWhole is tallyPage for a child that lies within the range, so that its tally is worth keeping.
func (c *Copy) tallyWhole(parent *page, r reference, index int, w *tallyWalk, into Tally) bool {
	id := tallyID{c.tree, r.weight().digest, parent.level - 1}
	t := c.env.Tallies.get(id)
	if t == nil {
		if t = (Tally{}); !c.tallyPage(c.child(parent, r), index, w, t) {
			return false
		}
		c.env.Tallies.put(id, t)
	} else if w.wantsAny(t) && !c.tallyPage(c.child(parent, r), index, w, nil) {
		return false
	}
	for label, s := range t {
		into.add(label, *s)
	}
	return true
}

// Tallies keeps the tallies of the pages above the leaves, by their digests. So no write has to update them,
// and none is ever outdated. Any goroutine may use it. A nil Tallies keeps nothing.
type Tallies struct {
	mu sync.Mutex
	// Higher pages have room of their own, so that the many low pages of a long walk do not displace them.
	levels [3]tallyShelf
}

type tallyID struct {
	tree, digest uint64
	level        byte
}

// tallyShelf drops its old tallies when the recent ones have shelfBytes.
type tallyShelf struct {
	recent, old map[tallyID]Tally
	bytes       int
}

// shelfBytes makes 6 MiB for a node.
const shelfBytes = 1 << 20

func (m *Tallies) shelf(id tallyID) *tallyShelf {
	return &m.levels[min(int(id.level), len(m.levels))-1]
}

func (m *Tallies) get(id tallyID) Tally {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	recent, old := m.shelf(id).recent[id], m.shelf(id).old[id]
	m.mu.Unlock()
	if recent == nil && old != nil {
		m.put(id, old)
		return old
	}
	return recent
}

func (m *Tallies) put(id tallyID, t Tally) {
	const perTally, perLabel = 320, 64
	size := perTally
	for label := range t {
		size += perLabel + len(label)
	}
	if m == nil || size > shelfBytes {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.shelf(id)
	if s.bytes += size; s.recent == nil || s.bytes > shelfBytes {
		*s = tallyShelf{map[tallyID]Tally{}, s.recent, size}
	}
	s.recent[id] = t
}
