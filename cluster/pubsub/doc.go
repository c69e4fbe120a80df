// Package pubsub brings notices to the nodes whose clients wait for them: published messages,
// keyspace events, changes of cached keys, and writes to keys on which clients block. Nodes also
// hold deposits for each other: the elements that are on their way to such clients.
//
// # Interest
//
// Each node has a Hub. It tells all other nodes the topics in which its clients are interested, and
// how many clients. So every node knows the interest of the whole cluster. A notice goes only to
// nodes that want it, and Publish counts its receivers without a round trip. Sync waits until the
// other nodes know this node's interest.
//
// A process that has just started or joined knows no interest. So it first meets the other members
// (Meet), and runs no command and no write of another node until it has heard them.
//
// # The life of a message
//
//	A    Subscribe "news", then Sync
//	A→B  interest: one subscriber of "news"; probe
//	B→A  ack. A confirms the subscription to its client
//	B    Publish "news": delivers to its own subscribers, and counts those of A
//	B→A  message. A delivers to its subscribers
//
// # Streams
//
// The notices from one node to another form a stream on the foreground connection. They arrive in
// order and at most once. After a loss the stream begins anew with
// the sender's whole interest, and Cache.Reset reports that changes may have been missed.
//
// Messages for subscribers outlast that. Their sender keeps them in its outbox (outbox.go), and the receiver asks
// it to resume at the last one that it has taken (resume.go). Subscribers that may have missed a message that the
// outbox has lost are closed, and no others (gap.go). So are
// those of a node to which a process has still owed messages at its end (debt.go). The streams between two nodes
// whose link is cut go through a third one (detour.go). However late a message comes, no subscription that is younger
// gets it (date.go).
//
// A node that falls behind makes the hub Congested, so that publishers wait. A node that is lost, or does not
// answer for silentAfter, delays nobody; notices for it are dropped at maxBehind.
//
// A message for another data centre with its own primaries enters the stream only when that data centre
// can read the earlier writes of this one (delay.go). Its publisher does not wait for that.
//
// # Concurrency
//
// All methods may be called concurrently. Only Deposit, Redeem, AwaitDelayed and those with a context block.
// Notices leave at the end of the caller's turn. Subscribers, the Cache and callbacks may be called under the
// hub's locks and under the lock of a key. They must not block, and must not call the hub.
package pubsub
