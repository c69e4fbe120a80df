// Package nodestate has what a node knows between requests. Gossip, anti-entropy and the settings keep it current,
// and requests consult it. It runs no request, and calls no layer that does.
//
//	its settings    options.go levels.go
//	the cluster     view.go peers.go reach_wait.go primary.go leader.go
//	its own copies  trust.go lead.go strict.go journal.go bypass.go incarnation.go foreign.go health.go
//	its messages    send.go sending.go hint.go
//	its reports     change.go hot.go metrics.go
//
// State that only one layer needs belongs to that layer. All methods of Node may be called concurrently.
//
// # Invariants
//
// A change ends once, and a node never returns to its own incarnation in a partition whose records it has lost.
package nodestate
