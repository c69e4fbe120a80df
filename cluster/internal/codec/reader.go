// Package codec reads the fields of messages and records.
//
// A decoder reads all its fields, and asks Failed once at the end. After the first failure a Reader has no bytes
// left, so every read returns zero and every loop over More ends.
package codec

import "encoding/binary"

// Reader is a cursor over bytes. The slices that it returns share their memory.
type Reader struct {
	rest   []byte
	failed bool
}

// NewReader returns a cursor at the beginning of b.
func NewReader(b []byte) Reader { return Reader{rest: b} }

// More reports whether bytes are left.
func (r *Reader) More() bool { return len(r.rest) > 0 }

// Rest returns the bytes that are left, without reading them.
func (r *Reader) Rest() []byte { return r.rest }

// Fail refuses the input, as a read beyond its end does.
func (r *Reader) Fail() { r.rest, r.failed = nil, true }

// Failed reports whether the input was refused.
func (r *Reader) Failed() bool { return r.failed }

// Take reads n bytes.
func (r *Reader) Take(n uint64) (b []byte) {
	if n > uint64(len(r.rest)) {
		r.Fail()
		return nil
	}
	b, r.rest = r.rest[:n:n], r.rest[n:]
	return b
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// Bytes reads a length as Uvarint, and so many bytes.
func (r *Reader) Bytes() []byte { return r.Take(r.Uvarint()) }

// Uint reads a big-endian number of so many bytes.
func (r *Reader) Uint(size uint64) (v uint64) {
	for _, b := range r.Take(size) {
		v = v<<8 | uint64(b)
	}
	return v
}

// Byte reads one byte.
func (r *Reader) Byte() byte { return byte(r.Uint(1)) }

// Uint16 reads two bytes, big endian.
func (r *Reader) Uint16() uint16 { return uint16(r.Uint(2)) }

// Uint32 reads four bytes, big endian.
func (r *Reader) Uint32() uint32 { return uint32(r.Uint(4)) }

// Uint64 reads eight bytes, big endian.
func (r *Reader) Uint64() uint64 {
	if b := r.Take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// LittleUint64 reads eight bytes, little endian.
func (r *Reader) LittleUint64() uint64 {
	if b := r.Take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}
