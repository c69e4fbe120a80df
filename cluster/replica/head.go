package replica

import (
	"encoding/binary"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// Head describes a stored record without its value. Tables keep heads apart from values, so work on many
// keys reads only a small part of the data.
type Head struct {
	Key      Key        // valid during the call
	Newest   vclock.Dot // changes with each write
	Deadline int64      // Unix milliseconds, 0 for none
	FieldEnd int64      // the first deadline of a field, 0 for none
	Bytes    int64      // its part of Replica.Bytes
	Sum      uint64
	Oldest   hlc.Timestamp // a flush before this time leaves the record as it is
	Removed  uint32        // see vclock.PeekRemoved
	Type     vclock.Type   // unless it is Deleted

	Deleted    bool
	Strict     bool // and not incidentally
	Collection bool // it has or had elements
	Short      bool // a tombstone would take about as much space
	Unreadable bool // only Key, Bytes and Sum are known
	Doubtful   bool // see vclock.Object.MayShowNothing

	outline []byte // as it is stored; valid during the call
}

// Tags select the records of a scan of heads. 0 selects all.
type Tags uint32

// The bits below these tags are those of the databases.
const (
	tagDeadline Tags = 1 << (24 + iota)
	tagRemoval       // a tombstone, of the key or of an element
)

// TagOf returns the tag of a database. Several databases share one.
func TagOf(db uint8) Tags { return 1 << (db % 24) }

// peek sets the fields that counts need. It reads only a few bytes of a record.
func (h *Head) peek(stored, record []byte) {
	dot, kind, deadline, err := vclock.PeekNewest(record)
	*h = Head{Bytes: sizeOfRecord(stored, record), Unreadable: err != nil}
	if err != nil {
		return
	}
	h.Newest, h.Deadline, h.Deleted, h.Short = dot, deadline, kind == vclock.Tombstone, len(record) < worthDropping
	if h.Collection = vclock.HasCollection(record); h.Collection {
		h.Removed, h.FieldEnd = vclock.PeekRemoved(record), vclock.PeekFieldDeadline(record)
	}
}

// expiry returns the end of the key.
func (h *Head) expiry() expiry {
	if h.Deleted || h.Unreadable {
		return notKey
	}
	return expiryOf(vclock.String, h.Deadline)
}

// Describer implements storage.Heads. Pages and system records have an empty head. That of an object is
//
//	flags 1 | type 1 | dot 16 | sum 8 | uvarints: bytes, deadline, time of the dot - oldest, removed, field end | outline
//
// The flags are, from the lowest bit on: deleted, strict, collection, short, unreadable, and from release 0.5.0 on
// doubtful. From release 0.4.0 on, a long string has its vclock.BareOutline, or the byte 0 if the dot and the deadline
// say all of it. Earlier releases ignore both.
type Describer struct{}

const headFixed = 26

func (h *Head) flags() [6]*bool {
	return [...]*bool{&h.Deleted, &h.Strict, &h.Collection, &h.Short, &h.Unreadable, &h.Doubtful}
}

func (h *Head) flagByte() (flags byte) {
	for i, set := range h.flags() {
		if *set {
			flags |= 1 << i
		}
	}
	return flags
}

func (h *Head) setFlags(flags byte) {
	for i, set := range h.flags() {
		*set = flags>>i&1 != 0
	}
}

// Tags implements storage.Heads.
func (Describer) Tags(stored, record []byte) uint32 {
	db, ok := key.Database(stored)
	if !ok {
		return 0
	}
	var h Head
	h.peek(stored, record)
	tags := TagOf(db)
	if h.Deadline != 0 || h.FieldEnd != 0 {
		tags |= tagDeadline
	}
	if h.Deleted || h.Removed != 0 {
		tags |= tagRemoval
	}
	return uint32(tags)
}

// AppendHead implements storage.Heads.
func (Describer) AppendHead(dst, stored, record []byte) []byte {
	if _, ok := key.Database(stored); !ok {
		return dst
	}
	var h Head
	dst = h.describe(dst, stored, record)
	outline := vclock.BareOutline(record)
	if vclock.IsPlainOutline(outline) {
		return append(dst, plainOutline)
	}
	return append(dst, outline...)
}

// plainOutline is no first byte of an object.
const plainOutline = 0

// describe sets the head of a record, and appends it without the outline.
func (h *Head) describe(dst, stored, record []byte) []byte {
	if h.peek(stored, record); !h.Unreadable {
		h.Type, h.Strict, h.Oldest = vclock.PeekType(record), vclock.IsStrictOnPurpose(record), vclock.PeekOldest(record)
		h.Doubtful = vclock.PeekMayShowNothing(record)
	}
	dst = binary.BigEndian.AppendUint64(vclock.AppendDot(append(dst, h.flagByte(), byte(h.Type)), h.Newest), Sum(stored, record))
	for _, n := range [...]uint64{uint64(h.Bytes), uint64(h.Deadline), uint64(h.Newest.Time - h.Oldest), uint64(h.Removed), uint64(h.FieldEnd)} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// decode reverses AppendHead. It returns false for a record that is no object.
func (h *Head) decode(stored, b []byte) bool {
	k, err := KeyOf(stored)
	if err != nil || len(b) < headFixed {
		return false
	}
	var n [5]uint64
	rest := b[headFixed:]
	for i := range n {
		v, size := binary.Uvarint(rest)
		n[i], rest = v, rest[max(size, 0):]
	}
	*h = Head{Key: k, Type: vclock.Type(b[1]), Newest: vclock.DecodeDot(b[2:]), Sum: binary.BigEndian.Uint64(b[18:])}
	h.Bytes, h.Deadline, h.Oldest, h.Removed = int64(n[0]), int64(n[1]), h.Newest.Time-hlc.Timestamp(n[2]), uint32(n[3])
	h.FieldEnd, h.outline = int64(n[4]), rest
	h.setFlags(b[0])
	return true
}

// HeadScan is a scan of the heads from Lower up to, but not including, Upper.
type HeadScan struct {
	Lower, Upper []byte
	// Tags lets the scan leave out records with none of them. It may then show the record that such a one has
	// replaced. That cannot happen with the tags of databases.
	Tags Tags
	// Passes, unless nil, may be asked whether the scan leaves out an engine key. That spares the work for its head.
	Passes func(stored []byte) bool
	// Left makes the scan go on where records are lost.
	Left bool
	// Opened, unless nil, is called once, when later writes do not change the result any more.
	Opened func()
	// Read is about the number of bytes that the scan has read from tables so far.
	Read int
}

// HeadStore is a Store that keeps the heads of Describer. For other stores they are computed.
type HeadStore interface {
	ScanEncodedHeads(q *HeadScan, fn func(key, head []byte) bool) error
}

// Heads calls fn with the engine keys and heads of objects, in order, until fn returns false.
func (r *Replica) Heads(q *HeadScan, fn func(stored []byte, h *Head) bool) error {
	each := decodingHeads(fn)
	if s, ok := r.store.(HeadStore); ok {
		return s.ScanEncodedHeads(q, each)
	}
	if q.Opened != nil {
		q.Opened()
	}
	var head []byte
	return r.store.Scan(q.Lower, q.Upper, func(stored, record []byte) bool {
		head, q.Read = Describer{}.AppendHead(head[:0], stored, record), q.Read+len(stored)+len(record)
		return each(stored, head)
	})
}

func decodingHeads(fn func(stored []byte, h *Head) bool) func(stored, head []byte) bool {
	var h Head
	return func(stored, head []byte) bool { return !h.decode(stored, head) || fn(stored, &h) }
}

// scanOf returns a scan of a slot.
func scanOf(slot ring.Slot, tags Tags) *HeadScan {
	return &HeadScan{Lower: key.AppendToken(nil, uint64(slot)<<slotShift), Upper: key.AppendToken(nil, (uint64(slot)+1)<<slotShift), Tags: tags}
}
