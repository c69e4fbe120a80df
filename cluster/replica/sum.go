package replica

import (
	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/vclock"
	"kvstore/storage/key"
	"kvstore/storage/pieces"
)

// Sum returns the hash by which replicas compare a record: 64 bits of the engine key and the
// encoded object, equal on every node and never 0. For each leaf of the token space the engine
// keeps the XOR of the sums of its records, and every write passes its change. The encoding of
// objects is canonical, so replicas with equal objects have equal sums.
//
// Of a collection only the head counts, which has the digest of all elements. Its pages have sum 0.
func Sum(k, value []byte) uint64 {
	if key.IsPage(k) {
		return 0
	}
	return sumOf(xxhash.Sum64(k), value)
}

// sumOf is Sum for a caller that has the hash of the key.
func sumOf(keyHash uint64, value []byte) uint64 {
	return mix(keyHash, pieces.Hash(vclock.Head(value)))
}

func mix(keyHash, valueHash uint64) uint64 {
	// The finalizer of splitmix64 (Steele, Lea, Flood, 2014). Without it, two keys that exchange
	// their values would keep the same XOR.
	x := keyHash ^ valueHash*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	x ^= x >> 31
	if x == 0 {
		return 1
	}
	return x
}
