// Package reread runs programs that only read without claims, so that readers exclude neither readers nor writers.
//
// # The life of a run
//
// The program runs once (run.go). Each step reads the local copy of its key (copy.go), or travels to the soft primary
// if this node has none. The run notes the version of each key. Then it asks the replicas twice whether they hold
// these versions (round.go, serve.go). A round has one message for each node, and needs the answers of a quorum
// for each key, which includes the soft primary.
//
// If all agree in both rounds, all versions were current between the rounds, and the reply counts. One key needs
// only one round. Any other outcome has no effect, and the program runs as a transaction.
//
// A long string or document is compared by its outline. So WATCH and a write that declines such a key also take this
// way (request.go).
//
// # Why a run sees no part of a transaction
//
// A transaction has made all its effects before it stores the first. Until it has stored the last, they wait in a
// journal at a majority, or under a claim at the soft primary. A replica confirms no key for which it knows of
// either. So if the first round has confirmed one effect, the second one finds each other one, stored or waiting.
// Strict keys have journals, so their rounds go on without a silent soft primary.
//
// All methods of Coordinator may be called concurrently.
package reread
