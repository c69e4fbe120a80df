// Package configured reconciles a node's configuration with the users, passwords and settings that its cluster stores.
// All three follow one rule: the newest change wins. Function decide has that rule, and no other code writes a
// configured value to the cluster.
//
// # The life of an edit
//
//  1. A node remembers each entry of its configuration from one start to the next. An entry that differs is an edit.
//  2. The node gets all changes that a majority has, and decides whether the edit is newer than the stored value.
//  3. If so, it replaces that value for all nodes. The cluster notes the edit, so it counts once, however many files have it.
//  4. Once all members have configured the value, it is final: former passwords end, and an override is no longer one.
//
// # Invariants
//
// A start with an unchanged configuration changes nothing that is stored. Neither does a node without a memory, as
// with a new directory. Both only add the users that the cluster has never had.
//
// Any number of goroutines may use a Keeper.
package configured
