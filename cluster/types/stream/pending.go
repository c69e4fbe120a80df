package stream

import (
	"bytes"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// prefix appends the beginning of the group's keys in a section.
func (g *Group) prefix(dst []byte, which byte) []byte { return appendText(section(dst, which), g.Name) }

// elements yields the group's elements in a section, from the key that ends with from. The loop must not edit.
func (g *Group) elements(which byte, from []byte) iter.Seq[collection.Keyed] {
	return func(yield func(collection.Keyed) bool) {
		prefix := g.prefix(nil, which)
		for e := range g.s.c.ByKey(g.s.c.RankOfKey(append(prefix, from...)), math.MaxInt, false) {
			if !bytes.HasPrefix(e.Key, prefix) || !yield(e) {
				return
			}
		}
	}
}

// Consumer is a consumer of a group. Its times are Unix milliseconds.
type Consumer struct {
	Name    []byte
	Seen    int64 // of its last attempt to read or claim
	Active  int64 // of its last success, or Never
	Pending int   // only Consumers counts them
}

// Never is the time of the last success of a consumer that has had none.
const Never = -1

func consumerOf(e collection.Keyed) Consumer {
	key, r := afterSection(e.Key), reader{codec.NewReader(e.Value)}
	key.Bytes()
	return Consumer{Name: key.Rest(), Seen: r.number(), Active: r.number()}
}

func (g *Group) consumerKey(name []byte) []byte {
	return append(g.prefix(g.s.c.Scratch(), vclock.StreamConsumers), name...)
}

// Consumer returns a consumer, and whether it exists. Otherwise it returns a new one.
func (g *Group) Consumer(name []byte) (c Consumer, exists bool) {
	c.Active = Never
	e, exists := g.s.c.Find(g.consumerKey(name))
	if exists {
		c = consumerOf(e)
	}
	c.Name = name
	return c, exists
}

// PutConsumer creates a consumer, or changes its times.
func (g *Group) PutConsumer(c Consumer) {
	key := g.consumerKey(c.Name)
	g.s.c.Write(key, appendNumbers(key[len(key):], c.Seen, c.Active))
}

// Consumers returns the consumers in the order of their names. The owner of a pending entry is a consumer, even
// if another node has removed it at the same time.
func (g *Group) Consumers() (all []Consumer) {
	for e := range g.elements(vclock.StreamConsumers, nil) {
		all = append(all, consumerOf(e))
	}
	for label, share := range g.s.c.Tally(g.labeled(nil)) {
		if owner, isOwned := strings.CutPrefix(label, ownedLabel); isOwned {
			all = withConsumer(all, []byte(owner), share.Least, share.Count)
		}
	}
	return all
}

// withConsumer counts pending entries for one of the sorted consumers, which it adds if necessary.
func withConsumer(all []Consumer, name []byte, seen int64, pending int) []Consumer {
	i, found := slices.BinarySearchFunc(all, name, func(c Consumer, name []byte) int { return bytes.Compare(c.Name, name) })
	if !found {
		all = slices.Insert(all, i, Consumer{Name: name, Seen: seen, Active: seen})
	}
	all[i].Pending += pending
	return all
}

// DeleteConsumer removes a consumer. It returns the number of its pending entries, which go with it.
func (g *Group) DeleteConsumer(name []byte) (pending int) {
	var keys [][]byte
	for p := range g.PendingWhere(ID{}, OwnedBy(name)) {
		keys = append(keys, p.key)
	}
	for _, key := range keys {
		g.s.c.Delete(key)
	}
	g.s.c.Delete(g.consumerKey(name))
	return len(keys)
}

// Pending is an entry that a consumer has got, and that is not acknowledged.
type Pending struct {
	ID       ID
	Consumer []byte
	Time     int64 // of the last delivery, in Unix milliseconds
	Count    int64 // of deliveries
	// Released says that no consumer has the entry, and any may claim it at once; see Release.
	Released bool

	key     []byte // nil if the element does not exist yet
	writer  writerName
	entry   vclock.Dot    // zero if the entry was removed before a copy
	since   hlc.Timestamp // of the earliest value that this one has replaced, or its own
	written hlc.Timestamp
}

func pendingOf(e collection.Keyed) Pending {
	key := afterSection(e.Key)
	key.Bytes()
	p := Pending{key: e.Key, ID: key.id(), writer: key.writer()}
	for _, older := range e.Older {
		p.decode(older.Value, older.Time)
	}
	p.decode(e.Value, e.Dot.Time)
	return p
}

// decode takes a value from a time. The earliest since holds.
func (p *Pending) decode(value []byte, at hlc.Timestamp) {
	r := reader{codec.NewReader(value)}
	p.Consumer, p.Time, p.Count, p.entry = r.Bytes(), r.number(), r.number(), r.dot()
	p.since = vclock.Earlier(vclock.Earlier(p.since, at), hlc.Timestamp(r.number()))
	p.Released, p.written = r.More(), at
}

func (g *Group) pendingKey(id ID) []byte {
	return appendID(g.prefix(g.s.c.Scratch(), vclock.StreamPending), id)
}

// Pending yields the pending entries from an ID on. The loop must not edit the stream.
func (g *Group) Pending(from ID) iter.Seq[Pending] { return g.PendingWhere(from, nil) }

// PendingWhere is Pending for the entries that a filter wants.
func (g *Group) PendingWhere(from ID, f Filter) iter.Seq[Pending] {
	return g.filtered(appendID(nil, from), f)
}

// PendingWhileEditing is PendingWhere for a loop that edits the entries which it has got.
func (g *Group) PendingWhileEditing(from ID, f Filter) iter.Seq[Pending] {
	const few = 32
	return func(yield func(Pending) bool) {
		batch := make([]Pending, 0, few)
		for next := appendID(nil, from); ; batch = batch[:0] {
			for p := range g.filtered(next, f) {
				if batch = append(batch, p); len(batch) == few {
					break
				}
			}
			for _, p := range batch {
				if !yield(p) {
					return
				}
			}
			if len(batch) < few {
				return
			}
			next = append(append(appendID(next[:0], batch[few-1].ID), batch[few-1].writer[:]...), 0)
		}
	}
}

// section returns the group's elements in a section.
func (g *Group) section(which byte) run {
	prefix := g.prefix(nil, which)
	from := g.s.c.RankOfKey(prefix)
	for prefix[len(prefix)-1] == math.MaxUint8 {
		prefix = prefix[:len(prefix)-1]
	}
	prefix[len(prefix)-1]++
	return run{from, g.s.c.RankOfKey(prefix)}
}

// ConsumersLen returns the number of consumers, without a walk over the pending entries.
func (g *Group) ConsumersLen() int { return g.section(vclock.StreamConsumers).len() }

// PendingLen returns the number of pending entries.
func (g *Group) PendingLen() int { return g.section(vclock.StreamPending).len() }

// PendingEnds returns the lowest and the highest pending ID. There must be one.
func (g *Group) PendingEnds() (first, last ID) {
	all := g.section(vclock.StreamPending)
	at := func(index int) (id ID) {
		for e := range g.s.c.Peek(index, 1) {
			id = pendingOf(e).ID
		}
		return id
	}
	return at(all.from), at(all.to - 1)
}

// PendingWithID returns the pending entries with an ID; see Stream.withID.
func (g *Group) PendingWithID(id ID) (found []Pending) {
	key := g.pendingKey(id)
	g.s.c.Search(key, key, func(e collection.Keyed) bool {
		if !e.Removed {
			found = append(found, pendingOf(e))
		}
		return true
	})
	return found
}

// NewPending returns a Pending without consumer and time for each entry with an ID.
func (g *Group) NewPending(id ID) (all []Pending) {
	for _, e := range g.s.withID(g.s.writers(), id) {
		all = append(all, Pending{ID: id, Count: 1, writer: e.writer, entry: e.dot})
	}
	return all
}

// Deliver makes an entry pending for a consumer.
func (g *Group) Deliver(e Entry, consumer []byte, now int64) {
	p := Pending{ID: e.ID, Consumer: consumer, Time: now, Count: 1, writer: e.writer, entry: e.dot}
	if earlier, found := g.s.c.Find(append(g.pendingKey(e.ID), e.writer[:]...)); found {
		p.since = pendingOf(earlier).since
	}
	g.PutPending(p)
}

// PutPending stores a pending entry.
func (g *Group) PutPending(p Pending) {
	key := append(g.pendingKey(p.ID), p.writer[:]...)
	value := vclock.AppendDot(appendNumbers(appendText(key[len(key):], p.Consumer), p.Time, p.Count), p.entry)
	if value = appendNumbers(value, int64(p.since)); p.Released {
		value = append(value, 1)
	}
	g.s.c.Write(key, value)
}

// Release takes a pending entry from its consumer. Formats that lack this state see an entry of Unassigned.
func (g *Group) Release(p Pending) {
	p.Consumer, p.Time, p.Released = []byte(Unassigned), 0, true
	g.PutPending(p)
}

// Fate says what has become of the entry of a Pending.
type Fate uint8

// The fates.
const (
	Present Fate = iota
	Removed
	Absent // this copy may not have got it yet
)

// Entry returns the entry of a Pending; see rule 7.
func (g *Group) Entry(p Pending) (Entry, Fate) {
	switch e, lives, removed := g.s.find(p.writer, p.ID); {
	case lives:
		return e, Present
	case removed, g.s.c.HasDropped(p.entry), g.s.c.IsComplete(p.entry):
		return Entry{ID: p.ID}, Removed
	}
	return Entry{ID: p.ID}, Absent
}

// Redeliver returns a consumer's pending entries after an ID, and counts the deliveries. An entry that was
// removed has no fields.
func (g *Group) Redeliver(consumer []byte, after ID, now int64, b Budget) (entries []Entry) {
	for p := range g.PendingWhileEditing(after, OwnedBy(consumer)) {
		if p.ID == after {
			continue
		}
		e, fate := g.Entry(p)
		if fate == Present {
			p.Time, p.Count = now, max(p.Count, p.Count+1)
			g.PutPending(p)
		}
		if fate != Absent {
			if entries = append(entries, e); !b.Spend(e) {
				break
			}
		}
	}
	return entries
}

// Drop removes a pending entry.
func (g *Group) Drop(p Pending) { g.s.c.Delete(p.key) }

// Ack removes the pending entries with some IDs, and returns how many of the IDs it has found.
func (g *Group) Ack(ids []ID) (found int) {
	draw := uint64(math.MaxUint64)
	for _, id := range ids {
		pending := g.PendingWithID(id)
		for _, p := range pending {
			g.Drop(p)
			draw = min(draw, xxhash.Sum64(p.key))
		}
		found += min(len(pending), 1)
	}
	g.s.forgetAcks(draw)
	return found
}

// forgetEvery is the usual number of acknowledgements between two calls of ForgetAcks.
const forgetEvery = 64

// forgetAcks replaces the tombstones of pending entries by a context if a random number is low. That walks all
// pending entries, so it happens less often the more there are.
func (s Stream) forgetAcks(draw uint64) {
	if draw > math.MaxUint64/forgetEvery || s.c.Situation().Sole {
		return
	}
	from := s.rankOfSection(vclock.StreamPending)
	n := s.rankOfSection(vclock.StreamPending+1) - from
	if draw > math.MaxUint64/uint64(max(n, 1)) {
		return
	}
	before := s.c.NewDot().Time
	for e := range s.c.Peek(from, n) {
		before = min(before, pendingOf(e).since)
	}
	s.c.ForgetAcks(before)
}
