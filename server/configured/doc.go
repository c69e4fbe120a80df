// Package configured reconciles the configurations of nodes with the users, passwords and settings that their cluster
// stores. All three follow one rule: when a majority of the voters has configured another value than before, that
// replaces the stored one. Function decide has that rule, and no other code writes a configured value to the cluster.
//
// # The life of an edit
//
//  1. A node that starts asks the voters what they have configured. It asks again while silent ones could decide.
//  2. Without a majority its value changes nothing. Only a new password is valid beside the others (offer.go).
//  3. The node that finds a new majority replaces the stored value. It notes that in the cluster's memo, so the
//     edit counts once, and a later command stays.
//  4. Once all members have configured the value, it is final: former passwords end, and an override is no longer one.
//     Passwords do not wait for dead members.
//  5. A user that the last configuration drops is deleted (dropped.go).
//
// # Invariants
//
// A minority changes no stored value. It only adds the users that the cluster has never had. Of a user, only the voters
// that configure it count. New disks and restores bring back no value that an edit has replaced.
//
// Any number of goroutines may use a Keeper.
package configured
