package wire

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"kvstore/cluster/ring"
)

// maxMicroseconds is the longest timeout that a time.Duration holds.
const maxMicroseconds = math.MaxInt64 / int64(time.Microsecond)

// Decode reads one message from the front of b and returns its size. The slices of m alias b. After
// an error, which wraps ErrMalformed, the contents of m are undefined.
func (m *Message) Decode(b []byte) (n int, err error) {
	m.Reset()
	d := decoder{b: b}
	m.Kind = Kind(d.byte() & kindMask)
	f := layout(m.Kind)
	if f == 0 {
		return 0, fmt.Errorf("%w: kind %d", ErrMalformed, m.Kind)
	}
	m.Flags = Flags(d.byte())
	m.ID = d.uvarint()
	m.Now = int64(d.word())
	if f&fMethod != 0 {
		m.Method = d.byte()
	}
	if f&fStatus != 0 {
		m.Status = Status(d.byte())
	}
	m.Epoch = ring.Epoch(d.uvarint())
	if f&fTimeout != 0 {
		m.Timeout = d.duration()
	}
	if f&fKey != 0 {
		m.Token = ring.Token(d.word())
		m.DB = d.byte()
		m.Key = d.bytes()
	}
	if f&fDigest != 0 {
		m.Digest = d.word()
	}
	if f&fLevels != 0 {
		m.R, m.W = d.level(), d.level()
		m.Mode, m.Proto = d.byte(), d.byte()
	}
	if f&fObject != 0 {
		m.Object = d.bytes()
	}
	if f&fOrigin != 0 {
		m.Origin = d.uvarint()
	}
	if f&fCommand != 0 {
		m.Op = d.bytes()
		m.Args = d.args(m.Args)
	}
	if f&fBody != 0 || m.hasReport() {
		m.Body = d.bytes()
	}
	if m.Kind.Replicates() && m.Flags&(Fallback|Relay) != 0 {
		m.Target = ring.NodeID(d.word())
		if m.Flags&Relay != 0 {
			m.Relay = d.bytes()
		}
	}
	if m.isTimed() {
		m.Sent = d.duration()
	}
	if m.mayFollow() {
		m.Follows = d.uvarint()
	}
	if b[0]&withLineage != 0 {
		m.Lineage = d.bytes()
	}
	if b[0]&withProofs != 0 {
		m.Proofs = d.bytes()
	}
	if d.bad {
		return 0, fmt.Errorf("%w: %v cut short or out of range", ErrMalformed, m.Kind)
	}
	return d.at, nil
}

// decoder reads fields from b. After the first invalid field bad is true, and all further results
// are zero.
type decoder struct {
	b   []byte
	at  int
	bad bool
}

func (d *decoder) byte() byte {
	if d.bad || d.at >= len(d.b) {
		d.bad = true
		return 0
	}
	c := d.b[d.at]
	d.at++
	return c
}

func (d *decoder) word() uint64 {
	if d.bad || len(d.b)-d.at < 8 {
		d.bad = true
		return 0
	}
	v := binary.LittleEndian.Uint64(d.b[d.at:])
	d.at += 8
	return v
}

func (d *decoder) uvarint() uint64 {
	if d.bad {
		return 0
	}
	if d.at < len(d.b) && d.b[d.at] < 0x80 { // one byte, by far the most frequent case
		d.at++
		return uint64(d.b[d.at-1])
	}
	v, n := binary.Uvarint(d.b[d.at:])
	if n <= 0 {
		d.bad = true
		return 0
	}
	d.at += n
	return v
}

// level reads a zigzag varint of 16 bits.
func (d *decoder) level() int16 {
	u := d.uvarint()
	v := int64(u>>1) ^ -int64(u&1)
	if v < math.MinInt16 || v > math.MaxInt16 {
		d.bad = true
		return 0
	}
	return int16(v)
}

// bytes reads a length and returns that many bytes of the input, nil for none. The capacity is
// limited, so that an append by the caller cannot overwrite the bytes behind.
func (d *decoder) bytes() []byte {
	n := d.uvarint()
	if d.bad || n > uint64(len(d.b)-d.at) {
		d.bad = true
		return nil
	}
	if n == 0 {
		return nil
	}
	end := d.at + int(n)
	b := d.b[d.at:end:end]
	d.at = end
	return b
}

// args reads a count and as many arguments. An empty argument is not nil, because for an operation
// nil may mean a missing argument.
func (d *decoder) args(args [][]byte) [][]byte {
	n := d.uvarint()
	if d.bad || n > MaxArgs || n > uint64(len(d.b)-d.at) {
		d.bad = true
		return args[:0]
	}
	args = slices.Grow(args, int(n))
	for range n {
		a := d.bytes()
		if d.bad {
			return args[:0]
		}
		if a == nil {
			a = d.b[d.at:d.at:d.at]
		}
		args = append(args, a)
	}
	return args
}

func (d *decoder) duration() time.Duration {
	return time.Duration(min(d.uvarint(), uint64(maxMicroseconds))) * time.Microsecond
}
