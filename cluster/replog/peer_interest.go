package replog

import (
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// interest is what the leader knows of the waits at a follower.
//
// The leader tells each follower of its own flush and of each commit. Mostly only the follower's applier needs that. Such news
// may wait for the next entries (wire.Later), which spares half of all sends, and as many wakeups of followers.
type interest struct {
	term vclock.Term
	// awaited is the last entry for which a client of the follower waits: its own write, or the index of its read.
	awaited raft.Index
	// commit and round are the highest that the follower was told.
	commit raft.Index
	round  uint64
}

// note takes each message for the follower, and reports whether that message may wait. Entries, rounds and probes may
// if the follower is spared; see pace.go.
func (i *interest) note(m *raft.Message, isSpared bool) (mayWait bool) {
	if m.Term != i.term {
		*i = interest{term: m.Term}
	}
	if m.Type == raft.MsgReadIndexReply {
		i.awaited = max(i.awaited, m.Last.Index)
	}
	if m.Type != raft.MsgAppend {
		return false
	}
	isOnlyNews := len(m.Entries) == 0 && m.Round <= i.round && !m.WantsReply
	for j := range m.Entries {
		// The first commit of a term decides on the entries of earlier leaders, for which their clients wait.
		if e := &m.Entries[j]; len(e.Data) == 0 || answersClientOf(m.To, e.Data) {
			i.awaited = max(i.awaited, e.Index)
		}
	}
	mayWait = (isOnlyNews || isSpared) && !m.IsJump && !i.isWaiting()
	i.commit, i.round = max(i.commit, m.Commit.Index), max(i.round, m.Round)
	return mayWait
}

// isWaiting reports whether a client of the follower waits for a commit of which that was not told.
func (i *interest) isWaiting() bool { return i.awaited > i.commit }

// answersClientOf reports whether the data of an entry has a reply that a node passes on at the commit.
func answersClientOf(id ring.NodeID, data []byte) bool {
	for s := range signaturesIn(signaturesOf(data)) {
		if s.Request != 0 && s.By == uint32(id) {
			return true
		}
	}
	return false
}
