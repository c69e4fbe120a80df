package bloom

import (
	"bytes"
	"encoding/binary"
	"errors"
	"iter"
	"slices"

	"kvstore/cluster/types/collection"
)

// A dump is the Header, and then the bytes of all layers in pieces, none of which spans two layers. Each has a
// cursor: 1 for the header, and for a piece 1 plus the offset of its end.

// PieceSize is the size of the pieces that kvstore makes. It takes any.
const PieceSize = 64 << 10

// The errors of LoadPiece, with the texts of Redis.
var (
	ErrOffset    = errors.New("invalid offset - no link found")
	ErrLongPiece = errors.New("invalid chunk - Too big for current filter")
)

// Header describes the filter.
func (f *Filter) Header() Header {
	h := Header{Flags: flagsOfToday, Expansion: f.last().Expansion}
	if f.last().IsFixed {
		h.Flags |= flagFixed
	}
	for i := range f.layers {
		h.Layers = append(h.Layers, Layer{f.layers[i].Shape, f.count(&f.layers[i])})
	}
	return h
}

// LoadHeader is Reserve for an encoded Header.
func (f *Filter) LoadHeader(encoded []byte) error {
	h, err := DecodeHeader(encoded)
	if err != nil {
		return err
	}
	f.layers = f.layers[:0]
	for i, l := range h.Layers {
		f.addLayer(layer{Shape: l.Shape, Growth: Growth{h.Expansion, h.IsFixed()}, number: i, added: l.Items})
	}
	return nil
}

// after returns the layer and the offset in it that follow a cursor, or nil.
func (f *Filter) after(cursor int) (_ *layer, at int) {
	for i := 0; i < len(f.layers) && cursor > 0; i++ {
		if cursor <= f.layers[i].Bytes {
			return &f.layers[i], cursor - 1
		}
		cursor -= f.layers[i].Bytes
	}
	return nil, 0
}

// AppendPiece appends the piece that follows a cursor, and returns its cursor, or 0 if there is none.
func (f *Filter) AppendPiece(b []byte, cursor int) (_ []byte, next int) {
	l, at := f.after(cursor)
	if l == nil {
		return b, 0
	}
	size := min(PieceSize, l.Bytes-at)
	f.work += size
	f.col.Pay(f.work) // zeros need no pages
	b = append(b, make([]byte, size)...)
	l.eachChunk(at, b[len(b)-size:], func(id chunkID, from int, part []byte) {
		if bits := f.read(id); from < len(bits) {
			copy(part, bits[from:])
		}
	})
	return b, cursor + size
}

// LoadPiece sets the bits of the piece with a cursor. It clears none.
func (f *Filter) LoadPiece(cursor int, piece []byte) error {
	if cursor < max(len(piece), 1) {
		return ErrMalformed
	}
	l, at := f.after(cursor - len(piece))
	switch {
	case l == nil:
		return ErrOffset
	case len(piece) > l.Bytes-at:
		return ErrLongPiece
	}
	l.isTouched = true
	f.work += len(piece)
	f.col.Pay(f.work)
	l.eachChunk(at, piece, func(id chunkID, from int, part []byte) {
		if !collection.IsZero(part) {
			bits := f.edit(id)[from:]
			for i, b := range part {
				bits[i] |= b
			}
		}
	})
	return nil
}

// eachChunk cuts a piece at an offset into the parts that lie in one chunk, each with its offset there.
func (l *layer) eachChunk(at int, piece []byte, visit func(id chunkID, from int, part []byte)) {
	for len(piece) > 0 {
		n := min(len(piece), chunkSize-at%chunkSize)
		visit(l.first+chunkID(at/chunkSize), at%chunkSize, piece[:n])
		at, piece = at+n, piece[n:]
	}
}

// Elements yields the elements after the one with a name, or all for an empty name. Unlike a dump they lack the chunks
// of zeros, so they serve copies within a cluster. The loop must keep no slice.
func Elements(col *collection.Copy, after []byte) iter.Seq[collection.Element] {
	from := layerPrefix
	if len(after) > 0 {
		from = append(slices.Clip(after), 0)
	}
	return func(yield func(collection.Element) bool) {
		col.EachKey(from, layerPrefix[:1], func(key []byte) bool {
			if bytes.HasPrefix(key, layerPrefix) {
				return yield(collection.Element{Name: key, Value: binary.AppendVarint(nil, col.CountAt(key))})
			}
			return yield(collection.Element{Name: key, Value: col.BitsAt(key)})
		})
	}
}

// PutElement adds one of Elements to a collection that lacks it.
func PutElement(col *collection.Copy, e collection.Element) {
	if bytes.HasPrefix(e.Name, layerPrefix) {
		count, _ := binary.Varint(e.Value)
		col.AddCount(e.Name, count)
	} else {
		col.WriteBits(e.Name, e.Value)
	}
}
