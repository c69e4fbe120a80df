// Package job makes the backups of a running node, and coordinates those of a whole cluster.
// Package backup defines their format, and package restore turns one into a data directory.
//
// The backup of a node is a checkpoint of its LSM engine: hard links to the immutable tables, like a
// snapshot of Cassandra. The node's identity, ring, clock, users and checksums go with it. Clients
// keep writing meanwhile. Runner.write makes that checkpoint for all three destinations:
//
//	Runner.Start     a directory on the node's machine
//	Runner.Stream    a tar archive, for which one node reads the files of the others
//	Runner.BackUpTo  a repository, to which each node uploads the tables that are new
//
// The last two first stage the checkpoint: they keep it in a temporary folder of the data directory.
// The node that the operator has asked coordinates. It sends each step to all members, itself
// included, as call.Backup or call.Backups.
//
// # The life of a backup
//
// For example, an operator asks node A to back up the cluster A, B, C to a bucket. C is down.
//
//  1. A takes the lock of the repository, and has A and B flush their memtables. They are a majority
//     of each partition, so the backup goes on without C (cluster.go).
//  2. A begins a lull (quiescence). On both nodes, strict (linearizable) transactions on several keys
//     wait with their commits, and those under way end. Other commands continue.
//  3. Each node fixes the content of its checkpoint. A checks that no such transaction has committed
//     meanwhile, and ends the lull. If one has, A repeats steps 2 and 3.
//  4. Each node computes the checksums of its new tables, and checks their blocks (sums.go). A checks
//     that both manifests name the same ring.
//  5. Each node uploads the files that the bucket lacks (upload.go), while A polls the progress.
//  6. A commits the backup to the repository, and tells the nodes its time (age.go). They remove
//     their staged checkpoints.
//
// With a replicated log, a node first applies all acknowledged entries. Its checkpoint is the state at one index, so no
// transaction on that log waits for the lull. A restored cluster adopts the latest checkpoint, and serves once all its
// replicas have started. That includes an empty one for a member that the backup lacks.
//
// # Invariants
//
//   - A node writes one backup at a time. A second one fails with ErrBackup.
//   - A node refuses a backup while it is being filled (bootstrap, streaming), or has lost records to
//     damage. A backup of the cluster leaves that node out.
//   - A backup of the cluster has a majority of the replicas of each partition, and so each write that
//     a quorum has acknowledged. One of a single data centre may not, and then records that.
//   - A backup belongs to one ring. It fails if the ring changes during the checkpoint.
//   - A staged checkpoint has a lease, which the coordinator's requests renew. So a dead coordinator
//     leaves no files behind. Open removes those of a killed process.
//   - Writes come first. The links keep replaced tables on the disk, so Runner.GiveWay cancels a backup
//     whose space the engine needs (space.go).
//   - Nodes of other releases read the JSON of the requests and the texts of some errors. Neither changes.
//
// The Runner also opens package flushed, whose checkpoints from before a FLUSHDB have the same format.
//
// # Concurrency
//
// All methods of a Runner may be called concurrently. A checkpoint and its upload run in goroutines of
// Options.Work, and end with that group. Stream and BackUpTo coordinate in the caller's goroutine.
// Runner.mu guards only the state that Runner.Last reports, and is never held during I/O.
package job
