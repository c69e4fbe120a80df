// Package storage is the storage engine of one node: an ordered map from keys to values in one
// directory. It is a log-structured merge tree.
//
// # The life of a write
//
// Set appends the operation to the pending log record, inserts it into the memtable with the next
// sequence number, and publishes that number. From then on every reader sees the write, but nothing
// is on the disk yet. Commit writes the pending record, with its checksum, to the log file with one
// write call. The caller must Commit before it answers a client.
//
// A full memtable becomes immutable. A new memtable and its log, both prepared in advance, replace
// it. The flusher writes the immutable memtable to a table of level 0, records the table in the
// manifest, and removes the log. Compaction workers merge tables into lower levels and drop the
// records that no reader can see. If flushes or compactions fall behind, each write is delayed a
// little, and longer as the backlog grows (backpressure).
//
// A record that PatchIf selects is overwritten in the memtable, and the log gets only its changed
// bytes; see write_patch.go.
//
// # Entries
//
// A caller with a replicated log appends its entries to streams (entries.go). An entry goes only to
// the log. A later batch applies it, with sets that name bytes of the entry instead of repeating
// them. Unapplied entries are logged again before a flush removes their log (entries_carry.go).
//
// # The life of a read
//
// Get acquires the current read state, an immutable set of memtables, tables and range deletions.
// Then it loads the visible sequence number and searches for the newest record of the key up to
// that number: first in the memtables, then in level 0, newest table first, then in at most one
// table of each lower level. Get takes no lock and allocates only the space for the value. TryGet
// returns early where it would have to wait for the disk.
//
// # Sums
//
// Replicas compare sums to find out where they differ. The engine keeps one XOR for each of the
// 2^18 leaves of the token space (package sum): the XOR of a hash of every record in the leaf. A
// caller of SetSum or DeleteSum has read the old record and passes the change of the XOR.
//
// The change is stored with the operation in the log, in memory beside the memtable, and in the
// manifest edit that flushes the memtable. After a crash the sums therefore match the recovered
// records exactly, and no data is read to compute them. SumsExact reports whether the sums of a
// range are exact, and RebuildSums makes them exact.
//
// # Large data
//
// Three parts keep work from following the size of the data. Tallies count the records of each slot, and
// are stored like sums (tallies.go). Tables have the heads of their records apart from the values
// (iter_heads.go). An Ingest adds sorted records as a table (ingest.go).
//
// The records that SeparateIf selects go to value tables, and the tree has only references to them (package
// values). values_separate.go writes them, values.go reads them, values_sweep.go sorts them, and that or
// values_collect.go frees their space.
//
// # Files
//
//	LOCK             locked while the engine is open; holds the process id
//	CURRENT          names the current manifest
//	MANIFEST-000007  the tables of the tree, and the first log to replay (package manifest)
//	000008.log       operations that are not in a table yet (package wal)
//	000005.sst       a table of the tree, or a value table (package sstable)
//	SYNCED           how far the logs and the manifest were durable (manifest.Synced)
//	SCRUB            the position of the scrubber
//	RESERVE          disk space that is released for deletions when the disk is full
//	RESERVE-WORK     the same, for reclaiming what they delete
//	RESERVE-OPEN     the same, for opening the engine
//	quarantine       damaged files that were replaced
//
// Logs, manifests and tables contain their format version, protected by a checksum. If the checksum
// matches and the version is unknown, a newer release wrote the file (NewerError), and the engine
// leaves it unchanged. File numbers are never reused.
//
// # Invariants
//
//   - Each operation gets the next sequence number; ingested records share an old one. Newer records of a key are found before older
//     ones, in memory, in the logs and across the levels.
//   - Recovery keeps exactly the operations up to some sequence number, and never a part of a
//     batch. After the death of the process that number is at least that of the last Commit. Under
//     SyncAlways the same holds after a loss of power.
//   - A record is dropped from a table only if the operation that hides it cannot be lost.
//   - A log has every entry to which it refers. It is removed only when a later log has its
//     unapplied entries durably.
//   - A file is removed only when neither the manifest nor any reader needs it.
//   - Damage is reported as an error with file and offset, never as an absent key.
//
// # Goroutines
//
//	syncer      writes and syncs the log for waiting commits
//	preparer    creates the logs and memtables of the next rotations
//	populator   allocates the memory of the block cache
//	flusher     writes immutable memtables to tables
//	compactors  merge tables, and sweep and collect value tables
//	reclaimer   rewrites tables that are mostly obsolete
//	scrubber    searches for damaged tables
//	salvager    replaces damaged tables
//	cleaner     removes files, frees memory, and retries a full disk
//
// Background goroutines may run at a lower priority; see Options.Nice. All goroutines belong to the
// DB and end in Close.
//
// # Concurrency
//
// All methods of DB may be called concurrently. A Batch or an Iter must not be used concurrently.
// Mutexes are held for memory operations only. Exclusive access across I/O, to the log and to the
// tree, uses an ioMutex.
//
// # The parts
//
//   - Log (wal): Commit writes the operations of a turn as one record with one checksum. Each memtable has a
//     log. Heads and pages of collections are logged as patches, and overwritten in the memtable
//     (write_patch.go).
//   - Memtable (memtable): a trie over the bits of the token, outside the Go heap, read without locks.
//   - Tables (sstable): compressed blocks with checksums, bloom filters and an index. cache keeps blocks
//     outside the Go heap.
//   - Levels: flush.go writes level 0, compaction picks and merges tables, and manifest records each change
//     of the tree. reclaim.go rewrites tables that are partly obsolete, and erase.go all that have an
//     obsolete record.
//   - Reading: readers hold an immutable read state (state.go). TryGet gives up where it would have to wait
//     for the disk, so event loops never block.
//   - Sums (sums.go, sum): one XOR of record hashes for each leaf of the token space. They are exact after
//     any crash. sums_present.go keeps them in one array, for a reader of single leaves.
//   - Recovery (recover.go, replay.go) replays the logs. It ignores a torn end, and refuses all other
//     damage.
//   - Damage: damage_salvage.go salvages readable blocks, and damage_lost.go remembers the ranges that lost
//     records.
package storage
