// Package removal removes members that have been dead for Options.After, if that loses no
// acknowledged write.
//
// # Why no write is lost
//
// An acknowledged write is on W nodes. With fallbacks they may be any W members. So the living
// members have the write if fewer than W members are unaccounted for. An absent member is accounted
// for if a living replica has its receipt. A replica that has lost data is unaccounted for.
//
// # Receipts (handover.go, greeting.go, receipts.go)
//
// A node that stops in order takes no more writes, and sends each replica what it lacks. Each
// replica then stores a receipt with the partitions that it got.
//
// A receipt is void once its node takes writes again. So a node that starts greets the members with
// an empty receipt of a later time, and only the latest receipts count. Requests use none of its
// connections until half of the voters have stored the greeting. Every majority contains one of
// them. The same rule keeps two removed nodes that return together from serving their old ring.
//
// # A removal (remover.go, decide.go)
//
// Every node counts how long each member is dead (absence.go). The first living voter acts:
//
//  1. Survey: each living member names the members that are overdue there, its whole copies, and
//     its receipts.
//  2. decide picks one member, or says why none may go.
//  3. Spread: each living member sends the living replicas what they lack. A write that the dead
//     member helped to acknowledge may have one copy left, and the next removal assumes W.
//  4. The node surveys and decides again, and changes the ring, unless another plan came between.
//     Package transfer fills the new replicas.
//
// A removed node may only be cut off. It has stopped to answer alone by then (lease.go).
//
// Two nodes that both act do no harm, because the register of the ring orders their changes.
//
// Messages are JSON: they are rare, and may gain fields. All methods may be called concurrently.
package removal
