// Package compaction picks the tables to merge, and merges them.
//
// # Levels
//
// Level 0 holds the flushed memtables. Its tables overlap and are ordered newest first. In every
// other level the tables do not overlap. The newer records of a key are always in a lower-numbered
// level than its older ones.
//
// Small tables of level 0 are merged with each other there, until a merge into the next level pays.
//
// The last level holds nearly all data. Each level above it has a tenth of the target size of the
// next one. The level whose target falls to BaseBytes is the base level: level 0 is merged into it,
// and the levels between them stay empty. At most about a ninth of the data is therefore stored
// twice, whatever the total size. A small data set is merged directly into the last level.
//
// # A compaction
//
// Pick chooses a Plan from the sizes of the levels: the inputs of one level, the overlapping tables
// of the output level, and the keys at which outputs must be cut. Pick is a pure function. The
// caller marks the inputs Busy until the result is in the manifest, and may meanwhile pick further
// plans.
//
// The records of the inputs pass through Merge. Filter drops the records that no reader can see.
// Cutter decides where the next output begins. Rest decides when the compaction pauses in favour of
// clients.
package compaction
