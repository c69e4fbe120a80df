// Package election chooses the leader of each partition in a cluster whose writes are all strict.
//
// The rules are those of Raft with pre-vote, check-quorum and leadership transfer (Ongaro, 2014, sections 3.10, 6.2
// and 9.6). Package term has the vote itself, and makes any choice safe. This package makes the choice last:
//
//  1. The leader is the node to which the highest term is promised. Every message names both, and a new leader
//     tells all members. A replica that loses its leader tells the other replicas whom it has followed.
//  2. A follower that hears the leader starts no election, and refuses pre-votes. It redirects requests.
//  3. Only a leader that is lost (package liveness) starts a pre-vote, and only while a request waits. So an idle
//     partition needs no heartbeats.
//  4. A leader keeps its term through pauses, and while followers come and go.
//  5. Only the leader transfers the leadership. It admits no new operation, lets the others finish, and sends
//     TimeoutNow to its successor.
//
// # Roles
//
//	role          until                                   next
//	Follower      a request waits, and the leader is lost PreCandidate
//	              TimeoutNow arrives                      Candidate
//	PreCandidate  a majority grants the pre-vote          Candidate
//	Candidate     the vote ends                           Leader, Follower
//	Leader        it has a reason for a transfer          Transferring
//	              it needs a new term                     Candidate
//	              it has lost a majority                  Follower
//	Transferring  its operations have finished            Follower
//
// A higher term of another node makes each role a Follower.
//
// # Transfers
//
//	reason                                     successor            when
//	the leader stops, or is no replica         the first fit one    at once
//	its disk refuses writes                    one that Redirects   at once
//	its store has a hole, or damage            one that Redirects   at once; it asks by Vacancy
//	it has lost a node that a follower hears   one that Redirects   after bridgeAfter
//	a ring has another first replica           the Appointed one    once that is fit
//	the leader is ill                          the first fit one    after illAfter, once in calmFor
//	the first replica is back                  the Preferred one    after wellAfter, once in calmFor
//
// State.Step has all rules. It does no I/O, reads no clock and never waits. Messages may be lost, repeated and
// reordered. A Keeper runs the states of a node, and its methods may be called concurrently.
package election
