package stream

import (
	"iter"
	"slices"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
)

// Entry is an entry of a stream. Its fields are valid until the command ends.
type Entry struct {
	ID     ID
	Fields Fields

	key    []byte
	writer writerName
	prev   ID
	dot    vclock.Dot
	index  int // among the elements, when a cursor has yielded it
}

// entryKey appends the key of an entry without prev.
func entryKey(dst []byte, writer writerName, id ID) []byte {
	return appendID(append(section(dst, vclock.StreamEntries), writer[:]...), id)
}

func entryOf(e collection.Keyed, index int) Entry {
	r := afterSection(e.Key)
	writer, id := r.writer(), r.id()
	return Entry{id, e.Value, e.Key, writer, ID{id.Ms - r.Uvarint(), r.Uvarint()}, e.Dot, index}
}

func (s Stream) entryAt(index int) (found Entry) {
	for e := range s.c.ByKey(index, 1, false) {
		found = entryOf(e, index)
	}
	return found
}

// run is the elements with the indexes from from up to, but not including, to. An edit outdates it.
type run struct{ from, to int }

func (r run) len() int { return r.to - r.from }

// writer is a writer that has entries.
type writer struct {
	run
	name  writerName
	node  vclock.Incarnation
	first ID
}

// writers returns the writers that have entries, in the order of their names.
func (s Stream) writers() (all []writer) {
	for from, end := s.rankOfSection(vclock.StreamEntries), s.c.Len(); from < end; {
		e := s.entryAt(from)
		to := s.c.RankOfKey(append(append(section(s.c.Scratch(), vclock.StreamEntries), e.writer[:]...), pastAll))
		all = append(all, writer{run{from, to}, e.writer, e.dot.Node, e.ID})
		from = max(to, from+1)
	}
	return all
}

// indexAfter returns the index of the writer's first entry above an ID.
func (s Stream) indexAfter(w writer, id ID) int {
	next, ok := id.Next()
	switch {
	case !ok:
		return w.to
	case id.Less(w.first):
		return w.from
	}
	return s.c.RankOfKey(entryKey(s.c.Scratch(), w.name, next))
}

// between returns the entries of a writer that are above after, up to and including upTo.
func (s Stream) between(w writer, after, upTo ID) run {
	if !after.Less(upTo) {
		return run{}
	}
	return run{s.indexAfter(w, after), s.indexAfter(w, upTo)}
}

// Cursor yields entries in the order of their IDs. An edit of the stream outdates it.
type Cursor struct {
	s       Stream
	runs    []run // none is empty
	heads   []ID  // of the next entry of each run, if there are several
	left    int
	reverse bool
}

func (s Stream) cursor(runs []run, limit int, reverse bool) *Cursor {
	c := &Cursor{s: s, runs: slices.DeleteFunc(runs, func(r run) bool { return r.from >= r.to }), reverse: reverse}
	for _, r := range c.runs {
		if c.left += r.to - r.from; len(c.runs) > 1 {
			c.heads = append(c.heads, s.entryAt(c.head(r)).ID)
		}
	}
	c.left = min(c.left, limit)
	return c
}

// head returns the index of the next entry of a run.
func (c *Cursor) head(r run) int {
	if c.reverse {
		return r.to - 1
	}
	return r.from
}

// Range returns a cursor for up to limit entries from first to last, both included.
func (s Stream) Range(first, last ID, limit int, reverse bool) *Cursor {
	after, _ := later(first, ID{Seq: 1}).Previous() // no entry has the ID 0-0
	var runs []run
	for _, w := range s.writers() {
		runs = append(runs, s.between(w, after, last))
	}
	return s.cursor(runs, limit, reverse)
}

// Len returns the number of entries that the cursor has yet to yield.
func (c *Cursor) Len() int { return c.left }

// precedes reports whether the cursor yields the ID a of run i before the head of run j.
func (c *Cursor) precedes(a ID, i, j int) bool {
	order := a.Compare(c.heads[j])
	if order == 0 {
		order = i - j
	}
	return order < 0 != c.reverse
}

// leaders returns the run with the next entry, and the run whose head comes second, or -1.
func (c *Cursor) leaders() (first, second int) {
	second = -1
	for i := 1; i < len(c.runs); i++ {
		if c.precedes(c.heads[i], i, first) {
			first, second = i, first
		} else if second < 0 || c.precedes(c.heads[i], i, second) {
			second = i
		}
	}
	return first, second
}

// All yields the entries. After a break, the next loop goes on with the following entry.
func (c *Cursor) All() iter.Seq[Entry] { return c.entries(false) }

// Pass is All for a loop that keeps no entries; see collection.Copy.Pass.
func (c *Cursor) Pass() iter.Seq[Entry] { return c.entries(true) }

// keyed iterates over the elements of a run. Runs that take turns come back to their pages, so only the last one passes.
func (c *Cursor) keyed(r run, passes bool) iter.Seq[collection.Keyed] {
	return func(yield func(collection.Keyed) bool) {
		switch n := min(r.len(), c.left); {
		case !passes || len(c.runs) > 1:
			c.s.c.ByKey(r.from, r.len(), c.reverse)(yield)
		case c.reverse:
			c.s.c.PassByKey(r.to-n, n, true)(yield)
		default:
			c.s.c.PassByKey(r.from, n, false)(yield)
		}
	}
}

func (c *Cursor) entries(passes bool) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for wanted := true; wanted && c.left > 0; {
			i, rival := c.leaders()
			r := &c.runs[i]
			for keyed := range c.keyed(*r, passes) {
				e := entryOf(keyed, c.head(*r))
				if rival >= 0 {
					if c.heads[i] = e.ID; !wanted || !c.precedes(e.ID, i, rival) {
						break
					}
				}
				if c.left--; c.reverse {
					r.to--
				} else {
					r.from++
				}
				if wanted = yield(e); c.left == 0 || !wanted && rival < 0 {
					break
				}
			}
			if r.from == r.to && rival >= 0 {
				c.runs, c.heads = slices.Delete(c.runs, i, i+1), slices.Delete(c.heads, i, i+1)
			}
		}
	}
}

// withID returns the entries with an ID. There are several only if both sides of a network partition have
// given that ID.
func (s Stream) withID(writers []writer, id ID) (found []Entry) {
	for _, w := range writers {
		if e, lives, _ := s.find(w.name, id); lives {
			found = append(found, e)
		}
	}
	return found
}

// find returns a writer's entry, and whether it lives or has a tombstone.
func (s Stream) find(writer writerName, id ID) (e Entry, lives, removed bool) {
	key := entryKey(s.c.Scratch(), writer, id)
	s.c.Search(key, key, func(keyed collection.Keyed) bool {
		e, lives, removed = entryOf(keyed, 0), !keyed.Removed, keyed.Removed
		return removed
	})
	return e, lives, removed
}
