// Package replica is a node's local copy of the data. It decodes engine records into versioned
// objects, holds a key's lock while an operation runs on it, and never makes its caller wait for
// the disk.
//
// # The life of a task
//
// A Task is one read-modify-write of one key: a client's command at the soft primary, or the merge
// of an object from another node. Do takes the key's lock, reads the object from memory or cache,
// calls Apply, stores the result and calls Done, all on the caller's goroutine.
//
// If the object's block is not in the cache, the task is parked. Keep tells it to copy borrowed
// memory, a worker loads the block, and the tasks parked on that key run in order of arrival. A
// later task on a key with parked tasks queues behind them, so operations on one key never overtake
// each other.
//
// A task that replaces a long string reads only its head, which memory mostly has (overwrite.go). A merge
// reads nothing if its writer proves which record it replaces (proof.go).
//
// The number of waiting tasks is bounded; further ones end with ErrBusy. The replica does not check
// deadlines: Apply does, if the task has one.
//
// When the store has fallen behind (Throttler), tasks are parked in the same way until it accepts
// writes again. So no caller, no lock and no read waits for the store. They wait for as long as the store makes
// progress. Crowded reports when it makes none, and clients' writes should be refused instead. A task that
// needs a timestamp waits likewise while the disk is slow to take the clock's bound (clock.go).
//
// A task with a huge object is always parked, and so is one that reads a value above CostlyRecord. Like one that
// reads or edits many pages, it is long: it leaves the workers and its lock to the other keys.
//
// A Reader is a read of one key, which needs no lock. A caller that knows the tokens of several
// tasks and reads in advance passes them to Prefetch.
//
// # Collections
//
// The record of a large collection is its head. A task edits the pages through a working copy
// (Collection), and Encode adds them to the task's batch. If a page is not in memory, Apply returns a
// Wait: the task is parked, and runs again after a worker has read the page. So Apply must have no
// other effect before its last access to a page. A task that drops a tree stores a small record
// instead of deleting the pages, which Sweep does later. Pull and Push exchange elements with another
// replica, and a View serves long reads.
//
// # A log in front of the store
//
// With a Log, a task or a Group does not store its effects. They become an entry of a replicated log,
// and wait in an overlay in memory, where later runs read them. Each replica stores an entry once
// it is committed. Repair, sums, scans, counts and snapshots see only the store.
//
// # Work on many keys
//
// Expiry, collection, purges and scans read heads instead of records (head.go). A start takes its counts from
// the engine (count_start.go), which knows the deadlines too (dates.go). A large replica reads a slot for a removal
// only when enough of it is due (agenda.go). A new copy arrives as tables (arrival.go).
//
// # Invariants
//
//   - The key's lock is held from reading an object until its successor is stored, so no task works
//     on an object that another one has replaced.
//     A logged task holds it until its effect is in the overlay.
//   - Done and Loaded run without any lock.
//   - Flushed data (see Flush) is never returned: siblings at or before a database's horizon are
//     dropped from every object that is read or merged.
//   - Every write tells the engine how it changes the sum of its leaf (Sum), so sums match the
//     records at any moment.
//   - Tombstones and expired values at or before the death horizon of their partition count as
//     absent, whether or not they are removed yet. They are not stored again (death.go).
//
// Locks are striped by token. A task that reads many pages holds only its own key meanwhile, and so
// does a Group after LockLong. Both report their progress (OnProgress). All methods may be called concurrently.
package replica
