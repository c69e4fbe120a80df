package lib

import (
	"math"

	"kvstore/server/lua/vm"
)

// byteOrder reads and writes numbers of any width.
type byteOrder bool

const (
	littleEndian byteOrder = false
	bigEndian    byteOrder = true
)

// shift returns the position of the lowest bit of byte i.
func (o byteOrder) shift(i, width int) int {
	if o == bigEndian {
		i = width - 1 - i
	}
	return 8 * i
}

func (o byteOrder) add(b *vm.Buffer, n uint64, width int) {
	for i := range width {
		b.AddBytes(byte(n >> o.shift(i, width)))
	}
}

func (o byteOrder) unsigned(data string) (n uint64) {
	for i := range len(data) {
		n |= uint64(data[i]) << o.shift(i, len(data))
	}
	return n
}

func (o byteOrder) signed(data string) int64 {
	unused := max(64-8*len(data), 0)
	return int64(o.unsigned(data)) << unused >> unused
}

func (o byteOrder) float(data string) float64 {
	if len(data) == 4 {
		return float64(math.Float32frombits(uint32(o.unsigned(data))))
	}
	return math.Float64frombits(o.unsigned(data))
}
