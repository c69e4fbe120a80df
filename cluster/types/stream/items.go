package stream

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"math"

	"kvstore/cluster/internal/codec"
)

// Kind is the kind of an Item. The numbers travel between nodes, and to the tools that move streams.
type Kind uint8

// The kinds, and the fields of Item that each has.
const (
	HeadItem     Kind = iota + 1 // ID: the last one; Deleted; Count: entries added; Len; Bytes
	EntryItem                    // ID; Fields
	GroupItem                    // Group; ID: the last delivered one; Count: entries read
	ConsumerItem                 // Group; Consumer; Time: when it was seen; Active
	PendingItem                  // Group; ID; Consumer; Time and Count of deliveries; Active: ReleasedItem or 0
)

// Item is a piece of a stream in the shape of Redis. Loading it makes one element.
type Item struct {
	Kind                Kind
	ID, Deleted         ID
	Group, Consumer     []byte
	Fields              Fields
	Count, Time, Active int64
	Len, Bytes          int64 // of the entries; Bytes is an estimate
}

// Unassigned is the consumer that a copy gives the entries which are due to a group, but to none of its
// consumers.
const Unassigned = "unassigned"

// ReleasedItem is the field Active of a pending item that is Pending.Released.
const ReleasedItem = 1

// Encode returns what identifies the item, and the rest of it.
func (it Item) Encode() (name, value []byte) {
	if name = appendID([]byte{byte(it.Kind)}, it.ID); it.Kind == EntryItem {
		return name, it.Fields
	}
	value = appendNumbers(appendID(nil, it.Deleted), it.Count, it.Time, it.Active, it.Len, it.Bytes)
	return appendText(appendText(name, it.Group), it.Consumer), value
}

// DecodeItem is the reverse of Encode. The fields of name are set even if it returns false.
func DecodeItem(name, value []byte) (it Item, ok bool) {
	n, r := reader{codec.NewReader(name)}, reader{codec.NewReader(value)}
	if it.Kind, it.ID = Kind(n.Uint(1)), n.id(); it.Kind == EntryItem {
		it.Fields = value
		return it, !n.Failed() && len(n.Rest()) == 0 && it.Fields.isValid()
	}
	it.Group, it.Consumer = n.Bytes(), n.Bytes()
	it.Deleted, it.Count, it.Time, it.Active, it.Len, it.Bytes = r.id(), r.number(), r.number(), r.number(), r.number(), r.number()
	isWhole := !n.Failed() && !r.Failed() && len(n.Rest())+len(r.Rest()) == 0
	return it, isWhole && it.Kind >= HeadItem && it.Kind <= PendingItem && (it.Count >= 0 || it.Kind == GroupItem && it.Count == Unknown)
}

// TextEqualIDs begins the error of CheckIDs.
const TextEqualIDs = "the stream cannot be copied, because two of its entries have the ID "

// CheckIDs returns an error if two entries have the same ID, which Items cannot express.
func (s Stream) CheckIDs() error {
	if len(s.writers()) < 2 {
		return nil
	}
	var last ID
	for e := range s.Range(ID{}, MaxID(), math.MaxInt, false).All() {
		if e.ID == last {
			return fmt.Errorf("%s%v; XDEL removes both", TextEqualIDs, last)
		}
		last = e.ID
	}
	return nil
}

// Items yields the items that follow the given one, or all after the zero Item: the head, the entries, and each
// group with its consumers and pending entries. Late entries that a group has yet to get become pending.
func (s Stream) Items(after Item) iter.Seq[Item] {
	return func(yield func(Item) bool) {
		if after.Kind < HeadItem {
			in := s.Info()
			if !yield(Item{Kind: HeadItem, ID: in.Last, Deleted: in.Deleted, Count: in.Added, Len: int64(in.Len), Bytes: int64(s.c.Bytes())}) {
				return
			}
		}
		first, some := ID{}, after.Kind < EntryItem
		if after.Kind == EntryItem {
			first, some = after.ID.Next()
		}
		if some {
			for e := range s.Range(first, MaxID(), math.MaxInt, false).All() {
				if !yield(Item{Kind: EntryItem, ID: e.ID, Fields: e.Fields}) {
					return
				}
			}
		}
		for _, g := range s.Groups() {
			from := Item{}
			if order := bytes.Compare(g.Name, after.Group); after.Kind >= GroupItem && order < 0 {
				continue
			} else if order == 0 {
				from = after
			}
			if !g.yieldItems(from, yield) {
				return
			}
		}
	}
}

