// Package liveness has the rule by which a node decides whether another one is dead or only slow, and all its
// thresholds. It has no clock and sends nothing.
//
// A doubt may make a request wait, or add a read. Only two verdicts move a primary, ask a fallback or end a request:
// lost and degraded. Both profiles use this table:
//
//	a peer is  when                                    requests
//	heard      it answers                              wait for it beyond their timeouts, up to Limit
//	quiet      it is silent for QuietAfter             new writes wait at their own node; reads also ask another replica
//	lost       no connection, or silent for LostAfter  fail over
//	degraded   most of its judges agree                go elsewhere; it returns the writes that it holds
//
// Silence is the time since a peer's last answer of any kind, while one is due. Package ping measures it, and leaves
// out the time in which this process did not run. Package health has the judges.
//
// Each node judges a silent peer by itself. A request that stores nothing ends with the verdict lost. Any other one
// waits for the end of its lease, which counts from its sending.
//
// A timeout that a client has set, or that an operator has lowered, is never prolonged for silence. Such a request may
// end before any verdict, so it asks fallbacks when only LastChance is left.
//
// # Support
//
// A node reports on itself, and never judges itself. Its answer to a ping says how late its timers fire, and how long its
// disk takes. The answer also states the node's patience with the asker, its Support, much as the store liveness of
// CockroachDB does. A loaded peer gets long support if a second node was late too, so that load on many
// makes no node lost. A degraded peer gets none for one lease, so that the others can give up their requests to it without its bad link.
//
// A node relies on that support twice. It begins a forwarded write only while the sender cannot have given it up
// (quorum.Lease). And it gives up its leads only after a pause in which a peer can have found it lost.
//
// For example, B pauses for a second while it has a write of A. After 250 ms, A holds its new writes for B. After
// 750 ms, A sends them all to C. When B runs again, it finds a gap of more than 600 ms. It refuses the old write, and
// asks C for the lead before its next one.
package liveness
