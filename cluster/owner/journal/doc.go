// Package journal makes strict transactions take effect on all their keys or on none.
//
// Each strict key is a register, and the next term decides each register by itself. So a leader must not
// change the records of a transaction before it is decided. The effects first go into the partition's
// journal, a hidden strict string with one Entry for each open Run. A run is committed once the journals of
// all its partitions have its entry. No other record says so.
//
// This package has the format of a journal, the leader's Book of it, and Finish. It does no I/O. Package
// coordinator stores and sends journals, and term.Rule lists the invariants.
//
// # The life of a run
//
//	vote   each leader checks that the keys are unchanged, adds the entry, and has a majority store it
//	apply  after all votes, each leader stores and replicates the effects; the client may have its reply by then
//	drop   after all acknowledgements, the entries go with the next write of their journals
//
// An entry holds its keys, also those that were only read, until it is applied or its drop is confirmed. A run that
// has listed keys holds all of them, with a Seal in each partition.
//
// No effect shows before a majority of each partition has the entry. So a later read of any key of the run meets
// a replica that has the effect, or knows that it lacks it (Pending). The read then waits at the leader.
//
// The node of the program may see a majority before the leader does, if its own copy completes it. It then goes on.
//
// With one partition, a replica that has forwarded the transaction gets the reply with the entry. It answers its
// client once its copy and the leader's are a majority. No replica stores effects with the entry: after a power
// failure its copy may be the only one, which decides nothing. The effects follow the vote, and share the next flush.
//
// Large effects go into the partition's overflow record before the vote, and the entry has only their stamps.
//
// # Failures
//
// A new leader reads the journal from a majority and carries it into its term, before it runs any strict
// operation. An entry that this majority lacks can never return. The entries that it finds hold their keys.
//
// Finish completes a run from its entries alone. The node of the program calls it if a leader does not
// answer. Every replica calls it for entries that stay in its copy, unless it hears that a branch still works
// on the run. Several nodes may do so at once.
//
// # A power failure
//
// Each node keeps a prefix of its log, and recovery takes the newest record of all replicas. That keeps a run on one
// partition whole. A run on several needs three rules, which fsync=always keeps for each message. With everysec, the
// messages of such a run ask for the flush; see package flush. In each rule, a majority flushes:
//
//   - a vote, before it counts. Their logs then also have the records that the run has read.
//   - the effects, before their entry is stripped or any entry is dropped.
//   - a carried journal, before its new leader uses it. So an entry that it lacks never returns, and an abort is final.
//
// A branch that refuses to vote has no entry, so that abort needs no flush.
package journal
