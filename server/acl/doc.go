// Package acl implements the users of Redis 7.2: their rules, passwords and rights.
//
// A User is immutable. Users.Set makes the next one from the rules of ACL SETUSER. A user has one
// or more selectors, and may run a command if one Selector allows the command with all its keys and
// channels. Package command knows which arguments these are.
//
// Users holds the current users of a node. A change goes to the cluster's registry as a list of rules,
// and comes back from there on every node. A connection holds an Account, which always points to the
// current User. So a check takes no lock, and one atomic load recognizes a user without restrictions.
//
// The passwords of the default user are those that rules gave it, and those of the node's
// configuration. A rule that removes a configured password records it as revoked. A rule that removes
// all passwords makes every node revoke its own.
//
// Errors have the texts of Redis. Any number of goroutines may use all types.
package acl
