// Package vclock defines the object that a replica stores for a key, and how replicas converge. An
// object is a dotted version vector set (Preguiça, Baquero, Almeida et al., Dotted Version Vectors,
// 2010) over hybrid logical clocks.
//
// # An example
//
// Two coordinators, of incarnations A and B, write a key while they cannot reach each other. Later
// a client reads both values and writes their union:
//
//	A: SET k 1             context {A:10}       siblings (A,10) "1"
//	B: SET k 2             context {B:12}       siblings (B,12) "2"
//	merged anywhere        context {A:10 B:12}  siblings (A,10) "1", (B,12) "2"
//	A: VCLOCK SET k 1+2    context {A:15 B:12}  siblings (A,15) "1+2"
//
// A plain GET of the merged object returns "2", the newest sibling, and removes nothing. A replica
// that still has (A,10) "1" merges the last object and drops that value: the context {A:15 B:12}
// covers the dot (A,10), but the object has no such sibling. A dot that is covered and absent was
// replaced.
//
// # The context of a client
//
// A write with a context returns a new context for the client's next write. It covers everything
// that the given one covered, and the new event. Suppose another client, without a context, writes
// at A. It gets the event (A,20) alone, not all events of A:
//
//	A: VCLOCK SET k "" 3   context {A:20 B:12}  siblings (A,15) "1+2", (A,20) "3"
//	the client's           context {} +(A,20)
//
// Clients' contexts contain such exact dots. An object contains one for as long as it has not
// received the event that the client replaced. See dots.go.
//
// # Invariants
//
//   - Siblings are always sent whole. A context never claims an event whose value the object's
//     history has not held, except by its floor. So a node issues a dot only under the key's lock, after reading the
//     stored object.
//   - A node that may have lost stored objects which it had sent to others takes a new incarnation
//     before it writes. A node that has dropped data it kept for others, or has lost or given away
//     its local copy of a partition, takes a new incarnation for that partition.
//   - A dot is later than everything that its event has seen; Update refuses others. Therefore the
//     newest event of all is a sibling of every merge that contains it, and a merge of values is
//     never empty.
//   - A client's context covers no more than the client has seen. It may cover less.
//   - Only write events bound the context. Merge is a pure union, and therefore commutative,
//     associative and idempotent. Every path between replicas uses Merge and nothing else.
//   - Equal objects have equal encodings, so replicas compare digests.
//
// # Counters
//
// Each node's increments of a key are one sibling of kind Counter, which the node's next increment
// replaces. Value adds the counters to the last value that is not a counter. Increments at different
// nodes never replace each other.
//
// A SET replaces all counters that it has seen. But their nodes may go on, and so repeat their sums.
// The SET therefore notes those sums as spent (Notes), and Value subtracts them:
//
//	A: INCRBY k 1000       (A,10) +1000 since 10
//	B: SET k 0             (B,20) "0" spent (A,10) 1000
//	A: INCR k              (A,21) +1001 since 10
//	merged anywhere        0 + 1001 - 1000
//
// Once A has seen the SET, its next counter has a later beginning, and nothing is subtracted. So a
// value is the last reset, plus the increments that no reset has seen. An event inherits the spent sums
// of the siblings that it has seen, until the horizon passes them and no counter continues them.
//
// Increments with fractions are summed as exact decimal numbers, by the same rules (fractions.go).
//
// # Deadlines
//
// The deadline of the newest sibling holds, unless the siblings have timers (Rules.Distant). A timer is
// the event that has set a deadline. An event notes its timer and those that it has replaced, so a
// reader can tell a shortened deadline from a concurrent one. The latest deadline that nobody has
// replaced holds. A value that was written after it, without knowing it, begins anew.
//
// Only an event that asks for it takes a deadline from a concurrent one (Rules.KeepsDeadlines). A removal is no
// timer. It makes the deadline of a collection void, and then the edits that it has not seen say which one holds:
//
//	A: HSET k f 1, EXPIRE k 60   siblings (A,11) edit, 60 by timer (A,10)   expiry (A,10) 60
//	B: DEL k                     siblings (B,12) tombstone                  expiry (B,12) void
//	merged anywhere              both siblings                              expiry (B,12) void: f ends with 60
//
// A string or a collection that is written without a deadline ends the timers that its writer has seen, and
// yields to all others. So a key that begins anew does not get its old deadline back.
//
// # Renewals
//
// EXPIRE writes no value, so it must change neither the values nor what a client's context covers. Its event is a
// renewal: it repeats the string that GET shows, and notes the write of that string as its origin. The other values
// keep their dots, and get the deadline with the renewal as their timer:
//
//	two clients write      siblings (A,10) "apples", (A,11) "pears"
//	A: EXPIRE k 60         siblings (A,10) "apples" 60 by timer (A,12), (A,12) "pears" 60 from (A,11)
//
// A client's context covers a renewal if it covers the origin. Merge marks a renewal as outdated if the other side has
// replaced the origin by a write. Its deadline still counts then, but its value does not.
//
// # Hiding
//
// Some versions are cumulative: a counter, a HyperLogLog, a chunk or a field with a new deadline repeats
// what was there before. A node that fails may have stored one and not sent it. When it returns, that
// version would bring back all that a SET or DEL has removed meanwhile.
//
// So a write that takes something from a cumulative value hides all older events, if its partition is
// unsettled. It raises the floor of its context to its own time (Object.Hide):
//
//	A: INCR k, not sent    context {A:11}            siblings (A,11) +1000001
//	B: SET k 0             context floor 19 {B:20}   siblings (B,20) "0"
//	merged anywhere        context floor 19 {B:20}   siblings (B,20) "0"
//
// That is the result of the two writes in the order of their times. Merge and the encoding know nothing
// of it. If the node goes on incrementing after such a SET, all that the SET has not seen counts again.
//
// # Collections
//
// Each element of a hash, set, sorted set or list is an object of its own (Elements). Every write to
// a collection also leaves a sibling of kind Edit, so the key's context covers all its elements. That
// context removes no element, which is why any selection of elements can be sent and merged: a part.
// An element is removed by its own tombstone, or by Collection.Cleared.
//
// Replicas that have merged the same parts show the same elements. They may differ in tombstones
// and contexts that Cleared has made redundant, until they exchange those elements.
//
// # Strict objects
//
// An object with a term (Strict) has one writer at a time. Merge keeps the later of two whole, by term
// and then by time, so it stays commutative, associative and idempotent.
//
// # Bounded contexts
//
// A write event that leaves more than MaxEntries entries drops the oldest, and raises the context's
// floor to it. Events at or below the floor count as seen, so no replaced value comes back. The
// price is an unseen value that is older than the floor, and so older than 32 later writers of the
// same key. It loses to the newer values without becoming their sibling.
package vclock
