package raft

import (
	"slices"

	"kvstore/cluster/ring"
)

// leadership is what the leader knows of its term.
type leadership struct {
	// first is the index of the term's empty entry.
	first Index
	// promisedBy is the Write that has the term.
	promisedBy uint64
	rounds     rounds

	// These follow the membership and the target; see trackFollowers.
	followers            []progress
	majority             int
	isMember, isOnTarget bool
	// attempt is above that of each former follower, which may return.
	attempt uint32
}

// progress is what the leader knows of one follower.
type progress struct {
	id ring.NodeID
	// isPair says that the follower and the leader are a majority of the members.
	isMember, isPair bool
	tracking
}

// tracking is the part of progress that outlasts a change of the members.
type tracking struct {
	// next is the first entry that was not sent. The follower has stored the log up to match, and knows of commit. whole is
	// its last Message.Whole.
	next, match, commit, whole Index
	// round is the last one that the follower has confirmed.
	round uint64
	// attempt tells the rejections of old messages from those of the present ones.
	attempt uint32
	// windowFrom is the offset in the log up to which the follower has answered.
	windowFrom int64
	// mustJump says that the tail is of no use to the follower.
	mustJump   bool
	isProbeDue bool
	// isLate says that the follower has owed an answer at the last tick, and has given none since.
	isLate bool
	told   news
	read   waitingRead
}

// news is what makes a message worth sending, apart from entries.
type news struct {
	commit, stored Index
	round          uint64
}

func (n *Node) becomeLeader() {
	l := &leadership{first: n.log.last() + 1, promisedBy: n.candidacy.promisedBy}
	if n.candidacy.founds {
		n.appendMembership(n.foundingMembers())
	} else {
		n.propose(Entry{})
		n.divide()
	}
	n.candidacy, n.leadership, n.voteAt = nil, l, l.first
	n.trackFollowers()
}

// trackFollowers follows each change of the leader's membership or target. A new follower is offered the last entry.
func (n *Node) trackFollowers() {
	l, m := n.leadership, n.Membership()
	l.majority, l.isMember, l.isOnTarget = m.majority(), m.Has(n.config.Self), n.IsOnTarget()
	for i := range l.followers {
		l.attempt = max(l.attempt, l.followers[i].attempt+1)
	}
	var followers []progress
	for _, id := range n.Others() {
		f := n.newProgress(id, max(n.log.last(), n.log.base+1), l.attempt)
		if known := n.progressOf(id); known != nil {
			f.tracking = known.tracking
		}
		followers = append(followers, f)
	}
	l.followers = followers
}

func (n *Node) newProgress(id ring.NodeID, next Index, attempt uint32) progress {
	l, isMember := n.leadership, n.Membership().Has(id) || !n.keeps(CountMembers)
	return progress{id, isMember, isMember && l.isMember && l.majority <= 2, tracking{next: next, attempt: attempt, windowFrom: n.log.offset(next - 1)}}
}

// DecidesAlone reports whether this replica leads, and is the only member.
func (n *Node) DecidesAlone() bool {
	return n.leadership != nil && n.leadership.isMember && n.leadership.majority == 1
}

// IsServing reports whether the replica leads, and its store has all that earlier terms have committed.
func (n *Node) IsServing() bool {
	if n.leadership == nil {
		return false
	}
	isApplied, isWhole := n.applied >= n.leadership.first, n.state.Hole == 0
	return (isApplied || !n.keeps(LeaderApplied)) && (isWhole || !n.keeps(LeaderWhole))
}

func (n *Node) progressOf(id ring.NodeID) *progress {
	if l := n.leadership; l != nil {
		for i := range l.followers {
			if l.followers[i].id == id {
				return &l.followers[i]
			}
		}
	}
	return nil
}

// feedFollowers sends each follower the entries that its window has room for, and the news.
func (n *Node) feedFollowers() {
	l := n.leadership
	if l.rounds.asked = l.rounds.wanted; !l.isOnTarget {
		n.changeMembers()
	}
	if n.out.finished < l.promisedBy && n.keeps(FlushPromise) { // the only member has needed no vote
		return
	}
	for i := range l.followers {
		f, now := &l.followers[i], news{commit: n.commit, round: l.rounds.asked}
		if f.isPair {
			now.stored = n.ownCopy()
		}
		for n.hasEntriesFor(f) {
			n.sendAppend(f, n.suffixAfter(f.next-1, f.mustJump, n.roomFor(f)), now)
		}
		if f.told != now || f.isProbeDue {
			n.sendAppend(f, Suffix{Prev: n.log.position(f.next - 1)}, now)
		}
		n.answerReadIndex(f)
	}
}

func (n *Node) hasEntriesFor(f *progress) bool {
	return f.mustJump || f.next <= n.log.last() && n.roomFor(f) > 0
}

// roomFor returns the bytes of entries that the window of a follower still takes.
func (n *Node) roomFor(f *progress) int64 {
	return n.config.Window - (n.log.offset(f.next-1) - f.windowFrom)
}

