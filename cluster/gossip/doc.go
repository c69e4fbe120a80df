// Package gossip knows the nodes of the cluster, and which of them are reachable.
//
// # Gossip
//
// Members wraps hashicorp/memberlist. A node's memberlist name is its NodeID in hexadecimal, and
// the label of every packet is the cluster's name. A node describes itself by its Meta: addresses,
// weight, and the ring that it has (cluster id, epoch, hash). All nodes repeat a new Meta, so n nodes
// that announce a ring would send a multiple of n² messages. The epoch therefore travels in the answers
// to probes (SetEpoch). A node that has missed a ring hears of it within about one probeInterval.
//
// Nodes of other clusters are refused: NotifyAlive ignores them, and a Join with them fails. A node
// without a cluster has ClusterID 0, which every cluster accepts. A stream with another label is
// answered with a refusal (transport, reply). So the sender can distinguish another cluster from a
// seed that is not up yet. A second node with the same name is refused as long as the first is
// alive. A second node with the same id is a memberlist conflict.
//
// Without a secret, Options.Key may turn encryption on while the node runs; see package memberkey.
//
// If a member restarts at another address before any node has noticed its death, memberlist reports
// a conflict, and Members reports Moved. Gossip uses the new address once the old one is dead.
//
// A dead node is detected in these steps (for about ten nodes; memberlist stretches the times with
// the logarithm of more):
//
//	0 - 400 ms   until another node probes the dead node (probeInterval)
//	400 ms       for that probe: direct for 200 ms (probeTimeout), then through others and over TCP
//	1.2 s        of suspicion, in which the node may refute it (suspicionMult x probeInterval); twice that
//	             while no other node shares the suspicion
//
// So a dead node is mostly detected after 1.6 to 2 s. A node that is unreachable for half a second
// is not declared dead, because it still hears the suspicion and refutes it. After a longer outage
// it may be dead for a moment until it refutes that. Once in some thousand suspicions memberlist
// loses the refutation (hashicorp/memberlist#263). Then the node is dead until it is asked to join
// again. A node that is slow itself trusts its own suspicions less (memberlist's awareness).
//
// A dead member is asked to join again every rejoinEvery, until it answers or is forgotten.
// Memberlist itself never asks dead nodes again, so two halves of a healed network would stay
// separate. Seeds are asked while the node is alone or misses other nodes. Their names are resolved
// each time.
//
// One goroutine calls Events, without any lock held. If a node changes several times between two
// rounds of that goroutine, only the latest change is reported. So Alive may follow Alive without
// the Dead in between.
//
// # Tracker
//
// Gossip alone is slow and hides suspicions. A connection alone cannot distinguish a slow peer from
// a dead one. Tracker combines both; its comment contains the table of states. It is a pure state
// machine that gets the time with each event. Reading a state or a latency takes no lock.
package gossip
