// Package merkle keeps the replicas of a partition equal. It compares Merkle trees, exchanges the
// records that differ, and knows when all replicas are equal. Only then may tombstones be removed.
//
// # The tree
//
// The engine keeps one sum for each of 262,144 leaves of the token space: the XOR of the hashes of
// its records (replica.Sum). Every write passes its change of the sum, so no leaf is ever read to
// compute one. Branches and roots are XORs of leaves.
//
// Replicas compare the root of a partition, then branches, 32 at a time, then leaves. Leaves that
// differ are compared again after a moment, because a write in progress is no difference. Then
// follow lists of (token, sum) of the records of a leaf. Only records that differ are sent, in both
// directions, and merged by vclock.Merge. A leaf with many records, which share a hash tag, is
// divided by token first.
//
//	A → B  states of 256 partitions                           2.6 KB
//	B → A  sum and horizons of each                          10.5 KB
//	A → B  sums of the branches of partition 17, then leaves
//	       ... 250 ms ...
//	A → B  sums of the leaves that differed: two of three still do
//	A → B  list of the two leaves; B → A (token, sum) of 76 records
//	A → B  fetch 1 record, push 2 records
//
// A large collection counts as one record, its head. Where heads differ, the elements follow by
// replica.Pull and replica.Push, under the same rules as records (pair_elements.go).
//
// Two equal replicas of any size exchange 35 KB in a round of 256 partitions, and read no block.
//
// # A round
//
// The first reachable replica of the preference list initiates the rounds of a partition. It
// compares itself with every other replica, twice. After the first pass it has everything that any
// of them had at the beginning. In the second pass each of them gets the result. So in the end all
// replicas have everything that any of them had when the round began. It does not matter that the
// two sums of a leaf are read at different times, or that each difference is acknowledged
// separately. Such a round is complete.
//
// Each partition has a round within Options.Period, and soon when replicas are known to differ
// (Mark, PeerUp). A complete round settles the partition for the coordinators (Requests.Settle),
// and raises its horizon.
//
// # Tombstones, and values that have expired
//
// A tombstone may be removed when no replica, and no message or hint on its way to one, has an
// older value that it has to cover. The horizon of a round is its start less Options.Delay. There
// is none if any node had hints for the partition at the start, or might have had some and did not
// answer (Options.Holders). When the round is complete
//
//  1. every replica gets the horizon, and durably stores that it agrees. That also makes everything
//     durable that it has written before, including tombstones;
//  2. after all have agreed, they are notified. From then on a record that was dead at the horizon
//     (replica.Dead) counts as absent at each of them. It is removed in the background, and is not
//     stored again if it arrives once more.
//
// No horizon passes the clock of any replica's machine (clock.go).
// A large partition with few dead records keeps its horizon for up to a day (round_defer.go).
//
// No replica removes anything before all have agreed. So a replica whose agreed horizon is below
// the collected horizon of another has lost data: its disk was replaced by an old copy, or its data
// was deleted. It may have values whose tombstones are gone.
//
// Nodes exchange the horizons that they know when they connect, before requests use the connection
// (Introduction), and in every round. That includes nodes without a copy, which may reach two replicas
// that do not reach each other. Introductions that wait for the same node share a request.
//
// # An abandoned member
//
// A bounded cache cannot keep tombstones for as long as a member is absent. It calls Shed, and rounds
// then leave out that member (absent.go). Their horizons put its copies behind, so it is filled when
// it returns. That loses no write that two nodes have acknowledged, because
//
//   - all other members answer, and none of them has a connection to it;
//   - none has hints for another replica, and no other replica may have lost writes;
//   - the round makes the other replicas equal.
//
// Such a round settles nothing.
//
// A cache with several data centres abandons up to half of the replicas, so it outlasts the loss of one of two regions.
// That keeps all strict writes, but not the others, so its policy has to allow the eviction of every key. Both halves
// may go on then (apart.go). When they meet, the one with the lower collected horizon is filled. Its fill evicts each
// key that it has changed meanwhile, or may have deleted, instead of taking the older value back. Such a copy is
// outrun. It still answers the local reads that lack whole copies; package reads has the rule.
//
// # Filling
//
// A copy is filled when it is behind in this way, when it was emptied, and when damage has cost it
// records that it cannot repair in place. Until then it takes writes and answers no reads. Otherwise a quorum of this copy and a
// third one could miss a value that two replicas had acknowledged, one of which has lost it.
//
// Copies are classified as follows:
//
//   - A whole copy lacks nothing that it once held; it is not being filled.
//   - A copy is clean up to a horizon if it has nothing back that was collected by then. A whole
//     copy is clean up to its agreed horizon. A copy that is being filled is clean as far as its
//     first source was, and not at all before that, because it may hold deleted values whose
//     tombstones are gone.
//   - A copy is sound if it is whole, or if it lacks only records that damage has cost it. The rest
//     of its data from before the last horizon is that of a whole copy.
//
// The first source is the whole replica with the highest collected horizon. What the filled copy
// has from before the last horizon that any replica has collected is replaced by the source's data.
// Later writes are merged with it: the copy may have helped to acknowledge them, and most copies of
// a partition may be in this state.
//
// Then other whole replicas follow, as many as are needed to meet every write that the lost copy
// had acknowledged. Copies that are being filled themselves do not count for that, unless all
// living replicas are reached. If there are too few whole replicas, the fill waits. No copy takes
// records from one that is not clean up to the last collected horizon.
//
// A fill copies only the stretches whose sums differ. It pulls those parts of which it lacks most, and compares lists
// elsewhere (copy.go). So a restored copy, or a fill that was interrupted, costs about what is missing. The same holds
// for a wide range that has lost records (section.go). Whole replicas with the horizon of the first source share its work.
//
// Before the first page of a fill, the copy also refuses hints from before the source's horizon
// (Store.SetTakenHorizon). A hint that arrives after the page with its key would not be compared
// with the source any more.
//
// # Damage
//
// A copy that damage has cost records answers for all its other keys, and repairs the lost ones in place. Damage to a
// value table costs single values, whose keys and sums remain. A value with the same sum ends that loss
// (repair_values.go). Other losses need as many whole replicas as a fill, or all living ones (repair_spans.go).
//
// No copy takes records from a lost span: damage to a tombstone may have uncovered the deleted value below, with the
// same sums as on an old disk. Outside these spans a damaged copy is a further source of a fill, but never the first.
//
// Two kinds of losses are left to a fill: large collections, and spans that no whole copy has. That fill waits while
// quorums need the copy because another one is being filled (fill_lost.go). In a lost range, older values yield to the
// data of a sound copy that has not lost that range. Records that damage has cost all copies are an error until an
// operator decides to go on without them.
//
// # Editions
//
// A copy's state refers to one edition of that copy. A new edition begins with each start of the
// node, because its disk may be an old one or have lost the end of its log. It also begins whenever
// the contents of the copy are not trusted any longer.
//
// A request for records names the edition of the state on which it is based, and is refused if that
// has changed. So a round that began earlier does not spread deleted values. The initiator also
// sends no records once its own copy has a new edition. A replica does not agree to a horizon if
// another edition of its copy was compared.
//
// # Entering and leaving
//
// A node that is to become a replica takes a copy from present ones (Enter): first whole pages of
// what it lacks, and then the differences until there are none. It does not trust data that it
// already has, which yields to its source as in a fill. Afterwards it has the horizons of its
// source. No horizon of the partition moves meanwhile (Requests.Moving).
//
// A node that has ceased to be a replica sends the others what they may lack (Give) before it
// deletes its copy. If damage may have restored deleted values there, it sends only data from after
// the replicas' collected horizon. While another node still enters from its copy, that copy is
// filled like that of a replica.
//
// A node that replaces a dead member is appointed: its copy is filled from the other replicas.
//
// # Beside a replicated log
//
// A Log brings each copy the records of the strict databases, and keeps it at one state of their history. So each message
// with records names the index that they reflect, and a copy whose log is not as far leaves the logged ones out
// (logged.go). A copy with a hole takes all. A fill opens one first, and the log closes it by CloseHole. A copy
// that has only jumped compares the keys that it has missed (CloseHoleAt), and takes no part in rounds until then. Damage is repaired
// without a hole, from a copy that has applied as much. A horizon rises only after all replicas have applied it as an entry.
//
// # Data centres
//
// A record crosses to another data centre once. Fills and entering nodes begin with the nearest source. A round
// repairs the pairs of a partition one after the other, the near ones first. Before each distant pair, that replica
// takes what the others of its data centre have (distant.go).
//
// # Pace
//
// Repair, collection and missing copies each have a pace.Limit for their bytes. Both replicas list, read
// and merge records as tasks of their pacers. Fills and the repair of damage are urgent at both; moves are not.
//
// A Keeper's methods may be called concurrently. Close ends its goroutines.
package merkle
