// Package registry keeps a small map from names to values on every node, and does not interpret them. One
// registry has the users of a cluster, one its functions, one its strict prefixes, and one its shared settings.
// Nodes read their own copy, so a login needs no other node.
//
// # The life of a change
//
//  1. Registry.Change exchanges entries with all members. Without a majority of the voters it changes nothing.
//  2. The caller's function computes the new values.
//  3. The arbiter, the answering voter with the lowest ID, takes them unless it has a newer version
//     of one of them. In that case the change begins again.
//  4. All members get the new entries. The change succeeds if a majority has them on disk.
//
// # Invariants
//
// Of two entries with one name, the later version wins, so copies converge in any order. A deletion is
// an entry too, and stays for ever: not even an old backup brings a user back.
//
// Majorities meet, so a change builds on every change that succeeded before it began. Concurrent
// changes of one name build on each other if they have the same arbiter. Otherwise the later one wins.
//
// Two nodes exchange entries before requests use their connection (Greet), and repeat that until both have the
// same digest. A joining node copies the registry before it gets a ring, and Spread precedes the vote of one that has
// waited without data. After a pause of its process, a node asks a majority before it serves clients (Recovery).
//
// Any number of goroutines may use a Registry.
package registry
