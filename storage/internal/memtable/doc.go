// Package memtable holds the newest records of the engine in memory, in key order, until a flush
// writes them to a table.
//
// # Shape
//
// Keys of user data begin with an eight-byte token, which is a uniform hash. The first bits of a
// key therefore predict its position in the order. The memtable is a trie over the bits of the key:
//
//	root     an array of 2^n slots, indexed by the bits of the token below its top two, and three
//	         slots for keys whose first byte is 0x40 or more (system keys). n follows from the
//	         expected size: about one slot for 512 bytes, so that a full memtable has a few keys
//	         per slot and an empty one is small.
//	slot     nothing, one entry, a leaf, or a node
//	leaf     an unsorted array of up to seven (tag, entry) pairs; a tag is 32 bits of the key,
//	         which distinguish most keys without reading their entry
//	node     sixteen slots, indexed by four bits of the key. A full leaf becomes a node. Bits that
//	         all keys below share are skipped, so a long common prefix costs one node; the node
//	         refers to one entry below it for comparison.
//	entry    one distinct key and the chain of its versions, newest first
//
// For example, a memtable for 64 MiB has a root of 2^17 slots. A key with token 0x1234567890abcdef
// goes to slot 0x1234567890abcdef >> (62-17). Suppose that this slot has a leaf of three pairs, all
// used and with other tags. The writer copies them to a new leaf of seven pairs, adds the new one,
// and points the slot to the new leaf. The eighth key replaces the leaf by a node at bit 19, or
// later if the eight keys first differ later. Its sixteen slots then hold entries and leaves.
//
// Keys that differ only in trailing zero bytes cannot be separated by the trie. They stay together
// in a leaf that grows.
//
// # Memory
//
// Everything except the root is in pages without pointers: records refer to each other by 32-bit
// references, which count units of eight bytes. The garbage collector therefore sees one pointer
// per page. A record larger than a quarter of a page may get separate memory of its own size. No
// memory is freed before the whole memtable is: by the garbage collector, or by Free if the pages
// are outside the Go heap. Free clears the pages and returns them to a Pool for later memtables.
//
// # Concurrency
//
// There is one writer at a time, which the caller must ensure, and any number of concurrent readers
// without a lock. A writer completes a record before an atomic store makes it reachable. Reachable
// memory changes only by atomic stores into slots, into free pairs of a leaf, and into version
// chains. A leaf or chain that a writer replaces stays unchanged. A reader of the old one misses
// only records newer than its snapshot, because it chose the snapshot's sequence number first.
// The one exception is a value that Edit overwrites; see edit.go.
package memtable