// CountItems returns the number of all items.
func (s Stream) CountItems() int {
	n := 1 + s.Len()
	for range s.Items(Item{Kind: EntryItem, ID: MaxID()}) {
		n++
	}
	return n
}

// yieldItems is Items for one group. It returns false if yield has.
func (g *Group) yieldItems(after Item, yield func(Item) bool) bool {
	if after.Kind < GroupItem && !yield(Item{Kind: GroupItem, Group: g.Name, ID: g.Delivered, Count: g.Read}) {
		return false
	}
	var late []ID
	for e := range g.s.cursor(g.unread(g.s.writers(), g.Delivered), math.MaxInt, false).All() {
		late = append(late, e.ID)
	}
	if after.Kind < PendingItem {
		consumers := g.Consumers()
		if len(late) > 0 {
			consumers = withConsumer(consumers, []byte(Unassigned), 0, len(late))
		}
		for _, c := range consumers {
			isNew := after.Kind < ConsumerItem || bytes.Compare(c.Name, after.Consumer) > 0
			if isNew && !yield(Item{Kind: ConsumerItem, Group: g.Name, Consumer: c.Name, Time: c.Seen, Active: c.Active}) {
				return false
			}
		}
		after.ID = ID{}
	}
	emit := func(p Pending) bool { // once for each ID
		isNew := after.ID.Less(p.ID)
		after.ID = later(after.ID, p.ID)
		it := Item{Kind: PendingItem, Group: g.Name, ID: p.ID, Consumer: p.Consumer, Time: p.Time, Count: p.Count}
		if p.Released {
			it.Active = ReleasedItem
		}
		return !isNew || yield(it)
	}
	emitLate := func(upTo ID) (wanted bool) {
		for wanted = true; wanted && len(late) > 0 && !upTo.Less(late[0]); late = late[1:] {
			wanted = emit(Pending{ID: late[0], Consumer: []byte(Unassigned)})
		}
		return wanted
	}
	for p := range g.Pending(after.ID) {
		if before, _ := p.ID.Previous(); !emitLate(before) || !emit(p) {
			return false
		}
	}
	return emitLate(MaxID())
}

// ErrItems refuses items that no stream has.
var ErrItems = errors.New("the items of a stream are malformed, or the IDs of its entries do not rise")

// Load adds encoded items to the stream. It reads them twice, and changes nothing if it returns an error.
func (s Stream) Load(items iter.Seq2[[]byte, []byte]) error {
	var highest ID
	for e := range s.Range(ID{}, MaxID(), 1, true).All() {
		highest = e.ID
	}
	last := highest
	for name, value := range items {
		it, ok := DecodeItem(name, value)
		if !ok || it.Kind == EntryItem && !last.Less(it.ID) {
			return ErrItems
		} else if it.Kind == EntryItem {
			last = it.ID
		}
	}
	var head *Item
	var writers []writer // nil after an entry was added
	own := s.ownTip(s.appendTips(nil))
	prev := ID{}
	for _, w := range s.writers() {
		if w.name == own.writer {
			prev = s.entryAt(w.to - 1).ID
		}
	}
	for name, value := range items {
		it, _ := DecodeItem(name, value)
		if it.Kind == EntryItem {
			s.c.BeginBulk()
		} else {
			s.c.EndBulk()
		}
		switch g := (&Group{s: s, Name: it.Group}); it.Kind {
		case HeadItem:
			head = new(it)
		case EntryItem:
			s.writeEntry(own.writer, it.ID, prev, it.Fields)
			prev, writers = it.ID, nil
		case GroupItem:
			g.MoveTo(it.ID, it.Count)
		case ConsumerItem:
			g.PutConsumer(Consumer{Name: it.Consumer, Seen: it.Time, Active: it.Active})
		case PendingItem:
			if writers == nil {
				writers = s.writers()
			}
			g.loadPending(it, s.withID(writers, it.ID))
		}
	}
	s.c.EndBulk()
	own.Last = later(own.Last, last)
	if s.writeTip(own); head != nil {
		s.SetTip(Tip{later(head.ID, s.Tip().Last), head.Deleted, head.Count})
	}
	return nil
}

// loadPending stores a pending item. entries are those with its ID.
func (g *Group) loadPending(it Item, entries []Entry) {
	var p Pending
	if earlier := g.PendingWithID(it.ID); len(earlier) > 0 {
		p = earlier[0]
	} else if len(entries) > 0 {
		p.writer, p.entry = entries[0].writer, entries[0].dot
	}
	p.ID, p.Consumer, p.Time, p.Count, p.Released = it.ID, it.Consumer, it.Time, it.Count, it.Active == ReleasedItem
	g.PutPending(p)
}
