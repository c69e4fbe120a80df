// Package hints stores which writes a replica has missed while it was down, and replays them when it
// is back (hinted handoff).
//
// # The life of a hint
//
// A write finds replica B down. A fallback stores the object in B's place. If there is none, the
// node that runs the write keeps the hint beside its local copy. In both cases Store.Add creates a
// record that says "B misses this key". The engine stores it in one batch with the object, so that
// neither exists without the other. The hint does not contain the value: B will get the object that
// is current at the replay. So a key that is written a thousand times has one hint, made by the
// first write.
//
// When B is reachable again, a Replayer walks B's hints in the order of their tokens, reads the
// current object of each key, and sends them in batches. B merges them like all objects. It answers
// which of them it now holds, and what it grants next: a window of batches in flight and a pause.
// Both nodes do this work as tasks of their pacers, so each spares its own clients.
//
// A hint ends when B has acknowledged the stored object, and has missed nothing since that object
// was read. If this node is itself a replica of the key, an older version of the object suffices.
// Otherwise the hint stays, and is replayed again. When the last hint of a key ends at a fallback,
// the same batch deletes its copy of the object.
//
// If B was removed or has been down for too long, the other replicas get the object. The hint then
// ends when all of them have it, because the fallback's copy may be one of only two by which a
// write was acknowledged.
//
// A pass ends when several batches in a row fail, and the next pass continues from there. So
// objects that cannot be delivered do not block others. After the last hint the walk starts again.
//
// # Invariants
//
//   - A hint of a key is added and ended under the key's lock, and each target has one Replayer. So
//     its existence is known where it is checked.
//   - The counts match the disk: each Add and End changes them as its batch changes the records.
//     Where this would need the disk (see Add), the target is recounted from a snapshot.
//   - A hint that cannot be kept, expires, or has a damaged object (ErrLost) counts as dropped and
//     is reported to Options.Dropped: anti-entropy must then find the missed write. No write fails
//     because of it, unless its consistency level needed the copy.
//
// # Layout
//
//	key    0x43 ‖ target (8 bytes, big endian) ‖ token (8, big endian) ‖ database (1) ‖ key
//	value  creation time in Unix milliseconds (8 bytes, big endian) ‖ size (uvarint)
//
// The size is that of the key and the object at the creation of the hint. The bound on bytes counts
// it. The target is a node's id and not its incarnation, because a node that comes back with an
// empty disk misses these keys all the more.
//
// Store and Replayer may be used concurrently.
package hints
