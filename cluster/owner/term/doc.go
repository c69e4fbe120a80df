// Package term decides which node may write the strict keys of a partition.
//
// Each strict key is a register of CASPaxos (Rystsov, 2018), and its record is the accepted value.
// All registers of a partition share one ballot, the term. This package has the terms. Package
// coordinator reads and writes the registers, and Rule lists the invariants of both.
//
// # The life of a term
//
// A strict write runs at the node that has the partition's lead. If that node has no Tenure, the
// write waits for Keeper.Want:
//
//	survey   which term have the replicas promised? If it is still this node's, the tenure goes on
//	promise  a majority stores the next term, and refuses lower ones from then on
//	sweep    in the background: the leader compares its copy with such a majority
//
// Until the sweep is done, the first operation on each key reads a majority. The lead only keeps
// nodes from competing for terms. Two nodes that both have it cause timeouts, but no wrong reply.
//
// # Late records
//
// Hints, repair and anti-entropy store the newer of two records, whatever is promised. That is safe
// for leaders, because every record contains all that earlier terms have decided. But a majority that
// holds a late record has not decided it. So a replica does not vouch for such records, and their
// readers turn to the leader. Comparisons of all replicas end that state (State.Compared).
//
// # Replicas that do not vote
//
// A replica may lose promises and records: with its disk, by damage, or with the power unless it has
// fsync=always. A node that enters a list has never had them. Role has the steps by which both come to
// vote. That holds for partitions without strict keys too, because reads of the default mode prefer
// replicas that vote.
//
// All methods may be called concurrently.
package term
