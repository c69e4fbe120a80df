package document

import (
	"math"
	"slices"
	"strconv"

	"github.com/fxamacker/cbor/v2"
	"github.com/x448/float16"
)

// ErrCBOR refuses bytes that are no document in CBOR.
const ErrCBOR Error = "invalid CBOR, or a value that JSON lacks"

// The major types of CBOR that hold other values, and the bytes of an indefinite length.
const (
	cborArray, cborMap, cborTag = 4, 5, 6
	cborIndefinite, cborBreak   = 0x1f, 0xff
)

// ParseCBOR is Parse for a document in CBOR, with the little-endian typed arrays of RFC 8746.
func (w *Work) ParseCBOR(data []byte) []byte {
	r := cborReader{rest: data}
	text := r.appendValue(nil, 0)
	if len(r.rest) > 0 {
		panic(ErrCBOR)
	}
	return w.Parse(text)
}

// cborReader walks arrays and maps itself, because the library's maps lose the order of members.
type cborReader struct{ rest []byte }

func (r *cborReader) peek() byte {
	if len(r.rest) == 0 {
		panic(ErrCBOR)
	}
	return r.rest[0]
}

func (r *cborReader) decode(into any) {
	rest, err := cbor.UnmarshalFirst(r.rest, into)
	if err != nil {
		panic(ErrCBOR)
	}
	r.rest = rest
}

// argument reads the length or number with which an array, a map or a tag begins. It has the form of an integer.
func (r *cborReader) argument() (n uint64) {
	size := min(len(r.rest), 1+8)
	head := cborReader{slices.Clone(r.rest[:size])}
	head.rest[0] &= cborIndefinite
	head.decode(&n)
	r.rest = r.rest[size-len(head.rest):]
	return n
}

func (r *cborReader) appendValue(out []byte, depth int) []byte {
	switch r.peek() >> 5 {
	case cborArray:
		return r.appendContainer(out, '[', 1, depth)
	case cborMap:
		return r.appendContainer(out, '{', 2, depth)
	case cborTag:
		return r.appendTyped(out)
	}
	var scalar any
	switch r.decode(&scalar); v := scalar.(type) {
	case nil:
		return append(out, "null"...)
	case bool:
		return strconv.AppendBool(out, v)
	case uint64:
		return strconv.AppendUint(out, v, 10)
	case int64:
		return strconv.AppendInt(out, v, 10)
	case float64:
		return appendFloat(out, v, 64)
	case string:
		return AppendQuoted(out, checkSize([]byte(v)))
	}
	panic(ErrCBOR)
}

// appendContainer reads an array or a map, whose entries have so many values each.
func (r *cborReader) appendContainer(out []byte, opening byte, width, depth int) []byte {
	if depth == MaxDepth {
		panic(ErrDepth)
	}
	n := -1
	if out = append(out, opening); r.peek()&cborIndefinite == cborIndefinite {
		r.rest = r.rest[1:]
	} else {
		n = width * int(min(r.argument(), MaxSize))
	}
	for i := 0; i < n || n < 0 && r.peek() != cborBreak; i++ {
		out = checkSize(r.appendValue(appendSeparator(out, opening, i), depth+1))
	}
	if n < 0 {
		r.rest = r.rest[1:]
	}
	return append(out, closing(opening))
}

// typedItem describes the items of a typed array.
type typedItem struct {
	width  int
	signed bool
	float  func(bits uint64) float64 // nil for an integer
}

// typedArrays has the items by tag. The last one is that of Redis for bfloat16.
var typedArrays = map[uint64]typedItem{
	64: {width: 1}, 69: {width: 2}, 70: {width: 4}, 71: {width: 8},
	72: {1, true, nil}, 77: {2, true, nil}, 78: {4, true, nil}, 79: {8, true, nil},
	84:    {2, true, func(bits uint64) float64 { return float64(float16.Frombits(uint16(bits)).Float32()) }},
	85:    {4, true, func(bits uint64) float64 { return float64(math.Float32frombits(uint32(bits))) }},
	86:    {8, true, math.Float64frombits},
	65536: {2, true, func(bits uint64) float64 { return float64(math.Float32frombits(uint32(bits) << 16)) }},
}

func (r *cborReader) appendTyped(out []byte) []byte {
	var items []byte
	of, known := typedArrays[r.argument()]
	if r.decode(&items); !known || len(items)%of.width != 0 {
		panic(ErrCBOR)
	}
	out = append(out, '[')
	for item := range slices.Chunk(items, of.width) {
		var bits uint64
		for i, b := range item {
			bits |= uint64(b) << (8 * i)
		}
		switch out = checkSize(beginMember(out, nil)); {
		case of.float != nil:
			out = appendFloat(out, of.float(bits), max(8*of.width, 32))
		case of.signed:
			out = strconv.AppendInt(out, int64(bits)<<(64-8*of.width)>>(64-8*of.width), 10)
		default:
			out = strconv.AppendUint(out, bits, 10)
		}
	}
	return append(out, ']')
}
