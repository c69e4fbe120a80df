// Package stream reads and edits a stream in the working copy of a collection. Its elements merge like all
// others, so both sides of a network partition can add entries, and a copy can have holes.
//
// # Layout
//
// A key begins with the type, and with one of five sections:
//
//	tip       0 | writer                last ID, entries added, highest deleted ID
//	group     1 | group                 start, last delivered ID, entries read, spans
//	consumer  2 | group | name          when it was seen, and when it last got an entry
//	pending   3 | group | ID | writer   consumer, time and count of deliveries, dot of the entry, 1 if released
//	entry     4 | writer | ID | prev    the fields
//
// A writer is one incarnation's series of entries, in which IDs and dots rise together. Its name is a dot in
// 12 bytes. Prev is the ID of the writer's previous entry. It is in the key, so a tombstone keeps it. A span
// is a range of one writer's IDs that a group has passed. Tips come first and entries last, so that XADD
// changes only the two ends that a large collection keeps in its head.
//
// An event is complete if nothing earlier of its incarnation can still arrive (collection.Copy.IsComplete).
//
// # Rules
//
//  1. Lanes keep IDs unique. Nodes that may write at the same time take their sequence numbers from
//     different ranges. A healthy cluster uses lane 0, and so gives the IDs of Redis.
//  2. Tips keep IDs rising, and an empty stream alive. An incarnation without a tip begins a new writer.
//  3. Removing the first entry of an incarnation raises the context Trimmed, if that entry is complete.
//     Any other removal leaves a tombstone. The context Acked replaces the tombstones of pending elements.
//  4. A group gets the entries above its start that no span has. Each adds the span (prev, ID]. So a
//     missing entry leaves a gap, and the group gets it when it arrives.
//  5. A gap without entries closes when the element after it is complete, or when tombstones fill it.
//  6. Concurrent values of a group join: the union of the spans, and the lowest start. Programs answer
//     NOGROUP by creating the group again at $.
//  7. Absent is not removed. An entry stays pending until its removal is known.
//  8. MINID spares late entries: those below a group's last delivered ID that the group has yet to get.
//  9. A write from another data centre is merged only after those that it builds on (LeavesGap). The writers
//     of a data centre follow each other in the order of their IDs: a primary that returns begins a new one.
//
// # Copies
//
// Items is the stream in the shape of Redis: one series of entries, and one cursor for each group. Load makes
// a stream of that. Raw elements are never copied, because their new dots would break rule 3.
//
// A Stream lives for one command. Like the methods of its working copy, its methods abort on errors.
package stream
