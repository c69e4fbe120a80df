package rdb

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"strconv"
)

// The errors of Decode.
var (
	ErrChecksum = errors.New("wrong checksum")
	ErrFormat   = errors.New("malformed value, or an unknown encoding")
	ErrTooLarge = errors.New("the value is too large")
)

// Element is a string, an item or a member, with the value of a field or the score of a member.
type Element struct {
	Text, Value []byte
	Score       float64
}

// Decode calls fn for each element of a payload, and returns its plain type. A string is one element.
// limit bounds the bytes that it decompresses. It may fail after calls of fn.
func Decode(payload []byte, limit int, fn func(Element)) (Type, error) {
	end := len(payload) - trailerSize
	if end < 1 || checksum(payload[:end+2]) != binary.LittleEndian.Uint64(payload[end+2:]) {
		return 0, ErrChecksum
	}
	d := decoder{reader: reader{rest: payload[1:end]}, limit: limit, fn: fn, names: map[string]bool{}}
	t := d.value(Type(payload[0]))
	d.require(d.elements > 0 && len(d.rest) == 0)
	return t, d.err
}

// reader reads bytes. After an error it returns zeros.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) require(ok bool) bool {
	if !ok {
		r.rest, r.err = nil, cmp.Or(r.err, ErrFormat)
	}
	return r.err == nil
}

func (r *reader) take(n uint64) (b []byte) {
	if r.require(n <= uint64(len(r.rest))) {
		b, r.rest = r.rest[:n], r.rest[n:]
	}
	return b
}

// unsigned reads a little-endian number.
func (r *reader) unsigned(width uint64) (n uint64) {
	for i, b := range r.take(width) {
		n |= uint64(b) << (8 * i)
	}
	return n
}

// digits returns a signed number of the given bits as text.
func digits(n, bits uint64) []byte { return strconv.AppendInt(nil, int64(n)<<(64-bits)>>(64-bits), 10) }

func (r *reader) integer(width uint64) []byte { return digits(r.unsigned(width), 8*width) }

func (r *reader) length() uint64 { return r.lengthFrom(r.unsigned(1)) }

func (r *reader) lengthFrom(first uint64) (n uint64) {
	switch {
	case first < length14:
		return first
	case first < length32:
		return (first-length14)<<8 | r.unsigned(1)
	}
	r.require(first <= length64)
	for _, b := range r.take(4 << (first - length32)) {
		n = n<<8 | uint64(b)
	}
	return n
}

type decoder struct {
	reader
	limit    int
	fn       func(Element)
	elements int
	names    map[string]bool
}

// emit passes on an element of a value of type t. Only a list may have an element twice.
func (d *decoder) emit(t Type, e Element) {
	if t != String && t != List {
		d.require(!d.names[string(e.Text)])
		d.names[string(e.Text)] = true
	}
	if d.elements++; d.require(!math.IsNaN(e.Score)) {
		d.fn(e)
	}
}

func (d *decoder) value(t Type) Type {
	switch t {
	case String:
		d.emit(t, Element{Text: d.text()})
	case List, Set, Hash, SortedSet:
		for n := d.length(); n > 0 && d.err == nil; n-- {
			e := Element{Text: d.text()}
			switch t {
			case Hash:
				e.Value = d.text()
			case SortedSet:
				e.Score = math.Float64frombits(d.unsigned(8))
			}
			d.emit(t, e)
		}
	case packedList:
		const plainNode, packedNode = 1, 2
		for n := d.length(); n > 0 && d.err == nil; n-- {
			if node := d.length(); node == plainNode {
				d.value(String)
			} else if d.require(node == packedNode) {
				d.listpack(List)
			}
		}
		return List
	case setOfIntegers:
		return d.integers()
	case packedSet:
		return d.listpack(Set)
	case packedHash:
		return d.listpack(Hash)
	case packedSortedSet:
		return d.listpack(SortedSet)
	}
	return t
}

