package stream

import (
	"encoding/binary"
	"slices"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
)

// Stream is a stream in a working copy, for the time of one command.
type Stream struct {
	c *collection.Copy
}

// Open returns the stream in a working copy that has selected the type.
func Open(c *collection.Copy) Stream { return Stream{c} }

// groupRoom is the size of the value of most groups.
const groupRoom = 96

func (s Stream) rankOfSection(which byte) int {
	return s.c.RankOfKey([]byte{byte(vclock.TypeStream), which})
}

// Len returns the number of entries.
func (s Stream) Len() int { return s.c.Len() - s.rankOfSection(vclock.StreamEntries) }

// Tip is what a stream knows about entries that it may not have any more.
type Tip struct {
	Last    ID    // the highest ID so far
	Deleted ID    // the highest ID that XDEL has removed
	Added   int64 // the number of entries so far
}

func (t *Tip) join(other Tip) {
	t.Last, t.Deleted, t.Added = later(t.Last, other.Last), later(t.Deleted, other.Deleted), max(t.Added+other.Added, t.Added)
}

// tip is the Tip of one writer. Only the writer's incarnation gives it values.
type tip struct {
	Tip
	writer writerName
	dot    vclock.Dot
}

func tipOf(e collection.Keyed) tip {
	key, r := afterSection(e.Key), reader{codec.NewReader(e.Value)}
	return tip{Tip{r.id(), r.id(), r.number()}, key.writer(), e.Dot}
}

func (s Stream) appendTips(tips []tip) []tip {
	for e := range s.c.Peek(0, s.c.Len()) {
		if !vclock.InSection(e.Key, vclock.StreamTips) {
			break
		}
		tips = append(tips, tipOf(e))
	}
	return tips
}

func tipKey(dst []byte, writer writerName) []byte {
	return append(section(dst, vclock.StreamTips), writer[:]...)
}

func (s Stream) writeTip(t tip) {
	b := tipKey(s.c.Scratch(), t.writer)
	s.c.Write(b, appendNumbers(appendID(appendID(b[len(b):], t.Last), t.Deleted), t.Added))
}

// fewTips is the number of tips above which old ones are merged.
const fewTips = 8

// joinTips returns the Tip of the whole stream.
func (s Stream) joinTips(tips []tip) (all Tip) {
	for _, t := range tips {
		all.join(t.Tip)
	}
	for e := range s.c.Peek(max(s.c.Len()-1, 0), 1) { // a repair may bring an entry without its tip
		if vclock.InSection(e.Key, vclock.StreamEntries) {
			all.Last = later(all.Last, entryOf(e, 0).ID)
		}
	}
	return all
}

// Tip returns the tips of all writers as one.
func (s Stream) Tip() Tip { return s.joinTips(s.appendTips(make([]tip, 0, fewTips))) }

// ownTip returns the tip of this incarnation, which the caller must write. It takes over the tips of
// incarnations that have long been silent, so that tips do not pile up.
func (s Stream) ownTip(tips []tip) (own tip) {
	self := s.c.Situation().Self
	if i := slices.IndexFunc(tips, func(t tip) bool { return t.dot.Node == self }); i >= 0 {
		own = tips[i]
	} else {
		own.writer = nameOf(s.c.NewDot())
	}
	for _, t := range tips {
		if len(tips) > fewTips && t.writer != own.writer && s.c.IsComplete(t.dot) {
			own.join(t.Tip)
			s.c.Delete(tipKey(nil, t.writer))
		}
	}
	return own
}

// Create makes an empty stream of a key that does not exist.
func (s Stream) Create() { s.writeTip(s.ownTip(nil)) }

// NextID returns the ID that * stands for at a Unix time in milliseconds. last is not MaxID.
func (s Stream) NextID(last ID, now int64) ID {
	switch situation := s.c.Situation(); {
	case situation.Sole && uint64(now) <= last.Ms:
		next, _ := last.Next()
		return next
	case situation.Sole, situation.First:
		return nextInLane(last, uint64(now), 0)
	default:
		return nextInLane(last, uint64(now), 1+uint64(situation.Self)%(lanes-1))
	}
}

// Add adds an entry with the ID that choose returns for the last one. It must be higher. If choose returns
// false, nothing is added.
func (s Stream) Add(fields Fields, choose func(last ID) (ID, bool)) (id ID, added bool) {
	tips := s.appendTips(make([]tip, 0, fewTips))
	if id, added = choose(s.joinTips(tips).Last); added {
		own := s.ownTip(tips)
		if s.isInterrupted(own, tips) {
			s.c.Delete(tipKey(nil, own.writer))
			own.writer = nameOf(s.c.NewDot())
		}
		s.writeEntry(own.writer, id, own.Last, fields)
		own.join(Tip{Last: id, Added: 1})
		s.writeTip(own)
	}
	return id, added
}

func (s Stream) writeEntry(writer writerName, id, prev ID, fields Fields) {
	key := entryKey(s.c.Scratch(), writer, id)
	s.c.Write(binary.AppendUvarint(binary.AppendUvarint(key, id.Ms-prev.Ms), prev.Seq), fields)
}

// SetTip replaces all tips by one. Its ID must not be below that of an entry.
func (s Stream) SetTip(to Tip) {
	tips := s.appendTips(nil)
	own := s.ownTip(tips)
	if to.Last.Less(s.joinTips(tips).Last) { // spans and tombstones of the present writers may have the next IDs
		own.writer = nameOf(s.c.NewDot())
		for _, g := range s.Groups() {
			if to.Last.Less(g.Delivered) {
				g.MoveTo(g.Delivered, g.Read)
			}
		}
	}
	own.Tip = to
	s.writeTip(own)
	for _, t := range tips {
		if t.writer != own.writer {
			s.c.Delete(tipKey(nil, t.writer))
		}
	}
}

// Info describes a stream.
type Info struct {
	Tip
	Len   int
	First ID // of the first entry; zero if there is none
}

// Info returns the description of the stream.
func (s Stream) Info() Info { return s.info(s.writers()) }

func (s Stream) info(writers []writer) Info {
	in := Info{Tip: s.Tip()}
	for i, w := range writers {
		if in.Len += w.to - w.from; i == 0 || w.first.Less(in.First) {
			in.First = w.first
		}
	}
	in.Added = max(in.Added, int64(in.Len))
	return in
}

// Unknown is the number of entries that a group has read, if deletions hide it.
const Unknown = -1

// AddedUpTo returns the number of entries that were ever added up to an ID, or Unknown.
func (in Info) AddedUpTo(id ID) int64 {
	whole := in.Deleted == ID{} || in.Deleted.Less(in.First)
	switch {
	case in.Added == 0, id == in.Last, in.Len == 0 && id.Less(in.Last):
		return in.Added
	case in.Last.Less(id) || !whole || in.First.Less(id):
		return Unknown
	case id == in.First:
		return in.Added - int64(in.Len) + 1
	}
	return in.Added - int64(in.Len)
}
