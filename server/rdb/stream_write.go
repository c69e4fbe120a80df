package rdb

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"kvstore/cluster/types/stream"
)

// CountedStream is the encoding of Redis 7.0, which has the counters of a stream and of its groups.
const CountedStream = stream2

// countedVersion is the first version of Redis' format that has a CountedStream.
const countedVersion = 10

// StreamWriter writes a CountedStream from the items of stream.Stream.Items. It keeps one block of entries in memory,
// and all groups.
type StreamWriter struct {
	omitsCounters bool // it writes the type Stream
	first         stream.ID
	head          stream.Item
	perBlock      int
	block         []stream.Item
	groups        []writtenGroup
}

type writtenGroup struct {
	stream.Item
	consumers []stream.Item
	pending   []byte
	count     int               // of pending
	owned     map[string][]byte // the raw IDs of each consumer
}

func appendUnsigned(b []byte, n uint64) []byte {
	if n > math.MaxInt32 {
		return binary.BigEndian.AppendUint64(append(b, length64), n)
	}
	return AppendLength(b, int(n))
}

func appendID(b []byte, id stream.ID) []byte {
	return appendUnsigned(appendUnsigned(b, id.Ms), id.Seq)
}

func appendRawID(b []byte, id stream.ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id.Ms), id.Seq)
}

// Append takes the next item, and appends what is complete.
func (w *StreamWriter) Append(b []byte, it stream.Item) []byte {
	const blockEntries, blockBytes = 100, 8 << 10
	switch last := len(w.groups) - 1; it.Kind {
	case stream.HeadItem:
		w.head, w.perBlock = it, int(min(max(blockBytes*it.Len/max(it.Bytes, 1), 1), blockEntries))
		return AppendLength(b, (int(it.Len)+w.perBlock-1)/w.perBlock)
	case stream.EntryItem:
		if w.first == (stream.ID{}) {
			w.first = it.ID
		}
		if w.block = append(w.block, it); len(w.block) == w.perBlock {
			return w.appendBlock(b)
		}
	case stream.GroupItem:
		w.groups = append(w.groups, writtenGroup{Item: it, owned: map[string][]byte{}})
	case stream.ConsumerItem:
		w.groups[last].consumers = append(w.groups[last].consumers, it)
	case stream.PendingItem:
		g := &w.groups[last]
		g.pending = appendUnsigned(binary.LittleEndian.AppendUint64(appendRawID(g.pending, it.ID), uint64(it.Time)), uint64(it.Count))
		g.count, g.owned[string(it.Consumer)] = g.count+1, appendRawID(g.owned[string(it.Consumer)], it.ID)
	}
	return b
}

// End appends the rest of the value.
func (w *StreamWriter) End(b []byte) []byte {
	if len(w.block) > 0 {
		b = w.appendBlock(b)
	}
	if b = appendID(AppendLength(b, int(w.head.Len)), w.head.ID); !w.omitsCounters {
		b = appendUnsigned(appendID(appendID(b, w.first), w.head.Deleted), uint64(w.head.Count))
	}
	b = AppendLength(b, len(w.groups))
	for _, g := range w.groups {
		if b = appendID(AppendString(b, g.Group), g.ID); !w.omitsCounters {
			b = appendUnsigned(b, uint64(g.Count))
		}
		b = append(AppendLength(b, g.count), g.pending...)
		isUnassigned := func(c stream.Item) bool { return string(c.Consumer) == stream.Unassigned }
		if g.owned[stream.Unassigned] != nil && !slices.ContainsFunc(g.consumers, isUnassigned) { // it has released entries
			g.consumers = append(g.consumers, stream.Item{Consumer: []byte(stream.Unassigned)})
		}
		b = AppendLength(b, len(g.consumers))
		for _, c := range g.consumers {
			ids := g.owned[string(c.Consumer)]
			b = binary.LittleEndian.AppendUint64(AppendString(b, c.Consumer), uint64(c.Time))
			b = append(AppendLength(b, len(ids)/idSize), ids...)
		}
	}
	return b
}

