package replica

import "kvstore/storage/invariant"

// The queue of a Log has the entries of its overlay in the order of their indexes. Runs add to its end. Entries leave
// only under applier.mu.

// push gets an index for an entry, and adds the entry to the queue.
func (l *Log) push(e *pendingEntry, p Proposer) (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.index, err = p.Propose(e.payload); err != nil {
		return err
	}
	if invariant.Enabled {
		invariant.Check(e.index > l.Applied() && (l.last == nil || e.index > l.last.index), "replica: the index of an entry does not rise")
	}
	if l.last == nil {
		l.first = e
		l.noteFirst()
	} else {
		l.last.next = e
	}
	l.last = e
	l.bytes.Add(e.size())
	return nil
}

// FirstBytes returns the part of OverlayBytes that the oldest entry holds.
func (l *Log) FirstBytes() int64 { return l.firstBytes.Load() }

// noteFirst follows each change of the first entry. The caller holds mu.
func (l *Log) noteFirst() {
	if l.first == nil {
		l.firstBytes.Store(0)
	} else {
		l.firstBytes.Store(l.first.size())
	}
}

// lastIndex returns the index of the last entry of the queue, or 0.
func (l *Log) lastIndex() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		return 0
	}
	return l.last.index
}

// appendFirst appends the first n entries of the queue to dst, or all.
func (l *Log) appendFirst(dst []*pendingEntry, n int) []*pendingEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	for e := l.first; e != nil && n > 0; e, n = e.next, n-1 {
		dst = append(dst, e)
	}
	return dst
}

// cutUpTo takes the entries up to an index out of the queue, and returns the first of them, or nil.
func (l *Log) cutUpTo(index uint64) (cut *pendingEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	cut, _, l.first = l.split(index)
	l.noteFirst()
	if l.first == nil {
		l.last = nil
	}
	return cut
}

// cutAbove is cutUpTo for the other entries.
func (l *Log) cutAbove(index uint64) (cut *pendingEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first, l.last, cut = l.split(index)
	l.noteFirst()
	return cut
}

// split unlinks the entries up to an index from the rest, and wakes the views. It returns the ends of the first list,
// and the beginning of the second. The caller holds mu.
func (l *Log) split(index uint64) (first, last, rest *pendingEntry) {
	for rest = l.first; rest != nil && rest.index <= index; rest = rest.next {
		first, last = l.first, rest
	}
	if last != nil {
		last.next = nil
	}
	if l.shrunk != nil {
		close(l.shrunk)
		l.shrunk = nil
	}
	return first, last, rest
}

// release takes a list of entries out of the overlay. The caller holds the locks of their keys.
func (l *Log) release(list *pendingEntry) {
	var bytes int64
	for list != nil {
		e := list
		list, bytes = e.next, bytes+e.size()
		e.leaveOverlay()
		l.recycle(e)
	}
	l.bytes.Add(-bytes)
}
