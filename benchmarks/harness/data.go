package harness

import (
	"fmt"
	"sync"
)

// Key returns the key that redis-benchmark makes of n.
func Key(n int) string { return fmt.Sprintf("key:%012d", n) }

// Numbers returns every step-th number from from up to, but not including, to.
func Numbers(from, to, step int) (all []int) {
	for n := from; n < to; n += step {
		all = append(all, n)
	}
	return all
}

// Mix returns a number that looks random and depends only on z. It is splitmix64 (Steele and
// others, 2014).
func Mix(z uint64) uint64 {
	z += 0x9e3779b97f4a7c15
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// Value returns a version of the value of Key(n). It begins with both numbers; the digits after
// them depend on both and do not compress well.
func Value(n int, version uint32, size int) string {
	value := fmt.Appendf(make([]byte, 0, size+16), "%d:%d:", n, version)
	for state := Mix(uint64(n)) ^ uint64(version); len(value) < size; {
		state = Mix(state)
		value = fmt.Appendf(value, "%016x", state)
	}
	return string(value[:size])
}

// Noise returns 16 MiB of text that does not compress well. Workloads cut their values from it.
var Noise = sync.OnceValue(func() string { return Value(0, 0, 16<<20) })
