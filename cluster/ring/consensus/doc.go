// Package consensus implements the register that holds the ring. It is a single value that members
// change by compare-and-swap, so two concurrent changes never lead to two rings.
//
// # A change
//
// A node changes the ring by Proposer.Change, with a function f from the present ring to the next
// one. Three phases follow, each a request to the voters and their answers:
//
//	Prepare  ballot        to the voters of the present ring: promise to take part in no lower
//	                       ballot, and report the ring that you have accepted, if any
//	Accept   ballot, ring  to the same voters: the result of f; or, if a promise reported an
//	                       accepted ring, that ring unchanged, and then the change starts again
//	Learn    ring          to all members of both rings, until a majority of the new ring's
//	                       voters has stored it
//
// Each phase needs a majority of the voters. Acceptors store their promises and votes before they
// answer. A ring is chosen when a majority has accepted it in one ballot, and nodes adopt it once
// they have learnt that. When two proposers compete, the lower ballot is refused. Its proposer
// waits for a random time, and runs f again on the winner's ring.
//
// If the proposer's ring is older than the acceptor's, the acceptor answers with its own ring. If
// it is newer, the acceptor asks for it. So no node votes on the successor of a ring that it does
// not know to be chosen.
//
// Rings travel as deltas (message_delta.go), so a proposer's bytes for each member follow the size of
// the change. Acceptors store whole rings.
//
// # Why an epoch has one ring, though the voters change
//
// The voters of ring e decide on its successor, whoever proposes it, by one run of Paxos. Ballots,
// promises and votes refer to ring e as their base. An acceptor forgets them only when it has
// stored a chosen successor.
//
// The proof is by induction. Ring e is unique, so its voters are one set, and any two majorities of
// that set share an acceptor. Therefore at most one successor is chosen, as Paxos proves: before a
// ballot proposes a ring, a majority has promised to vote in no lower ballot, and has reported the
// highest ballot in which a ring may have been chosen. The first ring is that of the founder.
//
// A chosen ring is not lost either. Change waits until a majority of the new ring's own voters has
// stored it. Until then every decision needs a majority of the previous voters, and that majority
// knows the ring. Afterwards the previous voters are not needed, and a node that has left may be
// switched off.
//
// The voters are those of ring.Voters, in the incarnation that the ring names. A node that has lost
// its disk has lost its promises too, and could vote twice. Its new incarnation votes only after
// the others have chosen a ring that names it (ring.Incarnate). A new incarnation that still has
// the old state, as after a power failure, keeps the vote.
//
// # Without a majority
//
// Change then returns NoMajority with the names of the missing voters, and the ring stays as it is.
// Requests on keys do not need the register.
//
// If the majority is lost for good, Force lets the remaining members agree unanimously on a ring of
// a higher generation, which supersedes every epoch of a lower one. The caller must ensure that all
// other members stay fenced off from then on, because members that Force did not reach may still
// decide on rings of the old generation.
//
// # Origin
//
// The design follows CASPaxos (D. Rystsov, CASPaxos: Replicated State Machines without logs, 2018):
// a register without a log, changed by functions that clients send to any proposer. CASPaxos
// changes its acceptors by separate changes, one node at a time. Here they are a part of the value,
// and each epoch is an instance of Paxos, as in SMART (J. Lorch et al., 2006). So members may come
// and go in any order.
package consensus
