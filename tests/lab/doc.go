// Package lab runs real processes for tests and benchmarks. Server is any process, such as Redis, and
// Node one of kvstore. FreeAddresses picks their ports, and Conn is their client. Package process wraps
// these for tests that fail at the first error.
//
// On Linux, lab also creates a network inside this machine, for tests under faults. Each host is a
// network namespace, and the test controls the switch that connects them.
//
// # The switch
//
// Each host has one interface, a TAP device whose other end belongs to the test program. The switch
// delivers, delays or drops each frame according to the rule for its sender and receiver. So a test
// can cut a link in one or both directions, or make it slow and lossy, at any time.
//
// A cut link drops packets silently, like a broken switch, and does not reject them. A delay
// without jitter keeps the order, like a long line. The switch counts the bytes of each link
// (Sent). Neighbour entries are permanent, so no ARP request reveals a cut to a host.
//
// The network needs only the kernel module tun and the program ip.
//
// # The program
//
// Enter restarts the program in its own network and mount namespaces, and in a user namespace if it
// does not run as root. All interfaces and mounts made there disappear when the program ends, for
// whatever reason. Server processes die with it. The program itself is also a host, on which the
// clients run. Its connections pass the switch.
//
// Net, Host, Server and Node are safe for concurrent use, but only one goroutine at a time may
// start or stop a Server or Node. A Conn belongs to one goroutine.
package lab