func (d *decoder) text() []byte {
	const firstInteger, compressed = 0xc0, 0xc3
	switch first := d.unsigned(1); {
	case first == compressed:
		packed, size := d.length(), d.length()
		return d.decompress(reader{rest: d.take(packed)}, size)
	case first >= firstInteger && first < compressed:
		return d.integer(1 << (first - firstInteger))
	default:
		return d.take(d.lengthFrom(first))
	}
}

// decompress reads LZF: runs of literal bytes, and references to earlier output.
func (d *decoder) decompress(in reader, size uint64) (out []byte) {
	if size > uint64(d.limit) {
		d.err = cmp.Or(d.err, ErrTooLarge)
		return nil
	}
	d.limit -= int(size)
	for len(in.rest) > 0 && len(out) <= int(size) {
		control := in.unsigned(1)
		n := control >> 5
		if n == 0 {
			out = append(out, in.take(control+1)...)
			continue
		}
		if n == 7 {
			n += in.unsigned(1)
		}
		if back := int(control%32<<8|in.unsigned(1)) + 1; in.require(back <= len(out)) {
			for range n + 2 {
				out = append(out, out[len(out)-back])
			}
		}
	}
	d.require(in.err == nil && len(out) == int(size))
	return out
}

func (d *decoder) integers() Type {
	in := reader{rest: d.text()}
	width, n := in.unsigned(4), in.unsigned(4)
	if d.require((width == 2 || width == 4 || width == 8) && width*n == uint64(len(in.rest))) {
		for range n {
			d.emit(Set, Element{Text: in.integer(width)})
		}
	}
	return Set
}

// listpack reads the size in bytes, the number of entries, the entries and an end mark.
func (d *decoder) listpack(t Type) Type {
	const uncounted = math.MaxUint16
	in := reader{rest: d.text()}
	size := uint64(len(in.rest))
	in.require(in.unsigned(4) == size)
	count, entries := in.unsigned(2), uint64(0)
	next := func() []byte {
		entries++
		return in.entry()
	}
	for len(in.rest) > 1 {
		e := Element{Text: next()}
		switch t {
		case Hash:
			e.Value = next()
		case SortedSet:
			var err error
			e.Score, err = strconv.ParseFloat(string(next()), 64)
			in.require(err == nil)
		}
		d.emit(t, e)
	}
	d.require(string(in.rest) == "\xff" && (count == entries || count == uncounted))
	return t
}

// entry reads an entry of a listpack. The leading ones of its first byte tell its form.
func (r *reader) entry() (text []byte) {
	before := len(r.rest)
	switch first := r.unsigned(1); {
	case first < 0x80:
		text = digits(first, 8)
	case first < 0xc0:
		text = r.take(first % 64)
	case first < 0xe0:
		text = digits(first<<8|r.unsigned(1), 13)
	case first < 0xf0:
		text = r.take(first%16<<8 | r.unsigned(1))
	case first == 0xf0:
		text = r.take(r.unsigned(4))
	case r.require(first <= 0xf4):
		text = r.integer([...]uint64{2, 3, 4, 8}[first-0xf1])
	}
	r.backLength(uint64(before - len(r.rest)))
	return text
}

// backLength reads the size that ends an entry, in groups of seven bits. All groups but the first
// have the top bit. Redis 7 puts a group of zeros before 2^14-1, 2^21-1 and 2^28-1. Redis 8.8 and
// Valkey 9.1 do not.
func (r *reader) backLength(size uint64) {
	n := r.unsigned(1)
	r.require(n < 0x80 && (n > 0 || size == 1<<14-1 || size == 1<<21-1 || size == 1<<28-1))
	for range 4 {
		if n < size {
			group := r.unsigned(1)
			r.require(group >= 0x80)
			n = n<<7 | group&0x7f
		}
	}
	r.require(n == size)
}
