// Package ring maps keys to the nodes that replicate them.
//
// # From a key to its nodes
//
//	key "{user:7}:cart" in database 0
//	slot       CRC16 of "user:7" mod 16384             = 2780
//	token      slot ‖ 48 bits of a hash of (db, key)     the sort order of all stored data
//	partition  slot >> 6 with 256 partitions           = 43
//	replicas   the preference list of partition 43     = the nodes that hold it, primary first
//	fallbacks  the replicas of partitions 44, 45, ...    the first few, other racks first
//
// A partition, a slot and the keys of one hash tag are each one contiguous range of tokens. All
// lookups are array indexing and allocate nothing.
//
// A Ring is an immutable value with a generation and an epoch. NewerThan decides which of two rings
// replaces the other. The cluster's consensus register holds the current ring.
//
// Every function that changes a ring is pure: it returns the next ring. So all nodes that agree on
// the ring and the change agree on the result, and a node can repeat its proposal on a newer ring.
// These functions share their conventions:
//
//   - An impossible change is refused with a one-line error that says why and what to do.
//   - The error wraps ErrStale if the change was derived from a ring that has been replaced.
//   - A change without effect returns the ring that was passed in.
//
// Encode and Decode carry a ring between nodes and to disk. Hash distinguishes two rings of the
// same epoch. Build lays out a table at once, for rings without data.
//
// # How a ring changes
//
// Replicas move only by a Transfer, which takes one replica of one partition from one node to
// another. A change of members, weights or replica counts plans the transfers that lead to the best
// table for it. Then each receiving node drives its transfers from step to step.
//
//	Join(d)              d is Joining: known, and without partitions
//	Replan(Commit{})     d is Active and a voter; transfers a→d, b→d, ... are Waiting
//	d: Queue(d)          the transfers that d may begin now, the most urgent first
//	Advance: Begin       they are Copying: the table is as before, d also gets all writes
//	Advance: Switch      they are Switched: d is in the table, a also gets all writes
//	Advance: Finish      they are done, and a may delete those partitions
//
// A decommissioned member is Leaving, and its partitions go to others in the same way. Retire
// deletes it from the ring once it holds nothing.
//
// A Removed member is dead, and no node asks it. Its replacement enters the table as soon as the
// transfer begins, and is Unfilled until the transfer is done. The comment of Transfer says what
// each step means for reads and writes.
//
// Preference lists differ in length: a partition may have too few replicas at first (a ring of one
// node that grows) or too many (after the replica count was lowered). Therefore a transfer may have
// only one end.
//
// At most one transfer of a partition is under way. Later ones are planned for the list that it
// leaves behind. Positions of removed members come first, then missing replicas, then moves, then
// replicas that are only dropped. So no step takes the living replicas of a partition below the
// configured number, or below their present number if that is lower.
//
// Replan keeps the transfers under way, treats them as done, and plans the rest anew. So a change
// may come in the middle of another one. Abort undoes as much as possible:
//
//   - It drops waiting transfers and takes back copying ones.
//   - It restores the previous replica count if a change of it is not done (FormerN).
//
// AsOf refuses a reviewed plan if another one was committed since. Steps of transfers do not count,
// because they do not change the final table.
//
// The number of partitions changes only by Prepare and then Double; package doubling has the steps. If the
// partitions follow the nodes, a change may ask for doublings first (Outgrown). A node that would
// cause them by accident becomes a standby instead (UseStandbys).
//
// # The claim
//
// The claim divides Q×n replicas among the members by weight, in five steps:
//
//  1. Limits. The n replicas of a partition are spread evenly over DCs, or each DC
//     has a configured number (PerDC). Those of a DC are spread over its racks, and
//     no node has two. With two DCs of many nodes and n of three, at most two are in
//     one DC, in different racks.
//  2. Shares. Each node gets its share by weight, unless a limit prevents it: n racks,
//     or n DCs, hold Q replicas each, whatever their weight. The plan's notes name
//     every limit that overrides a weight, and every replica count for which there
//     are too few members.
//  3. Keep. The claim starts from the previous table, as it is when the transfers
//     under way are done. Nodes that may hold nothing and replicas that break a limit
//     are taken out. The replacement of a node gets that node's positions.
//  4. Fill and exchange. Missing replicas, then replicas of nodes above their share,
//     go to the nodes that are furthest below theirs. Where no direct move is
//     allowed, a breadth-first search finds a chain of moves over other nodes, as in
//     a flow. Last, moves that such chains have made needless are taken back.
//  5. Primaries. One node of each list is put first, so that primaries too are
//     divided by weight. This moves no data, and happens when no transfer is left.
//     Until then a node that takes over a position of a list keeps it, also the first.
//     A list with a preferred member is sorted by PrimaryOrder instead (Prefer).
//
// Shares are rounded up first for nodes that already hold as much, so that a replica moves only if
// it must. A new node gets its share even when no other node has a whole replica too many, because
// the claim compares targets, not surpluses. A partition gives up one replica at a time as long as
// that suffices.
//
// Every node holds its share rounded down or up. The number of moves is within a few in a thousand
// of the exact minimum, which the tests compute by a minimum-cost flow.
package ring
