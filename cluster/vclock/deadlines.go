package vclock

import "encoding/binary"

// MaxFieldDeadline is the latest deadline of a field in Unix milliseconds. It is that of Redis.
const MaxFieldDeadline = 1<<46 - 1

// Deadlines describes the living fields of a hash that have a deadline. Such a field lives, expired or not,
// until a write removes it. So replicas with equal elements agree, whatever their clocks say.
type Deadlines struct {
	Count       int
	First, Last int64 // Unix milliseconds; 0 if Count is
}

// Add counts a field with a deadline. It ignores 0.
func (d *Deadlines) Add(deadline int64) {
	if deadline != 0 {
		d.Join(Deadlines{1, deadline, deadline})
	}
}

// Join counts further fields.
func (d *Deadlines) Join(more Deadlines) {
	d.Count, d.First, d.Last = d.Count+more.Count, Earlier(d.First, more.First), max(d.Last, more.Last)
}

func (d *Deadlines) append(dst []byte) []byte {
	for _, v := range [...]int64{int64(d.Count), d.First, d.Last - d.First} {
		dst = binary.AppendUvarint(dst, uint64(v))
	}
	return dst
}

func (d *Deadlines) decode(f *fields) {
	d.Count, d.First = int(f.size()), f.size()
	if d.Last = d.First + f.size(); d.Count == 0 || d.First == 0 || d.Last < d.First {
		f.fail("deadlines of fields")
	}
}

// FieldDeadline returns the deadline of an encoded element: that of its values, or 0. Only the fields
// of a hash have one.
func FieldDeadline(object []byte) (deadline int64) {
	if len(object) < plainSize {
		return 0
	}
	if object[0]&formMask == formPlain {
		if object[0]&deadlineBit == 0 || len(object) < plainSize+8 {
			return 0
		}
		return int64(binary.BigEndian.Uint64(object[plainSize:]))
	}
	count, b, err := skipContext(object[1:], object[0] == formDotted)
	hasTimer, several := false, count > 1
	for ; count > 0 && err == nil; count-- {
		var s Sibling
		if b, err = s.decode(b); err == nil && s.Kind != Tombstone {
			deadline, hasTimer = s.Deadline, hasTimer || s.Timer != Dot{}
		}
	}
	if hasTimer && several {
		var o Object
		_ = o.Decode(object) // a malformed element counts as empty
		o.DropTombstones()
		_, deadline = o.Front()
	}
	return deadline
}

// Len returns the number of living elements of all types.
func (s *Summary) Len() (n int) {
	for _, count := range s.Counts {
		n += count
	}
	return n
}

// OwnDeadline returns the deadline that clients have given the key of a collection, or 0. now is the Unix millisecond
// of a command, or 0.
func (o *Object) OwnDeadline(now int64) int64 {
	if o.OutlivesAt(now) {
		return 0
	}
	return o.Expiry().At
}

// ElementsEnd returns the time after which no element shows, or 0. That is the key's own deadline, or the
// last one of its fields if all have one. The latter is never stored as the key's deadline, which would also
// end a field that another node has added meanwhile.
func (o *Object) ElementsEnd() int64 {
	end := o.OwnDeadline(0)
	if s := &o.Collection.Summary; s.Deadlines.Count > 0 && s.Deadlines.Count == s.Len() {
		return Earlier(end, s.Deadlines.Last)
	}
	return end
}

// PeekFieldDeadline returns the first deadline among the fields of an encoded object that shows a hash, or 0.
// It needs only the Head.
func PeekFieldDeadline(b []byte) int64 {
	if len(b) <= headStart || b[0]&^voidBit != formExtended || Type(b[headStart]) != TypeHash {
		return 0
	}
	f := fields{rest: b}
	f.front()
	f.take(8) // cleared
	f.take(f.uvarint() * dotSize)
	for range 4 { // expiry and replaced
		f.uvarint()
	}
	var c Collection
	c.decodeExtension(&f)
	return c.Summary.Deadlines.First
}
