package sstable

import (
	"encoding/binary"
	"math/bits"

	"github.com/bits-and-blooms/bloom/v3"
	"github.com/cespare/xxhash/v2"

	layout "kvstore/storage/key"
)

const (
	partitionHeader = 8
	cellSize        = 64 // one cache line
	cellWords       = cellSize / 8
	cellBits        = cellSize * 8
	bitsPerLocation = 9
	maxProbes       = 7 // the number of nine-bit locations in a 64-bit hash
)

// keyHash returns the hash of a key for the filter. The token of a user key is already a hash. But
// its upper bits are the slot, which many keys may share, so tokenHash mixes them. The pages of a
// collection share its token, so their whole keys count.
func keyHash(key []byte) uint64 {
	if len(key) >= 8 && key[0] < 0x40 && !layout.IsPage(key) {
		return tokenHash(binary.BigEndian.Uint64(key))
	}
	return xxhash.Sum64(key)
}

// tokenHash returns keyHash for a key that begins with this token.
func tokenHash(token uint64) uint64 {
	x := (token ^ token>>32) * 0x9e3779b97f4a7c15
	return x ^ x>>29
}

// cellOf selects one of n cells by the upper bits of a hash.
func cellOf(h uint64, n uint32) int {
	hi, _ := bits.Mul64(h, uint64(n))
	return int(hi)
}

// locate sets locs to the positions of a key's bits within its cell.
func locate(locs []uint64, h uint64) {
	x := h * 0xff51afd7ed558ccd
	x ^= x >> 33
	for i := range locs {
		locs[i] = x % cellBits
		x >>= bitsPerLocation
	}
}

// appendFilter appends the filter for these hashes: its header and cells.
func appendFilter(dst []byte, hashes []uint64, bitsPerKey int) []byte {
	cells := (len(hashes)*bitsPerKey + cellBits - 1) / cellBits
	probes := min(max(bitsPerKey*69/100, 1), maxProbes)
	if cells == 0 {
		probes = 0
	}
	dst = binary.LittleEndian.AppendUint32(dst, uint32(cells))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(probes))
	if cells == 0 {
		return dst
	}
	words := make([]uint64, cells*cellWords)
	filter := bloom.From(words, uint(probes))
	locs := make([]uint64, probes, maxProbes)
	for _, h := range hashes {
		first := uint64(cellOf(h, uint32(cells))) * cellBits
		locate(locs, h)
		for _, l := range locs {
			filter.BitSet().Set(uint(first + l)) // Add would hash the key again
		}
	}
	for _, w := range words {
		dst = binary.LittleEndian.AppendUint64(dst, w)
	}
	return dst
}

// partition is a parsed view of a partition's contents.
type partition struct {
	cells  []byte
	probes int
	index  block
}

func parsePartition(data []byte) (p partition, ok bool) {
	if len(data) < partitionHeader {
		return p, false
	}
	cells, probes := int(binary.LittleEndian.Uint32(data)), int(binary.LittleEndian.Uint32(data[4:]))
	data = data[partitionHeader:]
	if cells > len(data)/cellSize || probes > maxProbes {
		return p, false
	}
	p.cells, p.probes = data[:cells*cellSize], probes
	p.index, ok = parseBlock(data[cells*cellSize:])
	return p, ok
}

// mayHave reports whether the partition may have a key with this hash. It is always true without a
// filter.
func (p *partition) mayHave(h uint64) bool {
	if len(p.cells) == 0 {
		return true
	}
	cell := (*[cellSize]byte)(p.cells[cellOf(h, uint32(len(p.cells)/cellSize))*cellSize:])
	var words [cellWords]uint64
	for i := range words {
		words[i] = binary.LittleEndian.Uint64(cell[8*i:])
	}
	var locs [maxProbes]uint64
	locate(locs[:], h)
	return bloom.FromWithM(words[:], cellBits, uint(p.probes)).TestLocations(locs[:p.probes])
}
