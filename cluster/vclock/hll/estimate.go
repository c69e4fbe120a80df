package hll

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// rankBits are the bits of a hash that do not choose the register.
const rankBits = 64 - indexBits

// place returns the register of an element, and the value that the register has at least with it.
func place(element []byte) (register int, value uint8) {
	const seed = 0xadc83b19 // that of Redis
	h := Murmur64A(element, seed)
	return int(h % registers), uint8(bits.TrailingZeros64(h>>indexBits|1<<rankBits) + 1)
}

// Murmur64A is Austin Appleby's MurmurHash64A.
func Murmur64A(b []byte, seed uint64) uint64 {
	const factor, shift = 0xc6a4a7935bd1e995, 47
	h := seed ^ uint64(len(b))*factor
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * factor
		h = (h ^ (k^k>>shift)*factor) * factor
	}
	if len(b) > 0 {
		var tail [8]byte
		copy(tail[:], b)
		h = (h ^ binary.LittleEndian.Uint64(tail[:])) * factor
	}
	h = (h ^ h>>shift) * factor
	return h ^ h>>shift
}

// Count estimates the number of distinct elements, with a standard error of 0.81%. It is the improved
// estimator of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017).
func (s *Sketch) Count() int64 {
	var histogram [64]int
	for _, v := range &s.registers {
		histogram[v%64]++
	}
	const m = float64(registers)
	sum := m * tau(1-float64(histogram[rankBits+1])/m)
	for v := rankBits; v > 0; v-- {
		sum = (sum + float64(histogram[v])) / 2
	}
	sum += m * sigma(float64(histogram[0])/m)
	if n := math.Round(m * m / (2 * math.Ln2) / sum); n < math.MaxInt64 {
		return int64(n)
	}
	return math.MaxInt64
}

// sigma corrects for the share x of registers that are 0: x + Σ x^(2^k) · 2^(k-1).
func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	sum := x
	for weight, before := 1.0, -1.0; sum != before; weight *= 2 {
		x *= x
		before, sum = sum, sum+x*weight
	}
	return sum
}

// tau corrects for the share 1-x of registers that are full: (1 - x - Σ (1 - x^(2^-k))² · 2^-k) / 3.
func tau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	sum := 1 - x
	for weight, before := 0.5, -1.0; sum != before; weight /= 2 {
		x = math.Sqrt(x)
		before, sum = sum, sum-(1-x)*(1-x)*weight
	}
	return sum / 3
}
