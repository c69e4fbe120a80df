// Package raft has the rules of the replicated log of one partition.
//
// The log decides, and the store takes only what is decided. The leader runs a command at once, on its store and on the
// effects that it has not applied yet. It appends the new effects as an entry, and replies when a majority of the disks
// has that entry. The words are those of Raft (Ongaro, 2014).
//
// A Node is one replica. It has no lock, clock or I/O. Its caller, the host, tells it what has happened, and then does
// what Ready says:
//
//	a message has arrived    Step                  Ready.Write      to the disk, in one batch
//	a client writes          Admit, then Propose   Ready.Messages   to the other replicas
//	a client reads           BeginRead             Ready.Committed  to the store, in order
//	a write is on the disk   Stored
//	the store has an entry   Applied
//	some time has passed     Tick
//	the ring has changed     SetTarget
//
// # The life of a write
//
//	leader    Admit, run the command, Propose; Ready has the entry for the disk, and a MsgAppend for each follower
//	follower  Step; Ready has the entry for the disk; after Stored it has a MsgAppendReply
//	leader    Stored and Step commit the entry; Outcome says so, and the client gets its reply
//	all       Ready has the entry for the store; Applied; later Trim drops it from the tail
//
// # Where it differs from Raft
//
//   - The host decides when to campaign. Package election has the pre-votes, the timeouts and the transfers.
//   - A voter does not refuse a candidate with an older log. The candidate fetches the latest log of its voters, as in
//     Viewstamped Replication. So the preferred replica can always win (election.go).
//   - There are no snapshots. The tail is the entries that a replica retains. A follower behind the leader's tail jumps:
//     it restarts its log at a committed index, and acknowledges later entries at once (follower.go). Its store then has
//     a hole, which a comparison with other stores closes in the background (hole.go).
//   - A replica may lose its disk, or the end of its log. It then earns its vote again (rejoin.go).
//   - Each replica keeps the first index of every term. So one rejection finds the place where two logs part, and a
//     client's node learns the outcome of an entry that no tail has any more (log.go).
//   - With three replicas, a follower and the leader are a majority. So a follower commits by its own disk and the
//     leader's word, and its reads need no third replica (follower.go, read.go).
//   - No operator changes the members. The leader leads them to the replicas that the ring names. A change waits for the
//     stores, and not only for the logs (membership.go, leave.go).
//   - A doubling of the partitions is one entry, behind which the upper half has a new log (division.go).
//
// # Invariants
//
// Each has a conversation in testdata, an assertion, and rules that tests leave out (rule.go).
//
//  1. Order. A run gets its index in the term in which it has read its keys. The host lets it read the newest state, and
//     keeps its keys locked until it has that index.
//  2. Decided only. The store takes only committed entries, in order.
//  3. Promise. A replica has flushed a term before it votes or asks for votes. It refuses lower terms.
//  4. Commit. An entry of the present term is committed once a majority has stored it, and all earlier ones with it. The
//     leader's copy counts like any other.
//  5. Takeover. A candidate adopts the latest log of a majority of voters. It serves once it has applied an empty entry of
//     its term, and has no hole.
//  6. Jump. A follower jumps only to a committed index. It first applies those of its entries that the leader's log has
//     too, because it may be one of their two disks.
//  7. Closing. A comparison closes a hole if its sources had applied the hole's end, and have lost nothing since. They
//     are a copy without a hole, or with this one a majority of voters, or all replicas. A newer hole stays open.
//     If only jumps have opened the hole, a copy without one need only give the keys of the skipped entries.
//  8. Loss. A replica that may have lost writes first recalls its promises. It votes once it has no hole, and has
//     applied all that the leader had at their first contact. Without a majority of voters, an election needs all replicas,
//     and most of them must not be salvaged.
//  9. Leader reads. A read waits until the entries that it has seen are committed, and a majority has confirmed the term
//     after the read began. A run without an effect is a read.
//  10. Follower reads. The leader names its last index, in the follower's term. The follower has that index, no hole, and
//     no unapplied entry on the keys up to it.
//  11. Once. A forwarded write runs only in the term that it names. A retry runs only if the tail reaches back to the
//     first attempt, and lacks it. The host names its writes within their entries, and stops an attempt of the same term.
//  12. Tombstones. No effect follows a horizon that is as late as its timestamp. A replica agrees to a horizon once it has
//     applied that entry, and has no hole.
//  13. Lazy flushes. Even with Config.FlushesLazily, a replica flushes the first entry of a term before it counts, and the
//     target of a jump before it names that. So a power failure of all replicas leaves a prefix of the history. That has each
//     committed entry with IsDurable.
//  14. Never ahead. A store without a hole is exactly the state at its applied index. It takes records from repair only
//     once it has applied all that they may reflect. A store with a hole keeps the hole until then.
//  15. Base. The applier leaves out a part of a collection whose base it lacks only if a whole copy has applied that part.
//  16. Acknowledged is not applied. A reader of all acknowledged writes needs a copy without a hole that has applied them.
//  17. Refusals come first. A write with an index is never reported as not run, until another entry is committed in its place.
//  18. Members. Only members count, by the last membership in the leader's log, or in the latest log of a candidate's voters.
//     The leader adds or removes one at a time. It first commits an entry of its term. Each majority of the
//     next members needs a store without a hole that has applied the last change. If most members have left the cluster, all that
//     remain elect a leader, whose first entry names new ones.
//  19. Division. No run or read by an older ring follows the entry that divides the partition. The log of the upper half
//     begins at a replica once that has applied the entry. It has a hole if the whole has one.
//  20. Quorum reads. A record is current if a majority of voters without a hole has it, and no unapplied entry on its key. All of
//     them go by one ring, whose replicas are the members of their logs.
//
// # What the host must provide
//
// Messages may be lost, repeated and reordered. But each belongs to two processes: none reaches a later process of its
// receiver, and none of an earlier process arrives after Reconnected.
//
// A target gains or loses replicas only by moves, or because they are dead. Other changes need a partition whose log has not
// begun anywhere. A move ends after its new replica has become a member. One that only takes a replica away ends after the
// log is on its target, and all other replicas have applied an entry.
//
// No comparison ends while an heir of the log waits, because it may have left out the upper half.
//
// The disk keeps a prefix of all that the host has written: the batches of Ready.Write, the applied entries, and the
// records of repair. A new process flushes what it finds before it calls New.
//
// No two methods of a Node may run concurrently.
package raft
