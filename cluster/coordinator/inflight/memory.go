package inflight

import (
	"kvstore/storage/pieces"
	"kvstore/storage/prefetch"
)

// MaxKept bounds the buffers that a pooled request keeps.
const MaxKept = 64 << 10

// FewKeys is the number of keys up to which a search is faster than a map.
const FewKeys = 32

// MaxLoopSteps bounds the work of a transaction on an event loop to about a millisecond.
const MaxLoopSteps = 1024

// SizeOf is what Keep copies.
func SizeOf(key []byte, args [][]byte) (size int) {
	size = len(key)
	for _, a := range args {
		size += len(a)
	}
	return size
}

// Keep copies a key and arguments into mem, which it grows, and returns all three. The array behind
// args is reused.
func Keep(mem, key []byte, args [][]byte) ([]byte, []byte, [][]byte) {
	size := SizeOf(key, args)
	if mem == nil || cap(mem) < size { // a slice of nil is nil, which an empty argument is not
		mem = make([]byte, 0, size)
	}
	mem = append(mem[:0], key...)
	key = mem[:len(key):len(key)]
	for i, a := range args {
		from := len(mem)
		mem = pieces.Append(mem, a)
		args[i] = mem[from:len(mem):len(mem)]
	}
	return mem, key, args
}

// Extend adds an element to a slice. An element that was cut off before keeps its buffers.
func Extend[T any](s []T) []T {
	if len(s) < cap(s) {
		return s[:len(s)+1]
	}
	var zero T
	return append(s, zero)
}

// AppendReused extends a list by an element, which may be left from an earlier use of its array.
func AppendReused[T any](list *[]*T) *T {
	n := len(*list)
	if n < cap(*list) && (*list)[:n+1][n] != nil {
		*list = (*list)[:n+1]
	} else {
		*list = append(*list, new(T))
	}
	return (*list)[n]
}

// PrefetchReused announces n calls of AppendReused.
func PrefetchReused[T any](list []*T, n int) {
	for _, e := range list[len(list):min(len(list)+n, len(list)+FewKeys, cap(list))] {
		if e != nil {
			prefetch.Value(e)
		}
	}
}
