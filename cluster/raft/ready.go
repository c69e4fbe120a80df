package raft

import (
	"slices"

	"kvstore/cluster/ring"
)

// Ready is what the host has to do, in this order. Its slices must not be changed, and Messages is valid until the next call.
type Ready struct {
	Write Write
	// Messages may leave at once. A Node holds back those that depend on a Write.
	Messages []Message
	// Committed is the next entries for the store. Each is applied whole, in one batch with its index.
	Committed []Entry
	// Diverged says that the replica has applied entries which the log of the partition lacks, because a majority has lost
	// data. The replica has jumped. The host logs an error, and fills the store anew.
	Diverged bool
}

// Write is a change of the disk, which a crash keeps whole or not at all. The host reports its end by Stored.
type Write struct {
	// Number is 0 if there is nothing to write.
	Number uint64
	// State, unless nil, replaces the stored one.
	State *State
	// Cut drops the entries behind After. Restart drops all entries, and makes After the applied index.
	Cut, Restart bool
	After        Index
	// Entries follow After.
	Entries []Entry
	// Flush says that the write must be on the disk before Stored. Otherwise it must only outlast the process.
	Flush bool
}

// output is what a Node has for its host, and what the host has not finished.
type output struct {
	// next is the next Write, without its number, state and entries.
	next           Write
	isStateChanged bool
	hasDiverged    bool
	// The log is in some Write up to written, and in finished ones up to stored. The applier has got it up to handed.
	written, stored, handed Index
	// writes is the number of the last Write, and finished that of the last one that Stored has reported. flushing is the
	// last one with Flush.
	writes, finished, flushing uint64
	unfinished                 []unfinishedWrite

	messages, spare []Message
	held            []heldMessage
}

// unfinishedWrite is a Write after which the disk has the log up to last.
type unfinishedWrite struct {
	number uint64
	last   Index
}

// heldMessage leaves after a Write.
type heldMessage struct {
	Message
	after uint64
}

// Ready returns what has become due since the last call. All work of a turn should share one call, and so one write and
// one message for each peer.
func (n *Node) Ready() Ready {
	switch {
	case n.leadership != nil:
		n.feedFollowers()
	case n.upstream != nil:
		n.answerLeader()
	}
	o := &n.out
	r := Ready{Write: n.takeWrite(), Messages: o.messages, Committed: n.takeCommitted(), Diverged: o.hasDiverged}
	clear(o.spare)
	o.messages, o.spare, o.hasDiverged = o.spare[:0], o.messages, false
	return r
}

func (n *Node) takeWrite() Write {
	o, last := &n.out, n.log.last()
	w := o.next
	if !o.isStateChanged && !w.Flush && o.written == last {
		return Write{}
	}
	if o.isStateChanged {
		w.State = new(n.state)
		w.State.Terms, w.State.Memberships = n.log.terms, n.log.memberships
	}
	o.writes++
	w.Number, w.After, w.Entries = o.writes, o.written, n.log.entries(o.written, last)
	if w.Flush = w.Flush || !n.config.FlushesLazily; w.Flush {
		o.flushing = w.Number
	}
	n.assert(w.Flush || n.log.terms.at(w.After) == n.log.terms.at(last), "13: the first entry of a term is not flushed")
	o.next, o.isStateChanged, o.written = Write{}, false, last
	o.unfinished = append(o.unfinished, unfinishedWrite{w.Number, last})
	return w
}

func (n *Node) takeCommitted() []Entry {
	from, last := n.out.handed, n.commit
	if !n.keeps(OnlyDecided) {
		last = n.log.last()
	}
	if last <= from {
		return nil
	}
	n.assert(last <= n.commit, "2: the store gets an entry that is not committed")
	n.out.handed = last
	return n.log.entries(from, last)
}

// Stored reports that a Write has ended, and all earlier ones.
func (n *Node) Stored(number uint64) {
	o, count := &n.out, 0
	o.finished = max(o.finished, number)
	for ; count < len(o.unfinished) && o.unfinished[count].number <= number; count++ {
		o.stored = o.unfinished[count].last
	}
	o.unfinished = slices.Delete(o.unfinished, 0, count)
	o.held = slices.DeleteFunc(o.held, func(h heldMessage) bool {
		if h.after <= number {
			o.messages = append(o.messages, h.Message)
		}
		return h.after <= number
	})
	switch {
	case n.leadership != nil:
		n.commitByMajority()
	case n.upstream != nil:
		n.commitByPair()
	}
}

// Applied reports that the store has the entries up to an index.
func (n *Node) Applied(i Index) {
	if i <= n.applied {
		return
	}
	for _, e := range n.log.entries(n.applied, i) {
		n.agreed = max(n.agreed, e.Horizon)
	}
	n.applied = i
	n.resumeJump()
	n.closeHole()
	n.regainVote()
}

// Trim drops the oldest applied entries until the tail has at most some bytes, and returns them. A slow follower
// holds no entry: it jumps.
func (n *Node) Trim(most int64) []Entry {
	return n.TrimUpTo(n.log.reach(n.log.offset(n.log.last()) - most))
}

// TrimUpTo drops the applied entries up to an index, and returns them.
func (n *Node) TrimUpTo(index Index) []Entry {
	base := max(min(index, n.applied), n.log.base)
	dropped := n.log.entries(n.log.base, base)
	n.log.trim(base)
	return dropped
}

// Tail returns the index after which the replica retains the entries, and their size.
func (n *Node) Tail() (base Index, size int64) {
	return n.log.base, n.log.offset(n.log.last()) - n.log.offset(n.log.base)
}

// appendEntry adds the next entry to the log.
func (n *Node) appendEntry(e Entry) {
	if beginsTerm := n.log.append(e); beginsTerm {
		n.out.isStateChanged = true
		n.out.next.Flush = n.out.next.Flush || n.keeps(FlushTermStart)
	}
	n.out.next.Flush = n.out.next.Flush || e.IsDurable
	if e.Horizon > n.state.Horizon {
		n.state.Horizon = e.Horizon
		n.saveState()
	}
}

// saveState has the next Write flush the State.
func (n *Node) saveState() { n.out.isStateChanged, n.out.next.Flush = true, true }

// forgetAfter notes that the entries which the disk has behind an index are not those of the log any more.
func (o *output) forgetAfter(last Index) {
	o.written, o.stored = min(o.written, last), min(o.stored, last)
	for i := range o.unfinished {
		o.unfinished[i].last = min(o.unfinished[i].last, last)
	}
}

// send adds the sender and its term to a message.
func (n *Node) send(m Message) {
	m.From, m.Term = n.config.Self, n.state.Term
	n.out.messages = append(n.out.messages, m)
}

// sendAfter is send once a Write has ended.
func (n *Node) sendAfter(write uint64, m Message) {
	m.From, m.Term = n.config.Self, n.state.Term
	n.out.held = append(n.out.held, heldMessage{m, write})
}

// sendAfterFlush is send once the disk has all that the host has written so far, and the next Write.
func (n *Node) sendAfterFlush(m Message) {
	n.out.next.Flush = true
	n.sendAfter(n.out.writes+1, m)
}

// holdsUntil returns the last Write for which a message to a peer waits, or 0.
func (o *output) holdsUntil(peer ring.NodeID) (write uint64) {
	for i := range o.held {
		if h := &o.held[i]; h.To == peer {
			write = max(write, h.after)
		}
	}
	return write
}

// isFlushed reports whether each Write that must be flushed has ended.
func (o *output) isFlushed() bool { return !o.next.Flush && o.finished >= o.flushing }
