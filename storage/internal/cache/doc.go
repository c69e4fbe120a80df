// Package cache keeps table blocks in a fixed amount of memory.
//
// # Shape
//
// A cache is divided into shards. Each shard is a ring buffer guarded by a mutex and completely
// filled with records; a record is a header and one block. Eviction is a variant of the clock
// algorithm. A gap moves around the ring like the hand of a clock. To make space for a block, the
// cache widens the gap at its far end, depending on the next record there:
//
//	not used since the hand last passed: the record is evicted
//	used since then: the record is copied to the near end of the gap and its used mark is cleared
//	held by a handle: the record stays; the gap becomes filler and starts again after the record
//
// When the gap is wide enough, the new block goes to its near end. Blocks of any size thus share
// one region without fragmentation. A large region lies outside the Go heap. The index has one word
// for each block, in a table without pointers that the garbage collector does not scan.
//
// # A block's life
//
//	h, ok := c.Get(file, offset)        the block, held; h.Data() is valid until h.Release()
//	h := c.Alloc(file, offset, length)  memory for a block to be read; Get does not find it
//	h = c.Publish(h)                    lets Get find it; returns the block of an earlier reader
//	h.Release()
//
// Put does the steps from Alloc to Release for a block that was just written.
//
// If no space can be made for a block, it is allocated on the Go heap, never found by Get, and
// freed after its release. This happens if the block is too large for a shard or if everything is
// held. An open table holds its top index from Alloc until it is closed, without Publish, so that
// this memory is counted too.
//
// Most reads need certain blocks, above all the filters of the upper levels. A reader may pin them:
// it then holds them for as long as it wants and reads them without a lookup. At most half of
// the cache is pinned.
//
// All methods may be called concurrently. A Handle must not be used concurrently.
package cache
