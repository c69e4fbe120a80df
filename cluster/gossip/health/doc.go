// Package health finds the nodes that run but are ill. A quorum hides a slow replica, but not a slow primary. So
// a node that cannot serve looks dead, and a node that serves slowly leads nothing.
//
//	illness                             found by                          consequence
//	its clock is wrong                  each peer, by a Report            it is down for that peer
//	its disk hangs                      most of its judges, by a Report   it is an outlier for all nodes
//	its link, disk or processor is slow most of its judges                it is an outlier for all nodes
//	it stalls or restarts repeatedly    most of its judges                it is an outlier for all nodes
//
// # Outliers
//
// The judges of a node are its co-replicas in its data centre, so distance makes no outlier. A judge compares
// the node's answers to pings with those of the other nodes that it judges (record.go). Each answer has a Report,
// which adds the wait for the disk. A node with more work than its judge is excused for the delays that it has
// measured in itself. Idle pings are few, so a late answer starts quick ones.
//
// A node with fewer than two co-replicas in its data centre is judged by all its co-replicas, and only for its disk.
// They compare the waits that the nodes report, which do not depend on distance.
//
// A judge that waits for a processor, or whose clients wait for their turn, excuses a node that waits for a processor
// too, unless that node does much less work. Under too much load the leader is late, and each other one would be.
// Likewise, a judge whose own disk was lately about as slow excuses a slow disk.
//
// A judge that is short of processor time in a large cluster finds no answer late. It would measure its own delays,
// and its pings and opinions would be further work for all nodes.
//
// A judge tells all members which nodes it finds slow, and goes on for a while after the last evidence. Every node
// derives the same outliers from these opinions (opinion.go). So the healthy nodes agree without the ill one.
//
// # Invariants
//
//   - An outlier changes the choice among replicas, and no quorum.
//   - A partition has at most one outlier among its replicas.
//   - One slow link between two nodes makes no outlier, because only one judge sees it.
//
// All methods may be called concurrently.
package health
