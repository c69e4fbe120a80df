// Package evict deletes values to give their space back: expired values, and the least recently used
// keys of a bounded cache.
//
// # An eviction is a replicated delete
//
// A replica must not drop records by itself. Repair would bring them back, and if two replicas dropped
// the newest version, the older one of the third would win. So this package only chooses keys, and submits
// an ordinary write for each (Ops). The write leaves a tombstone unless the key has changed since it was
// chosen. Tombstones, hints and horizons then keep the key deleted, as after DEL.
//
// # The life of an eviction
//
//  1. A node with a Limit tells all members how many bytes it holds, and its policy (report.go).
//  2. Above 90 % of the limit it is pressed, until it is below 85 %. Each soft primary of its partitions
//     then evicts its share of the excess, once for each report (gauge.go, evictor.go).
//  3. A hand walks the tokens of these partitions, which is a random order of keys. Of each 64 keys it takes
//     at most the quarter that was used longest ago, expired values first (hand.go). It goes on while
//     the evictions of earlier keys wait for the disks, until they cover the share (evictions.go).
//  4. A use is a write, or a command that names the key. Nodes send the tokens of these keys to the soft
//     primary with their reports (uses.go). Losing them costs only hits.
//  5. At 100 %, writes that add data wait. If the node gets no emptier, they are refused (Admit).
//
// Keys that a user has made strict are evicted only with Limit.Strict, and those of a strict prefix never. Neither
// are the keys of a database that any member protects (protected.go). Nodes learn that when they connect, and the
// node that runs an eviction checks it again.
//
// # The backlog
//
// Only living keys count towards the limit. Tombstones, expired keys and hints are the backlog (size.go), which
// causes no eviction and holds up no write. The hand has tombstones collected early when it meets many. If the
// backlog still grows, the node sheds it. That abandons an absent member, unless the policy is NoEviction. Only
// the disk bounds a backlog that cannot go. DESIGN.md says when abandoning is safe.
//
// Expired keys join the backlog when a scan has counted them, and flushed keys leave by their purge. A node that
// becomes pressed or full waits for both before it asks for evictions or refuses writes (gauge.go).
//
// # Expired values
//
// A pass over the slots that have expired values replaces them by tombstones (expired.go). It needs all
// members, because a tombstone would hide a write that only an absent node has. The same pass removes the
// expired fields of hashes. A cache that is about to evict does without absent members, and a pass comes before
// its evictions. Protected keys still wait for all members, unless writes are strict. The keys of a replicated log need
// only a majority.
//
// All methods may be called concurrently.
package evict
