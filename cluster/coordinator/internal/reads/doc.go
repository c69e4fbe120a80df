// Package reads reads R replicas and repairs those that are behind. It is also the replica's side of all requests:
// it answers the reads of other nodes (answer.go), and merges the objects that they send (merge.go).
//
// It calls the layers above only through Writes, Transactions and WriteReader.
//
// # The life of a read
//
// At a replica, most reads run on the local copy, and one Sync for each peer and turn validates them
// (sync.go). A read waits for a flush only if its key's class has an unflushed write (sync_flush.go).
// All other reads ask about their key.
//
// The coordinator reads the local copy if it has one, asks as many more replicas as R needs, and merges
// the answers. A replica that holds what the coordinator holds answers Same, and sends no object. When
// R+W>N, replicas that are behind are repaired before the client gets its answer, so that a later quorum
// read never returns an older value. A coordinator without a copy gets one record, and digests of the
// others (read_digest.go).
//
//	state           it waits for                                     next
//	collecting      answers of replicas, the local copy              collecting awaiting-ring awaiting-reach repairing done
//	awaiting-ring   a node that works by another ring                collecting awaiting-ring awaiting-reach repairing done
//	awaiting-reach  news about which nodes are up                    collecting awaiting-ring awaiting-reach repairing done
//	repairing       acknowledgements of the merged object            collecting awaiting-ring awaiting-reach repairing done
//
// A replica may have got something since it answered. It says so when it is repaired, and the answers are
// merged again (mergeAgain). If a replica is late, one more is asked, within a budget (hedge). The local
// copy is a replica like the others when it is on a slow disk. If it is damaged, other replicas answer. A
// replica that may have lost writes counts only if no better copy can be reached (read_doubt.go).
//
// Replicas are asked in the order of the preference list, so that the last of them keep their memory for
// other keys. Reads of a hot key rotate over its replicas (read_hot.go). Where two reads need not meet,
// each node keeps to one replica, and different nodes to different ones.
//
// # Damaged records
//
// A replica that finds its record of a key damaged replaces it by what the other replicas hold
// (recordRepair). It reads as many of them as it takes to meet every acknowledged write without its own
// copy, and merges. A write waits for that, and so does an object that another node sends. Merging them
// into nothing would make a record that can be read, and lacks what was acknowledged before. When too few
// of the others answer, the request ends with their error and the record stays damaged.
//
// # Invariants
//
// A read makes only the transitions of its table, and a write leaves the barrier of Sync once.
package reads
