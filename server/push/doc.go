// Package push keeps what clients get without asking: the messages of their subscriptions, and the
// invalidations of keys that they cache.
//
// A node has one Broker, and each connection a Client. Any goroutine may put an item into a client's
// inbox. The first item wakes the connection's event loop, which moves the items to its output with
// Drain. All subscribers of a message share its memory until then. A client whose unread items
// exceed the limit IsBroken, and its connection must be closed. So is a subscriber that may have missed a
// message of another node.
//
// # Tracking
//
// The broker notes a key before the client's read of it begins. So each write that the read does not
// see finds the key in the table. The connection sends invalidations after the replies to the
// commands that are under way. So an invalidation never precedes the value that it is about.
//
// # Concurrency
//
// The goroutine that runs a connection's commands calls the methods of its Client; any goroutine may
// call Info. The order of locks is: the hub's, Broker.mu, Client.mu.
package push
