// Package values keeps long values out of compactions. It has the vocabulary and the decisions, and does no I/O.
//
// # The life of a long value
//
// A flush writes the record to a value table: a table (package sstable) that belongs to no level. The tree gets
// a record with the same key and sequence number, whose value is a Ref. Compactions copy only that.
//
// A Ref names the origin of its value, which is the number of the value table that first held it. A read finds
// the table whose Extent has that origin. If that is still the first one, the Ref names the Block too. Otherwise
// the read looks the key and the sequence number up there.
//
// A compaction that drops a Ref releases its bytes. Pick chooses value tables with many released bytes. A
// collection merges these into one table, without the values to which no table of the tree refers. That table
// inherits their origins. So a collection changes no Ref, and needs space only for its one output.
//
// # Sweeps
//
// The table of a flush has keys from everywhere: it is sparse. Beyond memory that is costly. A scan reads all such
// tables in turns, and a collection makes a random lookup for each value. So there Sweep chooses the sparse tables
// and those with most garbage. A sweep walks the tree in key order, writes their values to new tables, and gives them
// new Refs. The chosen tables lose their last Ref, and are removed unread. A store of any size is also swept after
// range deletions, which take a part of every sparse table.
//
// Collections remain for stores within memory, a nearly full disk, small and holed tables, and a tree that is too
// large beside its long values.
//
// # Invariants
//
//   - The extents of an engine do not overlap.
//   - Extent.Live is at least the sum of the lengths in all Refs of the tree to that extent. It is greater only
//     after damage to the tree.
//   - Each Ref of the tree finds its value, unless the extent is Holed. A Ref without a value is an error while
//     the manifest has a mark for it, and afterwards counts as a deletion.
package values
