package rdb

import (
	"errors"
	"math"
	"slices"
	"strconv"

	"kvstore/cluster/types/bloom"
)

// Filter is the type of a Bloom filter. Its elements are the replies of BF.SCANDUMP in kvstore: a cursor as Text, and
// the header or a piece as Value. Its items are
//
//	items | number of layers | flags | expansion | layers
//	layer: capacity | rate | hashes | bits per item | bits | 0 | its bytes | items
const Filter = 0x300 | Module

func (d *decoder) number() int { return int(d.item(moduleUnsigned).length()) }

func (d *decoder) double() float64 { return math.Float64frombits(d.item(moduleDouble).unsigned(8)) }

// filter keeps all layers in memory, because the header has the count that follows the last one.
func (d *decoder) filter() {
	const bytesPerElement = 128 // for MaxElements
	items, n := d.number(), d.number()
	if n > bloom.MaxDumpedLayers {
		d.skipModuleItems()
		d.refuse(bloom.ErrOversized)
		return
	}
	h, isExact := bloom.Header{Flags: d.number(), Expansion: d.number()}, true
	var layers [][]byte
	for ; n > 0 && d.err == nil; n-- {
		s := bloom.Shape{Capacity: d.number(), Rate: d.double(), Hashes: d.number()}
		d.double()
		bits, rounding, data := d.number(), d.number(), d.item(moduleText).text()
		s.Bytes, isExact = len(data), isExact && bits == 8*len(data) && rounding == 0
		h.Layers, layers = append(h.Layers, bloom.Layer{Shape: s, Items: d.number()}), append(layers, data)
	}
	switch err := h.Check(); {
	case d.item(moduleEnd).err != nil:
	case d.sizeOnly:
		d.elements += h.Total().Bytes / bytesPerElement
	case err != nil && !errors.Is(err, bloom.ErrMalformed):
		d.refuse(err)
	case d.require(err == nil && isExact && items == h.Total().Items):
		d.emitFilter(h, layers)
	}
}

func (d *decoder) emitFilter(h bloom.Header, layers [][]byte) {
	cursor := int64(1)
	emit := func(data []byte) { d.emit(String, Element{Text: strconv.AppendInt(nil, cursor, 10), Value: data}) }
	emit(h.Append(nil))
	for _, data := range layers {
		for piece := range slices.Chunk(data, bloom.PieceSize) {
			cursor += int64(len(piece))
			emit(piece)
		}
	}
}

func appendNumbers(b []byte, numbers ...int) []byte {
	for _, n := range numbers {
		b = AppendLength(append(b, moduleUnsigned), n)
	}
	return b
}

func appendDouble(b []byte, f float64) []byte { return AppendScore(append(b, moduleDouble), f) }

// FilterPages returns a function that appends more of a filter's value, until b has a size or the value is whole.
func FilterPages(f *bloom.Filter) func(b []byte, size int) (_ []byte, more bool) {
	h := f.Header()
	rest, cursor, layerEnd := h.Layers, 1, 1
	return func(b []byte, size int) ([]byte, bool) {
		if cursor == 1 {
			b = appendNumbers(appendModuleID(b, Filter), h.Total().Items, len(h.Layers), h.Flags, h.Expansion)
		}
		for {
			l := rest[0]
			if cursor == layerEnd {
				b = appendDouble(appendNumbers(b, l.Capacity), l.Rate)
				b = appendDouble(appendNumbers(b, l.Hashes), l.BitsPerItem())
				b = AppendLength(append(appendNumbers(b, 8*l.Bytes, 0), moduleText), l.Bytes)
				layerEnd += l.Bytes
			}
			if b, cursor = f.AppendPiece(b, cursor); cursor == layerEnd {
				b, rest = appendNumbers(b, l.Items), rest[1:]
			}
			switch {
			case len(rest) == 0:
				return append(b, moduleEnd), false
			case len(b) >= size:
				return b, true
			}
		}
	}
}
