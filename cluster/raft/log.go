package raft

import (
	"math"
	"slices"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Index numbers the entries of a log, from 1.
type Index uint64

// AnyIndex is above each index of a log.
const AnyIndex Index = math.MaxUint64

// Position names an entry. Two logs with the same position have the same entries up to there.
type Position struct {
	Term  vclock.Term
	Index Index
}

// After reports whether a log that ends at p is later than one that ends at q.
func (p Position) After(q Position) bool {
	return p.Term > q.Term || p.Term == q.Term && p.Index > q.Index
}

// Entry is the effects of one run, a horizon, or the empty entry that begins a term or a membership.
type Entry struct {
	Position
	Horizon hlc.Timestamp
	// IsDurable has each replica flush the entry before it counts, even with Config.FlushesLazily.
	IsDurable bool
	// Data does not change once it is proposed.
	Data []byte
}

// entryOverhead is about the memory of an Entry without its data.
const entryOverhead = 64

// Terms has the first position of each term of a log. It outlasts the entries, and is never changed in place.
type Terms []Position

// at returns the term of an index. The last term goes on for ever.
func (t Terms) at(i Index) vclock.Term {
	for _, start := range slices.Backward(t) {
		if start.Index <= i {
			return start.Term
		}
	}
	return 0
}

// upTo returns the terms of a log that ends at an index.
func (t Terms) upTo(last Index) Terms {
	for len(t) > 0 && t[len(t)-1].Index > last {
		t = t[:len(t)-1]
	}
	return slices.Clip(t)
}

// commonPrefix returns the last index up to which two logs are equal, if both reach that far.
func (t Terms) commonPrefix(u Terms) Index {
	for len(t) > 0 && len(u) > 0 && t[0] == u[0] {
		t, u = t[1:], u[1:]
	}
	common := AnyIndex
	for _, rest := range [...]Terms{t, u} {
		if len(rest) > 0 {
			common = min(common, rest[0].Index-1)
		}
	}
	return common
}

// log is the terms and memberships of all entries, and the tail.
type log struct {
	terms       Terms
	memberships Memberships
	// base is the index before the tail. The store has applied it, or has a hole there.
	base Index
	// tail is never changed in place either, because messages and the applier share it.
	tail []Entry
	// offsets has the size of all entries before each one of the tail, and then the size of all.
	offsets []int64
	// trimmed counts the entries that the array of tail still has before its beginning.
	trimmed int
}

func newLog(terms Terms, memberships Memberships, base Index) log {
	return log{terms: terms, memberships: memberships, base: base, offsets: []int64{0}}
}

func (l *log) last() Index { return l.base + Index(len(l.tail)) }

func (l *log) position(i Index) Position { return Position{l.terms.at(i), i} }

// has reports whether the log has an entry, or had it before the tail.
func (l *log) has(p Position) bool { return p.Index <= l.last() && l.terms.at(p.Index) == p.Term }

// entries returns those after one index, up to another one. The tail must have them.
func (l *log) entries(after, last Index) []Entry {
	return slices.Clip(l.tail[after-l.base : last-l.base])
}

// offset returns the size of the entries up to an index. An index before the tail counts as its base.
func (l *log) offset(i Index) int64 { return l.offsets[max(i, l.base)-l.base] }

// reach returns the first index at which the entries have an offset, or the last index.
func (l *log) reach(offset int64) Index {
	i, _ := slices.BinarySearch(l.offsets, offset)
	return min(l.base+Index(i), l.last())
}

// append adds the next entry, and reports whether that begins a term.
func (l *log) append(e Entry) (beginsTerm bool) {
	if beginsTerm = e.Term != l.terms.at(e.Index); beginsTerm {
		l.terms = append(slices.Clip(l.terms), e.Position)
	}
	if len(l.tail) == cap(l.tail) {
		l.move()
	}
	l.offsets = append(l.offsets, l.offset(l.last())+entryOverhead+int64(len(e.Data)))
	l.tail = append(l.tail, e)
	return beginsTerm
}

// cut drops the entries after an index.
func (l *log) cut(last Index) {
	l.terms, l.memberships = l.terms.upTo(last), l.memberships.upTo(last)
	l.tail, l.offsets = l.entries(l.base, last), l.offsets[:last-l.base+1]
}

// trim drops the entries up to an index.
func (l *log) trim(base Index) {
	count := int(base - l.base)
	l.base, l.tail, l.offsets = base, l.tail[count:], l.offsets[count:]
	if l.trimmed += count; l.trimmed > len(l.tail) { // the array keeps their data from the garbage collector
		l.move()
	}
}

// move copies the tail to arrays of twice its length. So each entry is copied about once.
func (l *log) move() {
	room := 2*len(l.tail) + 1
	l.tail, l.offsets = append(make([]Entry, 0, room), l.tail...), append(make([]int64, 0, room+1), l.offsets...)
	l.trimmed = 0
}
