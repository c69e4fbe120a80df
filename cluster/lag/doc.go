// Package lag finds out how far each data centre is behind: the age of the oldest write that it may lack.
//
// # Marks
//
// A mark of a member for a data centre is a time. Every write that the member has run and acknowledged before it is
// on a replica in that data centre. That stays true, so marks only rise, and nodes pass them on (marks.go). The lag
// of a data centre is the age of the lowest mark of the members outside of it. The mark of a member that is down
// does not move, because it may have writes that nobody else has.
//
// A node raises its own mark to the oldest write in its outbox or its replicated logs. It does so only once the hints
// of that moment are delivered, because older writes may have become hints.
//
// # Doubts
//
// Sometimes a write has neither: a hint was dropped, or a process has ended with its outbox. A new data centre has
// not been sent the old writes at all. The mark then stands still until the partitions in doubt have had a
// complete comparison. The marks of a member that has left the ring count until then, too. It
// has taken its copies along, so the lag of its own data centre is not known meanwhile.
//
// # Messages
//
// A published message waits until the data centre of its subscriber can read the writes before it. Readable says
// when that is.
//
// # Invariant
//
// The lag is never too low. Nodes exchange ages, and count them from the time of their question, so neither clock
// skew nor a slow answer lowers it. A replica that loses what it has stored is not covered.
//
// A node whose ring has one data centre sends nothing. All methods may be called concurrently.
package lag
