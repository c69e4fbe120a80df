// Package sum holds one 64-bit XOR for each leaf of the token space. Replicas compare these sums to
// find the key ranges in which they differ.
//
// A leaf is the set of user keys whose tokens agree in their upper 18 bits: the slot and four bits
// of the hash. The sum of a leaf is the XOR of a hash of each of its records. The order of the
// records therefore does not matter, and replacing one changes the sum by hash(old) ^ hash(new).
// The engine does not know the hash function; its callers pass the change.
//
// Leaves are stored in pages of 1,024, and a page is allocated by its first change. Few keys
// therefore take little memory, and a caller can add up several sums one page at a time without
// holding a lock for long.
//
// A Set lists the leaves whose sums are exact. A sum is not exact if data was written without it or
// if a part of the data was lost.
//
// # On disk
//
// Sums are encoded by leaf, ascending, without those that are zero. Each leaf is the number of
// leaves skipped since the previous one (uvarint) and its XOR (8 bytes, little endian). For
// example, the XORs 1 of leaf 0 and 2 of leaf 5 are
//
//	00 0100000000000000 | 04 0200000000000000
package sum
