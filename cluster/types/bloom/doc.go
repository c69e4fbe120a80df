// Package bloom has Bloom filters that grow, as elements of a collection.
//
// A filter is a list of layers. An item is added to the last one, and a lookup asks all. When the last layer is full,
// a larger one with half its rate of errors follows. Sizes, hashes and the places of bits are those of Redis, so
// filters move in both directions.
//
// # Layout
//
//	layer  key    type 1 | 0 0 | capacity 8 | number 2 | rate 8 | bytes 8 | hashes 2 | expansion 2 | fixed 1
//	       value  the count of its items
//	chunk  key    type 1 | id of its layer 3 | index 4
//	       value  chunkSize bytes
//
// Integers are big endian. An id is the layer's number plus one in 10 bits, and 14 bits of a hash of its key. A chunk
// without an element is all zeros, so a large filter begins empty.
//
// # Merging
//
// Concurrent values of a chunk join by OR, and counts add up. Layers of different shapes have different keys, so all
// of them stay. If two such layers share an id, they share bits, which only adds false positives.
//
// An acknowledged item is never denied, unless a deletion of the key has followed it. So wherever writes can be
// concurrent, an addition writes all chunks of its item and the layer, even if the bits are set. Otherwise it would
// rest on earlier writes, which a concurrent deletion removes, and which the acknowledging replicas may lack.
//
// A Filter belongs to one command, and aborts as its collection.Copy does.
package bloom
