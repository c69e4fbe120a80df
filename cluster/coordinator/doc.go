// Package coordinator runs requests. It brings one operation on one key to the key's soft primary and
// replicas, counts their answers, and completes the request.
//
// A request is a small state machine. Submit, messages, lost connections and timers move it, on
// whichever goroutine they come. The package has one goroutine of its own, which turns the wheel of the
// timers, and one for each transaction that waits. All methods of Coordinator may be called concurrently.
//
// # The life of a write
//
// With N=3 and W=2, a client of node A writes a key whose preference list is B, C, A:
//
//	A  Submit: B is the first replica that can be reached, so it is the soft primary
//	A→B Write: the command itself
//	B  under the key's lock: read, run the operation, make the version, store
//	B→C Replicate: the object.  B→A Replicate: the object and the client's reply
//	A  merges; its copy and B's are two, so it answers its client here
//	C→B, A→B ReplicateAck
//
// If A is no replica, B sends a WriteReply after C's acknowledgement. If A is the soft primary, it
// answers its client after the first acknowledgement.
//
// A soft primary whose disk refuses writes has written nothing. A then sends the write to the next
// replica, to each once, and in sloppy mode to fallbacks.
//
// At the soft primary a write is in one of these states:
//
//	state           it waits for                                         next
//	applying        the key's lock, an earlier write, the disk           applying repairing awaiting-reach leading electing reading confirming replicating done
//	repairing       other replicas, to replace a damaged local record    applying done
//	awaiting-reach  news about which nodes are up                        applying done
//	leading         the partition's lead, or the node that has it        applying leading done
//	electing        a term, or the journal, for a strict key             applying done
//	reading         a quorum, before the operation runs                  applying done
//	confirming      a quorum that holds the value which the reply tells  applying done
//	replicating     acknowledgements of the stored object                applying done
//
// A runner runs its operation, and a replication sends the object and counts the acknowledgements. Each
// partition of a transaction has both, too.
//
// A write applies again when the partition has changed, when it has read what it needed, or when a
// replica holds something that the write has not seen (see below).
//
// # The life of a read
//
// At a replica, most reads run on the local copy, and one Sync for each peer and turn validates them
// (sync.go). All other reads ask about their key.
//
// The coordinator reads the local copy if it has one, asks as many more replicas as R needs, and merges
// the answers. A replica that holds what the coordinator holds answers Same, and sends no object. When
// R+W>N, replicas that are behind are repaired before the client gets its answer, so that a later quorum
// read never returns an older value.
//
//	state           it waits for                                     next
//	collecting      answers of replicas, the local copy              collecting awaiting-ring awaiting-reach repairing done
//	awaiting-ring   a node that works by another ring                collecting awaiting-ring awaiting-reach repairing done
//	awaiting-reach  news about which nodes are up                    collecting awaiting-ring awaiting-reach repairing done
//	repairing       acknowledgements of the merged object            collecting awaiting-ring awaiting-reach repairing done
//
// A replica may have got something since it answered. It says so when it is repaired, and the answers are
// merged again (mergeAgain). If a replica is late, one more is asked, within a budget (hedge). The local
// copy is a replica like the others when it is on a slow disk. If it is damaged, other replicas answer.
//
// Replicas are asked in the order of the preference list, so that the last of them keep their memory for
// other keys. Reads of a hot key rotate over its replicas (read_hot.go). Where two reads need not meet,
// each node keeps to one replica, and different nodes to different ones.
//
// # Order of writes
//
// Writes of one client to one key take effect in the order in which it sent them. On the way to the soft
// primary a write may follow another one only on the same path (write_order.go). At the soft primary a
// write that needs more than one run holds its key, and later writes wait in a queue (write_queue.go).
//
// # Hot keys
//
// The writes of a key that is written repeatedly wait in its queue until the turn ends (gather.go). Waiting
// writes then run like the steps of one transaction, and share a record and a message (gather_run.go). That
// includes transactions and scripts on that key alone. The replies for another replica travel with the object.
//
// A run without effect on such a key does not enter the state confirming. A batch repeats it, and sends a
// digest. Later writes may have run by the time that a replica shows a missed version, so it ends in ErrTimeout.
//
// # Collections
//
// A small collection is an object like any other. A write to a large one sends the head and the edited
// elements, and a read gets heads as answers (collection_read.go):
//
//   - If the heads are equal, the operation runs on the local pages, as far as memory has them.
//   - Otherwise a client's read goes on as a query (query.go), on a snapshot at one replica. That replica
//     confirms the snapshot like a write without effect. Long replies continue from the snapshot.
//   - A write whose quorum has other heads asks further replicas. If those differ too, it exchanges the
//     elements that differ (collection_reconcile.go), within the state reading or confirming.
//
// An edit never runs again after it was stored. If stale replicas leave it too few acknowledgements, it
// ends with ErrTimeout.
//
// # Fallbacks
//
// In sloppy mode, fallbacks take the positions of replicas that are down (assignment). Fallbacks are the
// nodes that continue the preference list. With B down in the list B, C, A, and D, E behind it:
//
//	A  C is the first replica that can be reached, so it is the soft primary
//	C  stores, and sends to A; to D it sends the object and "for B" (wire.Fallback)
//	D  stores the object, and in the same batch a hint: B has not got this key
//	   D→C ReplicateAck, which counts for B's position
//
// The replicas that are up and the fallbacks of the others are the replica set, as long as the same nodes
// can be reached. A tally counts positions, and a position counts once whichever node serves it. So any
// two quorums meet. The rules that follow:
//
//   - The acknowledgement of a fallback counts where the replicas that are up are too few without it, or
//     late by fallbackAfter (replication.met). No read asks a fallback once its replica is back, which may not
//     have the write yet: the other replicas must have it.
//   - A fallback answers reads for its replica, but replicas are asked first. It knows only what was
//     written since its replica went down: two fallbacks that hold nothing must not outvote the one
//     replica that is left. A read does not repair a fallback, because its replica may have what it
//     lacks. A read that is part of a write does: a reply must not tell of a value that can still be lost.
//   - Where replicas are silent for silentAfter, fallbacks count for them too. One replica has to answer
//     all the same, unless all are down (readOp.met). After a pause of this process no replica counts as
//     late: its answer has arrived already (timers.due).
//   - A fallback answers Stale like a replica, and a write covers what it holds.
//   - When no replica can be reached, the first fallback is the soft primary. It has seen only what was
//     written since the replicas went down, so an operation that depends on the value reads a quorum first.
//   - A replica that refuses, is lost, or is silent for fallbackAfter during a write is replaced within
//     that write. Both nodes may end up with the object. It is one event, which merges wherever the copies
//     meet, so nothing runs twice. The command itself is never sent to a second soft primary.
//   - A replica that refuses for its ring is not replaced, because it goes on answering reads. Nor is a late
//     one, once a node has told of a newer ring: its refusal may be on the way (replication.otherRing).
//   - Levels that count certain data centres take fallbacks of the replicas' own data centres only.
//   - A hint is stored in one batch with its object. A fallback that has no room for the hint rejects the
//     write, which then does not count toward W.
//
// # Unknown replicas
//
// SetReach says of each node whether it is Up, Suspect, Slow, Down or Unknown. An Unknown node is not
// connected, and may be up. It gets no requests, and no fallback serves a partition that has an Unknown
// replica: a fallback that is connected first would answer that a key does not exist.
//
// If too few replicas are left, the request waits for the next call of SetReach and is decided again
// (reach_wait.go). It ends with ErrNoQuorum when its time is over. A forwarded write waits at its soft
// primary and holds its key, which keeps the order of its client's writes. A write that the other replicas
// can acknowledge does not wait: the soft primary keeps a hint for the Unknown replica.
//
// # Changes of the replica set
//
// When a node comes back or goes down, the set of serving nodes changes, and quorums before and after need
// not meet. A sloppy read can miss what was acknowledged until hints are replayed, and writers that see
// different nodes make siblings. Nothing acknowledged is lost by this.
//
// In strict mode, and where there is no fallback, the soft primary keeps the hints itself. They count for
// nothing. An object that was on its way when a connection broke has no hint; comparing replicas finds it.
//
// # Data centres
//
// An object crosses a link once for each data centre. Where several replicas of another data centre answer
// promptly, the first of them is the relay, which passes the object on. All of them acknowledge to the soft
// primary. The others get the object directly when the relay refuses, is lost, or is late by fallbackAfter.
// local_one and local_quorum count the data centre of the client's node, each_quorum every one. Replicas
// that a level does not count get the object all the same.
//
// # Damaged records
//
// A replica that finds its record of a key damaged replaces it by what the other replicas hold
// (recordRepair). It reads as many of them as it takes to meet every acknowledged write without its own
// copy, and merges. A write waits for that, and so does an object that another node sends. Merging them
// into nothing would make a record that can be read, and lacks what was acknowledged before. When too few
// of the others answer, the request ends with their error and the record stays damaged.
//
// # Why the last acknowledged write remains
//
// Timestamps decide between concurrent versions, and clocks differ. So a write that means to replace
// everything travels as Covering. A replica that holds a version which the object does not cover merges the
// two, and answers Stale with the result, which is no acknowledgement. If the other acknowledgements are too
// few, the write has a second run, on the local copy merged with what stale replicas hold (writeOp.amend):
//
//   - A write that replaces whatever is there stays the one version it was, and is made to cover what was
//     found (writeOp.cover). A version that is newer wins; then the write ends in ErrTimeout.
//   - An operation that depends on the value runs again. It sees what is there without its first effect,
//     and gets a timestamp after all of it.
//   - Where a later write has replaced the first run's effect already, nothing runs again and the first
//     reply stands: a new version would come after that later write. A replica that never held this write,
//     but the one that replaced it, acknowledges it only if no unseen sibling stands beside (hasUnseenSibling).
//
// If 2W>N and the mode is strict, any two writes meet at one replica. So a write that began after another
// one was acknowledged ends up covering it, or is not acknowledged.
//
// A soft primary that is not the first replica of the key has passed over another replica, which may know
// nothing of it and run operations on its own copy. So the write is acknowledged only when that replica has
// it, has said that it is too busy, or has been silent for owner.Silence, which it notices by itself
// (replication.passedOver).
//
// A run without effect (SETNX of a key that exists) tells a value to its client. So it is answered only when a
// quorum holds what the run saw (the state confirming).
//
// # Admission
//
// Package owner says whether a write or a step of a transaction may run on the local copy, or needs the lead,
// a term or a quorum first. writeOp.getGrant and workingCopy.getGrant ask it. The rest is carried out here:
//
//   - A write that needs the lead waits for it, and holds its key. At a replica that is not the first one it
//     goes to the node that has the lead, as long as that node can be reached (write_lead.go).
//   - A write holds its grant until its replication can be found. If the lead goes after that, the object moves
//     with it, and the operation does not run again (replication_handover.go).
//   - A node that is about to stop gives up its leads, and finishes what it has begun, before it says so.
//
// # Transactions
//
// A request with the operation Transaction runs a program (Programs) at the soft primary of its key. The
// program's steps change working copies; those at one soft primary are a branch. The first run holds the
// locks of its keys. If it would have to wait, a goroutine runs the program again, under claims:
//
//   - Declared keys are claimed before the run, node after node in the order of their ids. An undeclared key
//     is taken only if it is free. Otherwise the run is dropped, and the next one claims that key, too.
//   - A step that depends on the value needs the lead and a quorum like any write. A probe gets them. The
//     branch keeps the grant until it commits, and until what it has only read is confirmed. If a lead is refused
//     meanwhile, the run gives way (givesWay).
//   - A claim ends with its lease or its connection. The run goes on, and commits if its keys are unchanged.
//     Scripts that wait behind an expired claim run without a claim, too.
//   - A flush takes effect during the run, under its claims (txn_flush.go).
//   - Several branches commit at the same time, and only while all claims have time left. Each then stores
//     its effects even if another node has written meanwhile; the client gets ErrTimeout. A program that
//     moves data has its source commit last.
//   - The effects of a partition replicate as one write, with the digests of keys that were only read. If
//     too few replicas have the same digests, probes confirm these keys before the reply.
//   - A stored transaction never runs again. After Stale, keys that it has replaced unread get the second
//     run of a single write. For other keys the client gets ErrTimeout.
//   - If it is unknown whether a branch has committed, the client gets ErrTimeout, unless the program has
//     given its keys redos (txn_redo.go).
//
// A run that writes a strict key and uses another key commits by journal instead (package journal):
//
//   - Its branches vote and apply (journal_branch.go), as the node of the program tells them (journal_run.go).
//   - A leader takes over the journal before any strict operation. Operations on the keys of its entries
//     wait in the state electing (journal.go).
//   - After a failure any node finishes the run from its entries (journal_finish.go, journal_watch.go).
//   - Short transactions that wait for keys of one slot share a run (journal_line.go).
//
// A program that only reads one slot can run at R replicas instead; see Snapshot.
//
// # Strict keys
//
// A write in strict mode at a majority makes its key strict, and every write of a strict key runs as
// strict. It needs the lead and a term of the partition (package term), and passes the usual states:
//
//   - It reads a majority first (wire.Collect), unless the leader knows the key (owner.Table.Admit).
//   - Its object has the term. A replica that has promised a later one answers Superseded. No write has a
//     second run, so the client gets ErrTimeout if too few acknowledge.
//   - A run without effect replicates too: it carries a record of an earlier term into its own, or
//     repeats the record. Only a key that is not strict is confirmed by a read.
//   - The leader decides by its own clock that a key has expired, and writes a tombstone.
//   - A replica that has missed a part of a collection pulls it from the leader (gaps).
//
// A read needs no leader if a majority vouches for one version that has not expired, and their journals
// have no later one (journal_pending.go). Otherwise it goes on as a query, which the leader confirms like a
// run without effect.
//
// # Other rings
//
// Requests carry the epoch of the ring by which they were made. A node with a newer ring serves them if the
// partition has not changed since, and answers WrongEpoch otherwise. A node with an older ring serves the
// partitions that it stores by its own ring, and answers WrongEpoch to the rest. Options.NewerRing tells the
// node that is behind. The client notices nothing:
//
//   - A read asks other replicas. If there are none, it begins again by the ring that has come (SetRing wakes
//     it), or after ringWait when the other node is behind.
//   - A forwarded write that was refused has not run, and is routed again.
//   - So is a write that waited for the disk or a quorum while its partition changed: Apply looks at the ring
//     last.
//   - A write that is stored and waits for acknowledgements is counted by the new ring (recount). Nodes that
//     have it and are still replicas count; the others get it. It does not run again.
//
// Only when time is over does the client get ErrChanging, or ErrTimeout for a write that has run.
//
// # While a partition moves
//
// One position of its list then has a partner (ring.Partner), which gets all writes beside the replica. The
// two count as one: the tally knows the partner by a position of its own behind the list, and the pair's
// position is acknowledged when both are. A partner that is down gets a fallback or a hint, like a replica. It
// is no fallback itself. Reads never ask it. The new node, once it is read in the old one's place, answers
// reads only after CaughtUp, unless there are just two replicas. cluster/DESIGN.md says why all that suffices.
//
// # Bounds
//
// The requests that wait, for other nodes or for the disk, are bounded in number and bytes; more are refused
// with ErrOverloaded. Requests of this node's clients are refused earlier, while many are under way and late,
// before they would end in timeouts (pending.go). Each request has a deadline, which counts from its
// sending. It does nothing after that, or once its sender may have given up (contact.go). Objects of other nodes are merged however late they are: their writes may
// have been acknowledged. Buffers that have grown beyond 64 KiB are not kept.
package coordinator
