// Package retry completes the writes of this node's clients after the node that ran them has failed.
//
// # The life of a lost write
//
// A client of node A has sent INCR, and its soft primary B has died or is silent:
//
//	A      package writes hands the request to Take, with its name
//	A→C    an inquiry, which travels like any write of the key, to the next soft primary
//	C→A    the versions that a quorum holds
//	A→all  if one of them is later than the name: which links of the key do you have?
//	A      lineage.Judge decides. The client gets the reply of B, or the command runs again, or it times out
//
// The lost writes of one key share their inquiries, and are a case. A write has at most two attempts.
//
// # Strict keys
//
// Every write is retried, and takes effect once. The inquiry writes the record again in the present term, even
// that of an absent key. So a version that only B has is replaced for good. The record also bars the name, in case
// B lives and has not begun the write yet.
//
// A transaction signs the key of its request, or a marker if it has not written that key, and A asks about both. The
// journal gives the signed key a version exactly if all effects count. A transaction that cannot promise this asks A to
// waive the retry before it commits.
//
// With a replicated log, a write signs its entry. The inquiry looks at the tail of the log, and bars the name by an entry of its
// own; see package replog.
//
// # The default mode
//
// Nothing revokes the first attempt, which may come back with B's disk. So only assignments are retried
// (op.Op.Idempotent). The second attempt hides all events up to the inquiry. It is refused if one of them has
// arrived since, and another inquiry follows.
//
// The inquiry needs a quorum, also for a write at the level one.
//
// A write with a context and the renewal of a TTL hide nothing, because they must keep the values of other clients.
//
// # Order
//
// The writes of a pipeline run again one after the other. A write does not run again if a later one of its client
// to that key has, or may have, taken effect.
package retry
