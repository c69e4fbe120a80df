// Package member is a node as a member of the ring: how it joins, which ring it goes by, how the
// ring changes, and which nodes it admits. The other parts of the node read the ring from a View.
// This package knows them only as Data.
//
//	joiner, founder, reclaimer   bring a node without a ring into one
//	adder, freeze                add other nodes that ask to join
//	register                     decides with the other voters which ring is next
//	fetcher, announcer           spread rings, and tell the ring where this node is
//	admission, fence, rollback   refuse nodes that have no part, old incarnations and old directories
//
// The node calls View.Open, Open, Resume, ResumeFreeze, SetTransport, StartGossip, Start and Join in
// this order, and at its end Leave and Last.
//
// # The life of a ring
//
// A majority of the voters of a ring decides which ring is next (register, package consensus).
// Change is the only way to change the ring. A ring that was chosen is sent to all members (adopt).
// Gossip carries the generation and the epoch of every node's ring, and a node that hears of higher
// ones fetches that ring (fetcher).
//
// Any member adds a node that asks to join (adder). While no member holds data, every member
// promises that and refuses writes (freeze), and the table of the new ring holds at once. A member
// that is away may hold data, so partitions move then. With cluster.auto_join = false the new node
// becomes a member that holds nothing and has no vote. So does a node that would double the
// partitions by accident (add_standby.go).
//
// A node keeps telling the ring its incarnation and its addresses (announcer). Gossip and every
// handshake refuse a node that is not in the ring, or was declared dead, with the reason. The
// process of that node then ends (ErrNoPart).
package member
