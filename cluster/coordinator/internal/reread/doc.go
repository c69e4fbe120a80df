// Package reread runs the programs that only read: MGET, EXISTS, scripts and EXEC. It takes no claims and needs no
// leader, so readers hold up neither readers nor writers.
//
// # The life of a run
//
// The program runs once (run.go). Each step reads the local copy of its key (copy.go), or travels to a replica if this
// node has none. The run notes the version of each key. Then a quorum confirms that it holds these versions
// (confirm.go). A round of that has one message for each node (round.go, serve.go).
//
// The steps of a read such as MGET, and the last steps of a pipeline, travel after the program has returned. So it stays
// on its event loop, and its questions share their packets with those of other clients. Any other program with a step
// that travels needs a goroutine.
//
// If all agree, the reply counts. Any other outcome has no effect, and the program runs as a transaction.
//
// A long string or document is compared by its outline. So WATCH and a write that declines such a key also take this
// way (request.go).
//
// # Why a run sees no part of a transaction
//
// Keys of one partition need one round, at any replicas. A replica stores a partition's part of a transaction in one
// batch. So it suffices that each replica had all versions at one moment: it reads them under their locks, or else
// twice.
//
// Other keys need two rounds. A transaction has made all its effects before it stores the first. Until it has stored
// the last, they wait in a journal at a majority, or under a claim at the soft primary. A replica confirms no key for
// which it knows of either. So if the first round has confirmed one effect, the second one finds each other one, stored
// or waiting. Only strict keys have journals, so the rounds of other keys include the soft primary.
//
// With replicated logs, a replica also confirms no key on which its log has an unapplied entry; see raft.Node.Vouches.
//
// If no key has changed lately, the first round does for both (moment.go).
//
// All methods of Coordinator may be called concurrently.
package reread
