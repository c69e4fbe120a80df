package bloom

import (
	"encoding/binary"
	"errors"
	"math"
)

// The errors of a dump. Clients know the first one from Redis.
var (
	ErrMalformed = errors.New("received bad data")
	ErrEncoding  = errors.New("filters with the 32-bit hashes or the rounded sizes of early RedisBloom")
	ErrOversized = errors.New("filters above 8 GiB or 1000 layers")
)

// MaxDumpedLayers bounds the layers of a Header.
const MaxDumpedLayers = 2 * maxLayers

// maxCount bounds the capacity and the items of a layer in a Header, so that no sum or expansion overflows.
const maxCount = 1 << 40

// The flags of a filter in Redis.
const (
	flagsOfToday = 1 | 4 // exact sizes, and hashes of 64 bits
	flagFixed    = 8
)

// Header is all of a filter but its bits. BF.SCANDUMP begins with it, in this form, little endian:
//
//	items 8 | number of layers 4 | flags 4 | expansion 4 | layers
//	layer: bytes 8 | bits 8 | items 8 | rate 8 | bits per item 8 | hashes 4 | capacity 8 | 0
type Header struct {
	Flags, Expansion int
	Layers           []Layer
}

const headerSize, headerLayerSize = 20, 53

// Layer is a layer in a Header.
type Layer struct {
	Shape
	Items int
}

// IsFixed reports whether the filter does not grow.
func (h Header) IsFixed() bool { return h.Flags&flagFixed != 0 }

// Total returns the capacity, the bytes and the items of all layers.
func (h Header) Total() (sum Layer) {
	for _, l := range h.Layers {
		sum.Capacity, sum.Bytes, sum.Items = sum.Capacity+l.Capacity, sum.Bytes+l.Bytes, sum.Items+l.Items
	}
	return sum
}

// Check returns an error unless a filter can have the header.
func (h Header) Check() error {
	canGrow := within(h.Expansion, 1, MaxExpansion) || h.Expansion == 0 && h.IsFixed()
	switch {
	case len(h.Layers) == 0, !canGrow:
		return ErrMalformed
	case h.Flags&^flagFixed != flagsOfToday:
		return ErrEncoding
	case len(h.Layers) > MaxDumpedLayers:
		return ErrOversized
	}
	least, room := 1, 2*maxBytes
	for _, l := range h.Layers {
		hasRate := l.Rate > 0 && l.Rate < 1 && l.Hashes == l.bestHashes()
		switch {
		case !hasRate, l.Bytes < 1, !within(l.Capacity, least, maxCount), !within(l.Items, 0, maxCount):
			return ErrMalformed
		case l.Bytes > room:
			return ErrOversized
		}
		least, room = l.Capacity, room-l.Bytes // the keys of the layers must keep their order
	}
	return nil
}

func within(n, least, most int) bool { return least <= n && n <= most }

// Append appends the encoded header.
func (h Header) Append(b []byte) []byte {
	le := binary.LittleEndian
	b = le.AppendUint32(le.AppendUint64(b, uint64(h.Total().Items)), uint32(len(h.Layers)))
	b = le.AppendUint32(le.AppendUint32(b, uint32(h.Flags)), uint32(h.Expansion))
	for _, l := range h.Layers {
		b = le.AppendUint64(le.AppendUint64(le.AppendUint64(b, uint64(l.Bytes)), uint64(8*l.Bytes)), uint64(l.Items))
		b = le.AppendUint64(le.AppendUint64(b, math.Float64bits(l.Rate)), math.Float64bits(l.BitsPerItem()))
		b = append(le.AppendUint64(le.AppendUint32(b, uint32(l.Hashes)), uint64(l.Capacity)), 0)
	}
	return b
}

// DecodeHeader reverses Append, and checks the result. It accepts any input.
func DecodeHeader(b []byte) (h Header, err error) {
	le := binary.LittleEndian
	switch {
	case len(b) < headerSize, len(b) != headerSize+headerLayerSize*int(le.Uint32(b[8:])):
		return h, ErrMalformed
	case le.Uint32(b[8:]) > MaxDumpedLayers:
		return h, ErrOversized
	}
	h.Flags, h.Expansion = int(le.Uint32(b[12:])), int(le.Uint32(b[16:]))
	isExact := true
	for l := b[headerSize:]; len(l) > 0; l = l[headerLayerSize:] {
		s := Shape{int(le.Uint64(l[44:])), math.Float64frombits(le.Uint64(l[24:])), int(le.Uint64(l)), int(le.Uint32(l[40:]))}
		h.Layers = append(h.Layers, Layer{s, int(le.Uint64(l[16:]))})
		isExact = isExact && le.Uint64(l[8:]) == uint64(8*s.Bytes) && l[52] == 0
	}
	if err = h.Check(); err == nil && (!isExact || int(le.Uint64(b)) != h.Total().Items) {
		err = ErrMalformed
	}
	return h, err
}
