// Package migrate moves data between Redis and kvstore: Import loads a file, Move follows a running
// server, Export writes a file, and Back keeps a running server current. All are ordinary clients, so the
// cluster knows nothing of them. The type source is Redis and target is kvstore, in either direction.
//
// # Values
//
// A value is a key with a function that yields its elements. It comes from a file, from DUMP, or from
// the commands of its type, if the server refuses DUMP or is not known to dump exactly (value_read.go).
// Writing a value begins with DEL, is a SET, or begins with a read of what is there (value_patch.go). So any failed
// write is repaired by writing the value again. Two values are compared by their digests, so no collection has to fit
// in memory.
//
// # Databases
//
// A Selection limits a move to one database. Files, logs and the connections to the origin translate its number, so all
// other code sees the keys where they will be (selection.go, databases.go).
//
// kvstore has database 252 beside those of server.databases, so its numbers can have a gap. With a strict profile it refuses
// a command or a transaction that uses that database and another one. Import sends the commands of a transaction one by
// one, and reports a refused command. Move compares the keys of a refused unit, and reports it too.
//
// # Commands
//
// An append-only file and a replication stream are logs of commands. A log yields units: a command, or
// a whole transaction, translated to commands that kvstore has (log.go, log_translate.go). A unit
// cannot be repeated after an unknown outcome. Import then begins again, and Move compares its keys.
//
// A write that succeeds may still leave another value than in the source. Only those of log_agree.go are trusted.
// Move compares the keys of all others again, and Import reports them (losses.go).
//
// # A live move
//
// Move tries what its source allows, and chooses a way (move_way.go): followers, a copier, or one scan. A statistic
// that a server lacks is unknown, so only SCAN says which databases have keys (databases.go).
//
// Each master of the source has a follower with two goroutines. The receiver writes snapshot and
// stream to a spool on the disk, and acknowledges what is synced. The applier reads the spool, writes
// to the target, and verifies keys between two batches (follow_verify.go). All failures have one
// repair: the key is verified against a DUMP of the source at a known offset.
//
// Invariant: once the pass is complete and the stream is applied, a key differs between both sides
// only if it is in one of the sets of the applier's doubts. The cut-over pauses the source with its
// replicas (move_hold.go) and empties these sets.
//
// A snapshot replaces the copy only if it continues the copy's history (follow_history.go). After the
// cut-over the move is complete once all servers have stopped without another write (follow_watch.go).
//
// The directory of a move also carries the exchange with Finish, which runs in another process.
//
// # The checks before a move
//
// The start and the finish look for the commands of INFO commandstats at the target. A check also tries the source's
// rights, reads up to 500 keys or 4 MiB of each database, and parses one second of MONITOR, which alone shows the
// options of reads. It estimates the evictions of a cache from MEMORY USAGE of about 2,000 keys in each database.
//
// # The verdict
//
// A known difference between both sides is a gap, and refuses the verdict until the operator accepts it by its name
// (gaps.go). A cut-over looks for gaps before it pauses the origin, and again in the pause.
//
// Each way ends with a second opinion: a sample that is read by plain commands at both sides (sample.go). A move also
// tracks its target, and compares the keys again that others have changed there (lookout.go).
//
// The sample has up to 200 keys of each type and master, each of at most 1,000 elements and 64 KiB. It is read before
// the pause, and only keys that differ are read again in it. Elsewhere, a collection above 64 MiB is compared by its
// length unless it is in doubt, and a stream without what Redis does not replicate: counters, times, and consumers
// without pending entries.
//
// # The copier
//
// The writes of a cluster have no single order, and a Redis without PSYNC shows none. So the copier copies keys and
// not commands, from an origin to a destination (copy_side.go). Either is a cluster or a Redis (copy_from_*.go,
// copy_to_*.go). A tracker turns on CLIENT TRACKING, which names the keys that change on its side, or says that any may
// have (copy_tracker.go). The copier takes names, then reads the keys, writes those that differ, and reads them back.
// A reset or a lost connection begins a pass over all keys (copy.go). Keyspace events cannot serve, because they need a
// setting, and are lost with a node while nobody is told.
//
//	event at the origin                       the copier
//	a flush, SWAPDB or CONFIG RESETSTAT       begins a pass
//	a lost link, a restart or a failover      begins a pass. It stops if half of a sample of the copied keys is gone,
//	                                          or the origin has neither an append-only file nor an earlier history
//	consumers read, claim or acknowledge      gets no notice, so it asks for the groups of all streams, at most once
//	                                          a second and again in the pause
//	a key changes again and again             lets it wait ten times as long as its last copy took
//
// A write of another client to Redis ends an export for good, because that may be the application (back_guard.go).
//
// The cut-over pauses the origin, awaits its last notices, and copies those keys (copy_finish.go).
package migrate
