package bloom

import (
	"encoding/binary"
	"math"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hll"
)

// The bounds that Redis has for a new filter. It takes a higher rate for MaxRate.
const (
	MaxCapacity  = 1 << 30
	MaxExpansion = 1 << 15
	MaxRate      = 0.25
)

// A filter grows up to these bounds. A header may have twice as much, because a merge can join two such filters.
const (
	maxBytes  = 4 << 30 // enough for MaxCapacity at one error in a million
	maxLayers = 500     // so that twice as many fit an id
)

// Growth says what happens when the last layer is full.
type Growth struct {
	Expansion int  // the capacity of the next layer, as a multiple
	IsFixed   bool // no layer follows
}

// Options describe a new filter. They must be within the bounds above.
type Options struct {
	Capacity int
	Rate     float64 // of false positives
	Growth
}

// Defaults returns the options of a filter that nobody has reserved.
func Defaults() Options { return Options{100, 0.01, Growth{Expansion: 2}} }

// Shape is the size of a layer.
type Shape struct {
	Capacity      int
	Rate          float64
	Bytes, Hashes int
}

// BitsPerItem returns the bits that a layer of this rate needs for each item.
func (s Shape) BitsPerItem() float64 {
	const ln2Squared = 0.480453013918201 // rounded as in Redis, whose sizes depend on it
	return -math.Log(s.Rate) / ln2Squared
}

func (s Shape) bestHashes() int {
	const ln2 = 0.693147180559945 // likewise
	return int(math.Ceil(ln2 * s.BitsPerItem()))
}

// shapeFor returns false if a layer would need more than so many bytes.
func shapeFor(capacity int, rate float64, room int) (s Shape, fits bool) {
	s = Shape{Capacity: capacity, Rate: rate}
	bits := float64(capacity) * s.BitsPerItem()
	if bits > 8*float64(room) {
		return s, false
	}
	s.Bytes, s.Hashes = (max(int(bits), 1)+63)/64*8, s.bestHashes()
	return s, true
}

// layer is a layer of an open filter.
type layer struct {
	Shape
	Growth
	number int
	first  chunkID

	isTouched bool // its element has to be written
	added     int  // items that the element lacks
}

var layerPrefix = []byte{byte(vclock.TypeBloom), 0, 0}

const layerKeySize = 3 + 8 + 2 + 8 + 8 + 2 + 2 + 1

func (l *layer) appendKey(b []byte) []byte {
	be := binary.BigEndian
	b = be.AppendUint16(be.AppendUint64(append(b, layerPrefix...), uint64(l.Capacity)), uint16(l.number))
	b = be.AppendUint64(be.AppendUint64(b, math.Float64bits(l.Rate)), uint64(l.Bytes))
	if b = be.AppendUint16(be.AppendUint16(b, uint16(l.Hashes)), uint16(l.Expansion)); l.IsFixed {
		return append(b, 1)
	}
	return append(b, 0)
}

// layerOf reverses appendKey.
func layerOf(key []byte) (l layer) {
	const hashBits = 14
	be := binary.BigEndian
	l.Shape = Shape{int(be.Uint64(key[3:])), math.Float64frombits(be.Uint64(key[13:])), int(be.Uint64(key[21:])), int(be.Uint16(key[29:]))}
	l.Growth, l.number = Growth{int(be.Uint16(key[31:])), key[33] != 0}, int(be.Uint16(key[11:]))
	id := uint64(l.number+1)<<hashBits | hll.Murmur64A(key, 0)>>(64-hashBits)
	l.first = chunkID(vclock.TypeBloom)<<56 | chunkID(id)<<32
	return l
}

// hash is the two numbers from which all bits of an item follow.
type hash struct{ start, step uint64 }

func hashOf(item []byte) hash {
	const seed = 0xc6a4a7935bd1e995
	start := hll.Murmur64A(item, seed)
	return hash{start, hll.Murmur64A(item, start)}
}

// place returns one of the bits of an item: its chunk, its byte in that, and its mask.
func (l *layer) place(h hash, i int) (id chunkID, at int, mask byte) {
	bit := (h.start + uint64(i)*h.step) % uint64(8*l.Bytes)
	return l.first + chunkID(bit/8/chunkSize), int(bit / 8 % chunkSize), 1 << (bit % 8)
}
