package rdb

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strconv"

	"kvstore/cluster/types/stream"
)

// A stream has this form. Lists and numbers are lengths, and a raw ID has 16 bytes.
//
//	stream    list of blocks | length | last ID | [first ID | deleted ID | entries added] | list of groups
//	block     raw ID, from which those of its entries differ | listpack
//	listpack  living entries | deleted entries | number of names | names | 0 | entries
//	entry     flags | difference of the ID | [number of names] | [name] value ... | its own number of items
//	group     name | last ID | [entries read] | list of pending entries | list of consumers
//	pending   raw ID | time 8 | count
//	consumer  name | seen 8 | [active 8] | list of raw IDs
//
// An entry with the flag sameNames has the names of its block. The other optional fields came with later types.
const (
	deletedEntry = 1
	sameNames    = 2
	idSize       = 16
)

func (r *reader) id() stream.ID { return stream.ID{Ms: r.length(), Seq: r.length()} }

func (r *reader) rawID() (id stream.ID) {
	if b := r.take(idSize); b != nil {
		id = stream.ID{Ms: binary.BigEndian.Uint64(b), Seq: binary.BigEndian.Uint64(b[8:])}
	}
	return id
}

// number reads an entry of a listpack that is an integer.
func (r *reader) number() int64 {
	n, err := strconv.ParseInt(string(r.entry()), 10, 64)
	r.require(err == nil)
	return n
}

func (d *decoder) emitItem(it stream.Item) {
	name, value := it.Encode()
	if _, ok := stream.DecodeItem(name, value); d.require(ok) {
		d.emit(Stream, Element{Text: name, Value: value})
	}
}

// stream emits the entries, the head, and then the items of each group.
func (d *decoder) stream(encoding Type) {
	var in stream.Info
	var last Element // is held back, because only the end of the stream shows a loss
	emit := d.fn
	d.fn = func(e Element) {
		if last.Text != nil {
			emit(last)
		}
		last = e
	}
	defer func() { d.fn = emit }()
	for range d.count {
		base := reader{rest: d.text()}
		if block, ok := d.compact(); ok && d.require(len(base.rest) == idSize) {
			d.block(base.rawID(), &block, &in)
		}
	}
	highest, length := in.Last, d.length()
	in.Last, in.Added = d.id(), int64(in.Len)
	if encoding >= stream2 {
		d.id()
		in.Deleted, in.Added = d.id(), int64(d.length())
	}
	d.require(d.sizeOnly || length == uint64(in.Len) && !in.Last.Less(highest))
	d.emitItem(stream.Item{Kind: stream.HeadItem, ID: in.Last, Deleted: in.Deleted, Count: in.Added, Len: int64(in.Len)})
	for range d.count {
		d.group(encoding, in)
	}
	if encoding >= stream4 && d.skipProducers() {
		last.Loss = ErrProducers
	}
	d.fn(Element{})
}

// block reads the listpack of a block. It counts the entries in seen, whose Last is the last one so far.
func (d *decoder) block(base stream.ID, in *reader, seen *stream.Info) {
	size := uint64(len(in.rest))
	in.require(in.unsigned(4) == size)
	in.take(2)
	living, deleted := in.number(), in.number()
	var names, words [][]byte
	for n := in.number(); n > 0 && in.err == nil; n-- {
		names = append(names, in.entry())
	}
	for in.require(in.number() == 0); len(in.rest) > 1 && d.err == nil; {
		flags, id := in.number(), stream.ID{Ms: base.Ms + uint64(in.number()), Seq: base.Seq + uint64(in.number())}
		if words = words[:0]; flags&sameNames != 0 {
			for _, name := range names {
				words = append(words, name, in.entry())
				d.expand(len(name))
			}
		} else {
			for n := in.number(); n > 0 && in.err == nil; n-- {
				words = append(words, in.entry(), in.entry())
			}
		}
		if in.number(); flags&deletedEntry != 0 {
			deleted--
		} else if d.require(in.err == nil && seen.Last.Less(id)) {
			if seen.Len++; seen.Len == 1 {
				seen.First = id
			}
			seen.Last, living = id, living-1
			d.emitItem(stream.Item{Kind: stream.EntryItem, ID: id, Fields: stream.AppendFields(nil, words)})
		}
	}
	d.require(string(in.rest) == "\xff" && living == 0 && deleted == 0)
}

// expand counts the bytes of a name that an entry repeats against the limit of a payload.
func (d *decoder) expand(size int) {
	if d.file != nil {
		return
	}
	if d.limit -= size; d.limit < 0 {
		d.fail(ErrTooLarge)
	}
}

func (d *decoder) group(encoding Type, in stream.Info) {
	g := stream.Item{Kind: stream.GroupItem, Group: d.text(), ID: d.id()}
	if g.Count = in.AddedUpTo(g.ID); encoding >= stream2 {
		g.Count = max(int64(d.length()), stream.Unknown)
	}
	d.emitItem(g)
	var pending []stream.Item
	for range d.count {
		p := stream.Item{Kind: stream.PendingItem, Group: g.Group, ID: d.rawID(), Time: int64(d.unsigned(8))}
		p.Count = int64(min(d.length(), math.MaxInt64))
		d.require(len(pending) == 0 || pending[len(pending)-1].ID.Less(p.ID))
		pending = append(pending, p)
	}
	owned := 0
	own := func(consumer []byte, mark int64) {
		for range d.count {
			i, found := slices.BinarySearchFunc(pending, d.rawID(), func(p stream.Item, id stream.ID) int { return p.ID.Compare(id) })
			if d.require(found && pending[i].Consumer == nil) {
				pending[i].Consumer, pending[i].Active, owned = consumer, mark, owned+1
			}
		}
	}
	for range d.count {
		c := stream.Item{Kind: stream.ConsumerItem, Group: g.Group, Consumer: append([]byte{}, d.text()...), Time: int64(d.unsigned(8))}
		if c.Active = c.Time; encoding >= stream3 {
			c.Active = int64(d.unsigned(8))
		}
		d.emitItem(c)
		own(c.Consumer, 0)
	}
	if encoding >= stream5 { // entries that XNACK has released
		own([]byte(stream.Unassigned), stream.ReleasedItem)
	}
	d.require(owned == len(pending))
	for _, p := range pending {
		d.emitItem(p)
	}
}

// ErrProducers is the Loss of a stream that remembers entries of idempotent producers.
var ErrProducers = errors.New("streams whose IDs of idempotent producers are dropped")

// skipProducers reads what Redis 8 keeps for idempotent producers: limits, IDs and statistics. It reports whether
// there are IDs.
func (d *decoder) skipProducers() (found bool) {
	d.skipLengths(2)
	for range d.count {
		d.text()
		for range d.count {
			d.text()
			d.skipLengths(2)
			found = true
		}
	}
	d.skipLengths(2)
	return found
}
