// Package sstable writes and reads immutable tables of records, sorted in the order of package
// entry.
//
// # The file
//
//	data block | ... | partition | data block | ... | partition |
//	top index | ranges | properties | footer
//
// A data block holds records. A partition holds the index of up to 128 data blocks before it, and a
// bloom filter of their keys. The top index has one row for each partition.
//
// A point read uses the top index, one partition and one data block. The top index stays in memory
// while the table is open. The other two are read through the block cache. If the key is absent,
// the partition's filter usually ends the read.
//
// After its first read a partition is pinned in the cache in parsed form, if the cache has space
// for it. Reads then use it without a lock and without writes to shared memory. Other partitions
// are cached and evicted like data blocks. The top index is in the cache's memory too. Outside the
// cache a table therefore takes only a few dozen bytes per 512 KiB of data.
//
// # Blocks
//
// Every block is followed by a trailer of nine bytes. Its checksum is a CRC-32C of the contents,
// the first five bytes of the trailer and the block's offset in the file. It is verified whenever a
// block is read from the file:
//
//	contents | compression: 0 none, 1 s2, 2 zstd | length u32 | checksum u32
//
// Numbers of fixed size are little endian. Data blocks, both kinds of index, and the ranges have
// the same format, a sorted array of rows (key, sequence number, kind, value):
//
//	0   number of rows, u32
//	4   length of the prefix, u32
//	8   smallest sequence number << 1 | wide, u64
//	16  the common prefix of all keys
//	    a finger for each row: the two bytes of its key after the prefix, padded with zeros,
//	    big endian
//	    an offset for each row, from the first row; u16, or u32 if wide is set
//	    the rows: uvarint (sequence number - smallest) << 2 | kind, uvarint length of the key
//	    without the prefix, uvarint length of the value, key without the prefix, value
//
// For example, the records (0102aa, 7, set, "x") and (0102bb, 9, delete) are, in hexadecimal,
//
//	02000000 02000000 0e00000000000000 0102 aa00 bb00 0000 0500 | 01 01 01 aa 78 | 08 01 00 bb
//
// Keys are prefix-compressed per block and not from row to row. Tokens are hashes, so two
// neighbouring keys share only about half a byte more than the whole block does. In exchange, every
// row can be decoded on its own. Fingers are evenly distributed, so a search computes the expected
// position of a key from its finger. That position is usually at most two rows off, and most
// searches need one comparison of full keys.
//
// The key of an index row is a separator: it is at or after the last key of the block that the row
// refers to, and before the first key of the next block. The value is a handle: the offset and the
// length of that block, trailer included, as uvarints. The versions of one key may continue in the
// next block. In the ranges block, the key is the lower bound and the value the upper bound.
//
// The sequence number of an index row is 0, or from release 0.2.0 on 1 for a block with one large record. The
// separator is then that record's key, so a lookup of another key reads nothing. Earlier releases ignore it.
//
// A partition is the number of filter cells (u32), the number of bits set per key (u32), the cells
// of 64 bytes each, and an index. The hash of a key selects one cell, and all bits of the key are
// in that cell, so a test reads one cache line. The filter hashes only the token of a user key, and
// the whole key otherwise, also that of a page of a collection.
//
// The properties are uvarints: entries, deletions, ranges, smallest and largest sequence number.
// The smallest and the largest key follow, each after its length. The footer has 52 bytes:
//
//	0   offset u64 and length u32 of the properties, the top index and the ranges; length 0 if
//	    there are no ranges
//	36  format version, u32
//	40  CRC-32C of the bytes before, u32
//	44  "kvstable"
//
// # Heads
//
// In format 2 a head block may lie directly before a partition. It has the rows of the partition's data
// blocks, each with a head (see Heads) in place of its value. It is left out where values are short. In the
// top index the handle is followed by the length of the head block or 0 (u32), and the tags of all records of
// the partition (u32). A head follows from its record, so damage to a head block loses nothing.
//
// # Long values
//
// Format 3 is that of a value table, and of a table with references to values (package values). A value table has
// ordinary records, and no filter. A reference is a record of kind 2, and is its own head in a head block. The
// properties end with a byte of flags (1: the top index is that of format 2; 2: a value table), and the sum of the
// lengths in the references as a uvarint.
//
// # Damage
//
// A read of a damaged table returns either the correct result or a *corrupt.Error with file and
// offset. It never reports an existing key as absent. A Salvage needs neither the footer nor an index:
// it finds the ends of data blocks by their checksums.
//
// # Concurrency
//
// A Writer and an iterator must not be used concurrently. A Reader may be. Close a Reader after all
// its iterators.
package sstable
