package raft

import (
	"fmt"
	"strings"
)

// This file has the words of transcripts. A position is term/index.

func show(p Position) string { return fmt.Sprintf("%d/%d", p.Term, p.Index) }

func showEntries(entries []Entry) string {
	var positions []string
	for _, e := range entries {
		positions = append(positions, show(e.Position))
	}
	return "[" + strings.Join(positions, " ") + "]"
}

const keyNames = "xyz"

func showValues(v values, s keySet) string {
	var pairs []string
	for k := range keys {
		if s.has(k) {
			pairs = append(pairs, fmt.Sprintf("%c=%d", keyNames[k], v[k]))
		}
	}
	return strings.Join(pairs, " ")
}

func showMembers(m Membership) string {
	var names []string
	for _, id := range m.Members {
		names = append(names, nameOf(id))
	}
	return strings.Join(names, " ")
}

func showStanding(s Standing) string { return [...]string{"abstains", "accepts", "votes"}[s] }

// phrases collects the parts of a line.
type phrases []string

func (p *phrases) addIf(holds bool, format string, args ...any) {
	if holds {
		*p = append(*p, fmt.Sprintf(format, args...))
	}
}

func (p phrases) String() string { return strings.Join(p, ", ") }

func showWrite(before State, w Write) string {
	var p phrases
	p.addIf(w.Restart, "a restart at %d", w.After)
	p.addIf(w.Cut && !w.Restart, "a cut behind %d", w.After)
	p.addIf(len(w.Entries) > 0, "%s", showEntries(w.Entries))
	if s := w.State; s != nil {
		p.addIf(s.Term != before.Term, "term %d", s.Term)
		p.addIf(s.Standing != before.Standing, "that it %s", showStanding(s.Standing))
		p.addIf(s.Hole != before.Hole && s.Hole != 0, "a hole up to %d", s.Hole)
		p.addIf(s.Hole != before.Hole && s.Hole == 0, "no hole")
		p.addIf(s.Repaired != before.Repaired, "repair up to %d", s.Repaired)
		p.addIf(s.Horizon != before.Horizon, "a horizon")
		members := s.Memberships.last()
		p.addIf(members.Index > 1 && members.Index != before.Memberships.last().Index, "the members %s", showMembers(members))
	}
	switch {
	case len(p) == 0:
		return "asks for a flush"
	case w.Flush:
		return "writes " + p.String()
	}
	return "writes lazily " + p.String()
}

func showMessage(m *Message) string {
	p := phrases{fmt.Sprintf("%s in term %d", [...]string{
		MsgAppend: "Append", MsgAppendReply: "AppendReply", MsgReject: "Reject", MsgVote: "Vote", MsgVoteReply: "VoteReply",
		MsgFetch: "Fetch", MsgFetchReply: "FetchReply", MsgReadIndex: "ReadIndex", MsgReadIndexReply: "ReadIndexReply",
		MsgVoteRefusal: "VoteRefusal", MsgRecall: "Recall", MsgRecallReply: "RecallReply",
		MsgLeave: "Leave", MsgLeaveReply: "LeaveReply",
	}[m.Type], m.Term)}
	p.addIf(m.IsJump, "jump to %s", show(m.Prev))
	p.addIf(len(m.Entries) > 0, "%s", showEntries(m.Entries))
	p.addIf(m.Type != MsgAppend && m.Last != Position{}, "last %s", show(m.Last))
	p.addIf(m.Type == MsgVoteReply && m.Standing != Votes, "%s", showStanding(m.Standing))
	p.addIf(m.IsSalvaged, "salvaged")
	p.addIf(m.Stored != 0, "stored %d", m.Stored)
	p.addIf(m.Type == MsgAppend && m.Commit.Index != 0, "commit %d", m.Commit.Index)
	p.addIf(m.Round != 0, "round %d", m.Round)
	return p.String()
}

func showStatus(m *machine) string {
	p := phrases{showStanding(m.Copy().Standing) + fmt.Sprint(" in term ", m.Term())}
	p.addIf(m.IsServing(), "serves")
	p.addIf(true, "last %s, commit %d, applied %d", show(m.log.position(m.log.last())), m.Commit(), m.Copy().Applied)
	p.addIf(m.Copy().Hole != 0, "a hole up to %d", m.Copy().Hole)
	p.addIf(true, "store %s", showValues(m.values(), allKeys))
	return p.String()
}

// show describes the ring and all machines, for a search that does not get on.
func (w *world) show() string {
	text := fmt.Sprintf("\nring %+v", w.ring)
	for _, m := range w.machines {
		text += fmt.Sprintf("\n%s: %s, leader %d, members %s", m.name(), showStatus(m), m.Leader(), showMembers(m.Membership()))
	}
	return text
}
