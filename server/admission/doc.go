// Package admission decides when the commands of clients may begin. While a node makes progress, load that it
// cannot finish in time waits in the clients' sockets, where it costs nothing and no timeout runs.
//
// A Gate counts the Cost of the commands under way, and keeps it within a window. Each connection has a Client:
//
//	Ask ── true ──▶ Begin ── the reply ──▶ End
//	 │                ▲
//	 false: it waits, and then Wake is called
//
// A client calls Pass when it has no more commands for now.
//
// The gate refuses nothing, and knows no cause of slowness. A slow disk, a slow peer and dear commands all show
// as work that stays under way.
//
// # The window
//
// At the end of each period the gate looks at the work that has been under way for all of it, which is late:
//
//	if                                             the window
//	an eighth of the window or more is late        shrinks by half of the late work
//	clients waited, and a window of work ended     grows by half
//	no late work has ended for a while             stays; that work does not count until it moves
//
// While clients wait and little is late, the window also grows within a period, to half of the work that has begun
// and ended in it.
//
// So a command takes about a period, however many clients there are. Work that does not move waits for a failed
// node or a long script, and has its timeout. But if the work that takes its place is late too, all is slow, and more
// work would make that last. So the gate then waits twice as long before it leaves out more. It does the same after such
// work has moved after all: one slow node among quick ones must not get more and more.
//
// A node under a limit of processor time answers late, however little it is asked. A smaller window would only leave it
// idle. So periods are longer while pings are slow.
//
// A write that waits for a slow disk is not late either: a smaller window would only let fewer writes share each flush.
// So a period follows the present time of a flush. The bounds of the window do not, because load lengthens flushes.
//
// A pipeline that runs step by step takes many round trips, even between idle nodes. A smaller window would not
// shorten it, and would leave each message alone in its packet. So each step that ends Postpones the later ones. They
// keep their room in the window, and are late only if a step is. While clients give up, the whole time counts.
//
// # Keys that would hold up others
//
// A window protects what all keys share. Work that waits for its own key would only fill it. So a Lane has several
// gates, and each command asks at one of them:
//
//	the command is on                          its gate
//	keys that the caller knows as unavailable  one for all such keys
//	a hot slot                                 one for that slot
//	any other key                              the common one
//
// A command that turns out to wait only for time to pass Ends early. The commands behind it count as unavailable.
//
// A slot becomes hot when clients wait behind late work, and the slot has half of the commands under way.
//
// # Fairness
//
// Waiting clients get credit for a quantum of work each, by fair queueing. A client that wants little and has had
// little comes first, so a light client passes all pipelines.
//
// # Clients that give up
//
// A long queue would give each client its turn just before it gives up, so all work would be in vain. So a gate notes
// after what time waiting clients leave. While they do, a client is stale from a third of that patience on, and the
// others pass it. At twice the patience it has shown that it stays, and goes first.
//
// The window has a least size, because some delays do not depend on it. But work that takes half of the patience is
// in vain, so such work lowers that size for a while.
//
// A client that gives up connects again, and its TLS handshake costs more than its commands. So the caller begins only
// one handshake in a period meanwhile; see Lane.NewcomerPause.
//
// # Invariants
//
// No client waits while the window has room. A gate without work and clients has no timer.
//
// All methods of a Lane and of a Gate may be called concurrently. A Client belongs to one goroutine at a time.
package admission
