// Package clearance knows which members a replica has to ask before it collects tombstones.
//
// No horizon of a partition may move while any node keeps a write that the replicas lack, as a hint or
// a foreign record. Only the neighbours of the partition take such writes (ring.Neighbours). But any
// other member may have some left: from an earlier ring, or from a release whose fallbacks were not
// bounded. So a member is asked like a neighbour until it is cleared of the partition, and its death
// afterwards holds up nothing there.
//
// # The life of a clearance
//
// After a new ring or connection, a replica surveys the members that are not cleared. A member clears
// itself by a ring if
//
//   - it goes by that ring, and is no neighbour in it;
//   - its upgrade is final, so that it never again runs a release that takes writes for any partition;
//   - the writes that it began by earlier rings have ended, and it keeps nothing of the partition.
//
// A clearance passes on to the next ring, unless the member is a neighbour there. It ends when this node
// skips a ring, in which the member may have been one, and with the process. For a member that is down,
// the replica then asks the other replicas, and takes over their clearance by the same ring. If none has
// one, the member holds up the partition until it is back or removed.
//
// # A ring that is out of date
//
// A newer ring may have neighbours that this node takes for cleared. A majority of the voters has
// accepted that ring. So clearances count only while this node is connected to such a majority, which has
// said on these connections that it has no newer ring. A ring that is chosen afterwards is sent to this
// node, and the writes by it are younger than any horizon that it can miss.
//
// All methods of Book may be called concurrently.
package clearance
