package storage

import (
	"slices"

	"kvstore/storage/internal/sum"
	"kvstore/storage/manifest"
)

// load reads the sums of the tables from the manifest's state. Leaves that lost records are not
// exact.
func (s *sums) load(state *manifest.State) {
	for _, m := range state.Marks {
		state.Exact = state.Exact.Without(inexactBy(m))
	}
	s.flushed.Add(state.Sums)
	s.tallies.Add(&state.Tallies)
	s.exact, s.isDated = state.Exact, !state.Calendar.Empty()
}

// inexactBy returns the leaves that a mark makes inexact. Lost values are many and far apart, so each takes
// a whole page. That keeps the set of exact leaves short.
func inexactBy(m manifest.Mark) sum.Range {
	r := sum.Touched(m.Lo, m.Hi)
	if m.IsValue() && r.Lo < r.Hi {
		r.Lo -= r.Lo % sum.PageLeaves
		r.Hi = r.Lo + sum.PageLeaves
	}
	return r
}

// newLayer adds a layer for a new active memtable. The caller holds mu, or recovery is running.
func (s *sums) newLayer() *sumLayer {
	m := &sumLayer{}
	s.layers = append(s.layers, m)
	return m
}

// addTo adds the layer's changes to the edit that flushes its memtable. The caller holds mu, and
// the tree's mutex, so that no edit in between contradicts the exact leaves.
func (m *sumLayer) addTo(e *manifest.Edit) {
	m.applyRecent()
	if !m.delta.Empty() {
		e.Sums = &m.delta
	}
	if !m.tallies.Empty() {
		e.Tallies = &m.tallies
	}
	e.Exact, e.Inexact = m.exact, m.inexact
}

// foldSums moves the changes of a flushed memtable to the sums of the tables. It releases mu after
// each page, so that a writer waits for one page at most.
func (d *DB) foldSums(m *sumLayer) {
	for at := range sum.Pages {
		if m.delta.Has(at) {
			d.mu.Lock()
			d.sums.flushed.Take(&m.delta, at)
			d.mu.Unlock()
		}
	}
	d.mu.Lock()
	d.sums.tallies.Add(&m.tallies)
	d.sums.isDated = d.sums.hasDates()
	d.sums.layers = slices.DeleteFunc(d.sums.layers, func(o *sumLayer) bool { return o == m })
	d.mu.Unlock()
}

// flushCorrections writes the result of RebuildSums to the manifest when the active memtable has no
// operations, so that there is nothing else to flush.
func (d *DB) flushCorrections() error {
	d.tree.mu.lock()
	defer d.tree.mu.unlock()
	var corrections sumLayer
	d.mu.Lock()
	if d.active.last != 0 { // the log has changes of the layer by now, so only a flush may store it
		d.mu.Unlock()
		return nil
	}
	m := d.active.sums
	m.applyRecent()
	corrections.delta.Add(&m.delta)
	corrections.tallies.Add(&m.tallies)
	corrections.exact, corrections.inexact = m.exact, m.inexact
	m.corrected = false
	d.mu.Unlock()

	var c change
	corrections.addTo(&c.edit)
	err := d.applyHeld(&c)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		m.corrected = true
		return err
	}
	// Operations may have arrived meanwhile. The memtable may even wait for its own flush, which
	// needs the tree's mutex.
	m.delta.Add(&corrections.delta)
	d.sums.flushed.Add(&corrections.delta)
	m.tallies.Add(&corrections.tallies) // corrections change only checks, so this takes them out
	d.sums.tallies.Add(&corrections.tallies)
	return nil
}