// ForRedis6 returns a payload that Redis 6 can restore in the place of a CountedStream. It lacks the counters. Other
// payloads stay as they are.
func ForRedis6(payload []byte) []byte {
	if len(payload) <= trailerSize || Type(payload[0]) != CountedStream {
		return payload
	}
	var items []stream.Item
	head := stream.Item{}
	_, err := Decode(payload, math.MaxInt, func(e Element) {
		if it, _ := stream.DecodeItem(e.Text, e.Value); it.Kind == stream.HeadItem { // Decode has checked it
			head = it
		} else {
			items = append(items, it)
		}
	})
	if err != nil {
		return payload // the server refuses it
	}
	head.Bytes = int64(len(payload))
	w := StreamWriter{omitsCounters: true}
	b := w.Append([]byte{byte(Stream)}, head)
	for _, it := range items {
		b = w.Append(b, it)
	}
	return Seal(w.End(b))
}

func (w *StreamWriter) appendBlock(b []byte) []byte {
	base, first := w.block[0].ID, slices.Collect(w.block[0].Fields.All())
	p := listpack{bytes: make([]byte, 6, 4096)}
	p.numbers(int64(len(w.block)), 0, int64(len(first)/2))
	for i := 0; i < len(first); i += 2 {
		p.text(first[i])
	}
	p.numbers(0)
	for _, e := range w.block {
		words, before := slices.Collect(e.Fields.All()), p.count
		same := len(words) == len(first)
		for i := 0; same && i < len(words); i += 2 {
			same = bytes.Equal(words[i], first[i])
		}
		if ms, seq := int64(e.ID.Ms-base.Ms), int64(e.ID.Seq-base.Seq); same {
			p.numbers(sameNames, ms, seq)
		} else {
			p.numbers(0, ms, seq, int64(len(words)/2))
		}
		for i, word := range words {
			if !same || i%2 == 1 {
				p.text(word)
			}
		}
		p.numbers(int64(p.count - before))
	}
	w.block = w.block[:0]
	return AppendString(AppendString(b, appendRawID(nil, base)), p.end())
}

// listpack builds a listpack; see reader.entry. Its bytes begin with room for the header.
type listpack struct {
	bytes []byte
	count int
}

func (p *listpack) numbers(all ...int64) {
	for _, n := range all {
		start := len(p.bytes)
		switch {
		case n >= 0 && n < 0x80:
			p.bytes = append(p.bytes, byte(n))
		case n == int64(int16(n)):
			p.bytes = binary.LittleEndian.AppendUint16(append(p.bytes, 0xf1), uint16(n))
		default:
			p.bytes = binary.LittleEndian.AppendUint64(append(p.bytes, 0xf4), uint64(n))
		}
		p.endEntry(start)
	}
}

func (p *listpack) text(text []byte) {
	start := len(p.bytes)
	switch n := len(text); {
	case n < 1<<6:
		p.bytes = append(p.bytes, 0x80|byte(n))
	case n < 1<<12:
		p.bytes = append(p.bytes, 0xe0|byte(n>>8), byte(n))
	default:
		p.bytes = binary.LittleEndian.AppendUint32(append(p.bytes, 0xf0), uint32(n))
	}
	p.bytes = append(p.bytes, text...)
	p.endEntry(start)
}

// endEntry appends the size of the entry that begins at start. Where the versions of Redis differ, it has
// the newer form; see reader.backLength.
func (p *listpack) endEntry(start int) {
	size := uint(len(p.bytes) - start)
	groups := (bits.Len(size) + 6) / 7
	p.bytes = append(p.bytes, byte(size>>(7*(groups-1))))
	for i := groups - 2; i >= 0; i-- {
		p.bytes = append(p.bytes, byte(size>>(7*i))|0x80)
	}
	p.count++
}

func (p *listpack) end() []byte {
	b := append(p.bytes, 0xff)
	binary.LittleEndian.PutUint32(b, uint32(len(b)))
	binary.LittleEndian.PutUint16(b[4:], uint16(min(p.count, uncounted)))
	return b
}
