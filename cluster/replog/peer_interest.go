package replog

import (
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// interest is what the leader knows of the waits at a follower.
//
// The leader tells each follower of its own flush and of each commit. Mostly only the follower's applier needs that. Such news
// may wait for the next message (wire.Later). A busy node keeps it until the next tick, and drops it if entries leave before that.
// That spares half of all messages.
type interest struct {
	term vclock.Term
	// awaited is the last entry for which a client of the follower waits: its own write, or the index of its read.
	awaited raft.Index
	// commit and round are the highest that the follower was told.
	commit raft.Index
	round  uint64

	// news is the append that is kept, if hasNews is set. isNewsDue lets it leave at the end of the round.
	news               raft.Message
	hasNews, isNewsDue bool
}

// keepsNews takes each message for the follower, and reports whether that is not to be sent now.
func (i *interest) keepsNews(m *raft.Message, isBusy bool) bool {
	if m.Term != i.term {
		*i = interest{term: m.Term}
	}
	if m.Type == raft.MsgReadIndexReply {
		i.awaited, i.isNewsDue = max(i.awaited, m.Last.Index), true
	}
	if m.Type != raft.MsgAppend {
		return false
	}
	if i.hasNews = isBusy && i.isOnlyNews(m) && !i.isWaiting(); i.hasNews {
		i.news = *m
	}
	return i.hasNews
}

func (i *interest) isOnlyNews(m *raft.Message) bool {
	asksNothing := m.Round <= i.round && !m.WantsReply
	return len(m.Entries) == 0 && !m.IsJump && asksNothing
}

// mayWait takes each message that is sent, and reports whether it may wait for later ones (wire.Later). Entries, rounds and
// probes may if the follower is spared; see pace.go.
func (i *interest) mayWait(m *raft.Message, isSpared bool) bool {
	if m.Type != raft.MsgAppend {
		return false
	}
	for j := range m.Entries {
		// The first commit of a term decides on the entries of earlier leaders, for which their clients wait.
		if e := &m.Entries[j]; len(e.Data) == 0 || answersClientOf(m.To, e.Data) {
			i.awaited = max(i.awaited, e.Index)
		}
	}
	mayWait := (i.isOnlyNews(m) || isSpared && !m.IsJump) && !i.isWaiting()
	i.commit, i.round = max(i.commit, m.Commit.Index), max(i.round, m.Round)
	return mayWait
}

// takeNews ends each round. It returns the news if that is due, or else nil.
func (i *interest) takeNews() *raft.Message {
	isDue := i.hasNews && i.isNewsDue
	if i.isNewsDue = false; !isDue {
		return nil
	}
	i.hasNews, i.commit = false, max(i.commit, i.news.Commit.Index)
	return &i.news
}

func (i *interest) dropNews() { i.hasNews = false }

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