func (n *Node) sendAppend(f *progress, s Suffix, now news) {
	n.sendSuffix(Message{
		Type: MsgAppend, To: f.id, Suffix: s, Last: n.log.position(n.log.last()), Commit: n.log.position(now.commit),
		Stored: now.stored, Everywhere: n.storedByAll(), Round: now.round, Attempt: f.attempt, WantsReply: f.isProbeDue,
	})
	f.next, f.told, f.mustJump, f.isProbeDue = s.Prev.Index+Index(len(s.Entries))+1, now, false, false
}

// probeFollowers asks the followers for an answer that have not confirmed all. A lost message then shows as a rejection.
func (n *Node) probeFollowers(onlyLate bool) {
	l := n.leadership
	for i := range l.followers {
		f := &l.followers[i]
		lags := n.owesAnswer(f) || f.commit < n.commit
		f.isProbeDue = f.isProbeDue || lags && (f.isLate || !onlyLate)
		f.isProbeDue, f.isLate = f.isProbeDue || n.awaitsStoreOf(f), lags
	}
}

// IsLevel reports whether this replica leads, and another one has acknowledged all its entries.
func (n *Node) IsLevel(id ring.NodeID) bool {
	f := n.progressOf(id)
	return f != nil && f.match >= n.log.last()
}

// owesAnswer reports whether a follower has yet to acknowledge an entry or a round. It does not acknowledge commits by itself.
func (n *Node) owesAnswer(f *progress) bool {
	return f.match < n.log.last() || f.round < n.leadership.rounds.asked
}

// awaitsStoreOf reports whether the leader needs news of a follower's store, of which that tells only when it is asked.
func (n *Node) awaitsStoreOf(f *progress) bool { return f.whole == 0 || !n.leadership.isOnTarget }

func (n *Node) takeAppendReply(m *Message) {
	f := n.progressOf(m.From)
	if f == nil || m.Stored > n.log.last() { // a majority has forgotten this term, and elected a second leader in it
		return
	}
	f.round, f.isLate = max(f.round, m.Round), false
	// A follower may have committed first. A new leader may also need its word, to apply a base for which that one waits.
	if n.log.has(m.Commit) {
		f.commit = max(f.commit, m.Commit.Index)
		n.commitUpTo(m.Commit.Index)
	}
	switch {
	case m.Type == MsgAppendReply:
		f.match, f.whole = max(f.match, m.Stored), m.Whole
		f.next, f.windowFrom = max(f.next, f.match+1), max(f.windowFrom, n.log.offset(f.match))
		n.commitByMajority()
	case m.Attempt == f.attempt:
		common, mustJump := n.commonWith(m)
		f.next, f.match, f.mustJump = common+1, min(f.match, common), mustJump
		f.attempt, f.windowFrom, f.isProbeDue = f.attempt+1, n.log.offset(common), true
	}
}

// ownCopy returns the index up to which the leader's own disk counts.
func (n *Node) ownCopy() Index {
	if !n.keeps(StoreOwnCopy) {
		return n.log.last()
	}
	return n.out.stored
}

// Everywhere returns an index up to which all replicas have flushed the log. Only one that loses its disk can lack those entries,
// so the host may trim them. With lazy flushes nobody knows such an index.
func (n *Node) Everywhere() Index {
	if n.config.FlushesLazily {
		return 0
	}
	return n.storedByAll()
}

// IsLacked reports whether some replica may not have stored an entry.
func (n *Node) IsLacked(i Index) bool { return n.storedByAll() < i }

func (n *Node) storedByAll() Index {
	switch {
	case n.upstream != nil:
		return n.upstream.everywhere
	case n.leadership == nil:
		return 0
	}
	least := n.out.stored
	for i := range n.leadership.followers {
		least = min(least, n.leadership.followers[i].match)
	}
	return least
}

func (n *Node) commitByMajority() {
	own := n.ownCopy()
	n.assert(own <= n.out.stored, "4: the leader counts a copy that it has not stored")
	n.commitStored(ofMajority(n, own, func(f *progress) Index { return f.match }))
}

// commitStored commits up to an index that a majority has stored. An entry of an earlier term could still be replaced
// (Ongaro, figure 3.7), so it waits for the first entry of this term.
func (n *Node) commitStored(i Index) {
	isOwn := n.log.terms.at(i) == n.state.Term
	if i > n.commit && (isOwn || !n.keeps(CommitInOwnTerm)) {
		n.assert(isOwn, "4: an entry of an earlier term is committed by its copies")
		n.commitUpTo(i)
	}
}

// ofMajority returns the highest value that a majority of the members has reached. own is that of the leader.
func ofMajority[T ~uint64](n *Node, own T, of func(*progress) T) T {
	const usual = 7 // replicas; more of them allocate
	l, values := n.leadership, make([]T, 0, usual)
	if l.isMember {
		values = append(values, own)
	}
	for i := range l.followers {
		if f := &l.followers[i]; f.isMember {
			values = append(values, of(f))
		}
	}
	if len(values) < l.majority { // the others have left
		return 0
	}
	slices.Sort(values)
	return values[len(values)-l.majority]
}
