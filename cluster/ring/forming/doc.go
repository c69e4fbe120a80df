// Package forming decides how nodes that name each other in cluster.join found one cluster
// together.
//
// # The invariant
//
// At any time, all nodes that are in a cluster are in the same one. That holds for any order of
// starts, kills, network partitions, lost messages and lost disks. A lost disk does not come back:
// a node that returns with an empty directory is another node, with its own id.
//
// # The protocol
//
// A founding needs all nodes, not a majority, because only the nodes themselves know whether a
// cluster exists already. Every node stores one Promise on its disk: the only cluster that it may
// enter first, and the founder of that cluster.
//
//	ask    founder to all       what have you promised, and are you in a cluster?
//	bind   founder to itself,   promise to enter no other cluster than C, which I may found
//	       then to all others
//	found  founder              only if every node has promised C in one and the same round
//
// The founder draws a random id for C, and never uses it again after it has promised another
// cluster. The founder is the node with the lowest id among those that have already promised to
// found a cluster themselves, or else among all. So usually only one node tries. A node that has
// entered a cluster reports that cluster instead of a promise. Then nothing is founded, and all
// nodes follow that cluster.
//
// # Why there is only one cluster
//
// Suppose that F founds C while another node is in cluster D, or enters it later. Every node has
// promised C in F's last round, so no node was in D when it answered. A node that enters D
// afterwards has abandoned its promise to C. That requires proof that C is void: its founder has
// promised another cluster, or is lost. The first is impossible, because F keeps its own promise
// until it founds C. In the second case F founded C and then lost its disk. Another founding again
// needs a promise of every node, and the nodes in C do not give it.
//
// Two rounds are needed to prove that a promise is void. The first reveals the promise that is in
// the way, and the answers to the second decide. An earlier answer of the founder would prove
// nothing, because it might have promised since.
//
// # Limits
//
// The protocol does not ask members that joined later and are not named by the others. If all named
// nodes lose their disks at once, and those members cannot be reached, a second cluster is founded.
//
// The package has no goroutine, clock, disk or connection: package node sends, stores and
// founds. The simulation in model_test.go delivers messages in random order, loses disks and checks
// the invariant.
package forming
