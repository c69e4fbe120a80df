// Package memberkey lets a password keep strangers out of a cluster that has no cluster.secret.
//
// The founder of a cluster draws a random key, and every member keeps it in its directory. Once a
// member requires a login, the key is in force: it takes the place of the secret in gossip and in
// connections. Until then messages are those of a cluster without a key. Passwords are needed only
// to get the key. So members may have different ones, and may be down while they change.
//
// # The life of a joining node
//
//  1. A node with a password admits no other node while it has no cluster (Closed).
//  2. It makes an exchange with each seed (Ask, Answer). Both sides prove a password, and a member
//     hands out the key.
//  3. If no seed is a member, all seeds agree on the lowest of their random proposals (Agree).
//  4. The node saves the key before its first ring (Enter).
//
// A cluster that an earlier release founded has no key, because its members would not get one in
// time. With a password it admits no new node (Missing, Keyless). A member draws a key as soon as it is the only one.
//
// # Invariants
//
// A member never changes its key, and a key stays in force until the process ends. A node that
// answers reveals nothing by which a password could be guessed. A member with a key never proves a
// password, because a stranger may listen at the address of a member that is down.
//
// Any number of goroutines may use a Key.
package memberkey
