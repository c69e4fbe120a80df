package replog

import (
	"errors"
	"slices"
	"sort"

	"kvstore/cluster/raft"
	"kvstore/cluster/vclock/hlc"
)

// A write that may be retried has a Name, with which it signs its entry. If its outcome is unknown, the client's node inquires:
//
//	the client's node   Recall: the committed entries of its own tail may have the name
//	the leader          Run.Inquire: looks at its tail, and appends a bar of the name
//
// No leader proposes a name that its log bars. So once the bar is committed, a write that has not run never will. The client's
// node then submits it again.

// ErrBarred refuses the effects of a named write about which its node has inquired, or may have.
var ErrBarred = errors.New("the write was given up by its node")

// Fate is what a log knows of a named write.
type Fate uint8

// The fates.
const (
	Forgotten Fate = iota // the tail does not reach back to the time of the name
	Ran
	NotRun
)

// Finding is the fate of a write. Reply is that of its signature, and must not be changed.
type Finding struct {
	Fate
	Reply []byte
}

// names follows the signatures of the committed entries. Log.mu guards it.
type names struct {
	// passed says where the search for a name may begin. Indexes and times rise. The last element has the commit index of
	// the last round. There is none before the first round.
	passed []passedNames
	// barred is at or after each name that the log bars.
	barred hlc.Timestamp
	// riders has the signatures that answer clients of this node. It belongs to the driver.
	riders []Signature
	// origin is nil, or the log whose heir this one has become in this process. It has no name after inherited.
	origin    *Log
	inherited hlc.Timestamp
}

// inherit follows the beginning of an heir. The caller holds the mutexes of both logs.
func (n *names) inherit(origin *Log) {
	n.passed, n.barred = append(n.passed[:0], passedNames{}), origin.waits.names.barred
	n.origin, n.inherited = origin, origin.o.Clock.Last()
}

// passedNames says that no entry up to an index has a later name than a time.
type passedNames struct {
	index  raft.Index
	latest hlc.Timestamp
}

// since returns an index up to which no entry has a name of some time, if one is known.
func (n *names) since(t hlc.Timestamp) (_ raft.Index, isKnown bool) {
	i := sort.Search(len(n.passed), func(i int) bool { return n.passed[i].latest >= t })
	if i == 0 {
		return 0, false
	}
	return n.passed[i-1].index, true
}

// unsigned returns an index up to which no inquiry needs the tail.
func (n *names) unsigned() raft.Index {
	if len(n.passed) == 0 {
		return 0
	}
	return n.passed[0].index
}

// passNames looks at the entries that were committed since the last round. The caller holds mu.
func (l *Log) passNames() {
	n, commit := &l.waits.names, l.node.Commit()
	var last passedNames
	if len(n.passed) > 0 {
		if last = n.passed[len(n.passed)-1]; last.index == commit {
			return
		}
	}
	entries, areAll := l.node.Since(last.index)
	mayHaveOrigin := last.index == 0 && n.origin == nil && l.node.Copy().Hole != 0
	if hasMissed := !areAll || mayHaveOrigin; len(n.passed) == 0 || hasMissed || last.index > commit {
		// This process has not seen some entries. Its clock has passed their names, because each message brings that of its sender.
		now := l.o.Clock.Last()
		n.passed, n.barred = append(n.passed[:0], passedNames{commit, now}), now
		return
	}
	next := passedNames{commit, last.latest}
	for i := range entries[:commit-last.index] {
		for s := range signaturesIn(signaturesOf(entries[i].Data)) {
			if next.latest = max(next.latest, s.Time); s.isBar {
				n.barred = max(n.barred, s.Time)
			} else if s.Request != 0 && s.By == uint32(l.o.Self) {
				n.riders = append(n.riders, s)
			}
		}
	}
	if next.latest == last.latest {
		n.passed = n.passed[:len(n.passed)-1]
	}
	for n.passed = append(n.passed, next); len(n.passed) > 1; n.passed = n.passed[1:] {
		if _, isInTail := l.node.Since(n.passed[0].index); isInTail {
			break
		}
	}
}

// riders is the Waiter that passes names.riders to Options.Replied.
type riders Log

func (l *riders) Decided(uint64, Outcome) {
	n := &l.waits.names
	for _, s := range n.riders {
		l.o.Replied(s)
	}
	n.riders = slices.Delete(n.riders, 0, len(n.riders))
}

// search is a part of the tail in which some names are looked up.
type search struct {
	entries []raft.Entry
	earlier [][]raft.Entry // of the origins
	// complete has, for each name, whether no entry before these has it.
	complete []bool
}

// beginSearch returns the entries that may have some names. No entry up to cleared has any of them. The caller holds mu.
func (l *Log) beginSearch(asked []Name, cleared raft.Index) (s search) {
	from := raft.AnyIndex
	for _, name := range asked {
		since, isKnown := l.waits.names.since(name.Time)
		since = max(since, cleared)
		_, areAll := l.node.Since(since)
		from, s.complete = min(from, since), append(s.complete, areAll && (isKnown || cleared > 0))
	}
	s.entries, _ = l.node.Since(from)
	if n := &l.waits.names; n.origin != nil && cleared == 0 && slices.ContainsFunc(asked, func(a Name) bool { return a.Time <= n.inherited }) {
		s.addOrigin(n, asked)
	}
	return s
}

// addOrigin extends a search to the log that had the keys before a doubling.
func (s *search) addOrigin(n *names, asked []Name) {
	n.origin.mu.Lock()
	defer n.origin.mu.Unlock()
	before := n.origin.beginSearch(asked, 0)
	s.earlier = append(before.earlier, before.entries)
	for i, name := range asked {
		s.complete[i] = s.complete[i] && (before.complete[i] || name.Time > n.inherited)
	}
}

// findings returns one for each name, and whether the entries bar any of them.
func (s search) findings(asked []Name) (found []Finding, hasBar bool) {
	found = make([]Finding, len(asked))
	places := make(map[Name]int, len(asked))
	for i, name := range asked {
		if places[name] = i; s.complete[i] {
			found[i].Fate = NotRun
		}
	}
	for sign := range s.signatures {
		if at, isAsked := places[sign.Name]; isAsked && sign.isBar {
			hasBar = true
		} else if isAsked {
			found[at] = Finding{Ran, sign.Reply}
		}
	}
	return found, hasBar
}

// signatures yields those of all entries.
func (s search) signatures(yield func(Signature) bool) {
	for _, entries := range append(s.earlier, s.entries) {
		for i := range entries {
			for sign := range signaturesIn(signaturesOf(entries[i].Data)) {
				if !yield(sign) {
					return
				}
			}
		}
	}
}

// Recall looks for some names in the committed entries of this replica. Only the fate Ran is final. No entry up to cleared has
// one of the other names.
func (l *Log) Recall(asked []Name) (found []Finding, cleared raft.Index) {
	l.mu.Lock()
	s, commit := l.beginSearch(asked, 0), l.node.Commit()
	l.mu.Unlock()
	s.entries = s.entries[:sort.Search(len(s.entries), func(i int) bool { return s.entries[i].Index > commit })]
	if found, _ = s.findings(asked); slices.ContainsFunc(found, func(f Finding) bool { return f.Fate == Forgotten }) {
		return found, 0
	}
	return found, commit
}

// Inquire bars some names, and returns their fates and the index of the bar. These hold once that entry is committed. cleared
// is from Recall at any replica of this log, or 0. The errors are those of Propose.
func (r *Run) Inquire(asked []Name, cleared raft.Index) (found []Finding, index uint64, err error) {
	l, bars := r.log, Signatures{}
	for _, name := range asked {
		bars.Add(Signature{Name: name, isBar: true})
	}
	l.mu.Lock()
	s := l.beginSearch(asked, cleared)
	if index, err = r.append((&runEntry{signatures: bars.encoded}).append(nil)); err == nil {
		for _, name := range asked {
			l.waits.names.barred = max(l.waits.names.barred, name.Time)
		}
	}
	l.mu.Unlock()
	found, _ = s.findings(asked)
	return found, index, err
}

// Bars reports whether the log may have a bar of a signature.
func (l *Log) Bars(signatures *Signatures) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bars(signatures)
}

// bars is Bars. The caller holds mu.
func (l *Log) bars(signatures *Signatures) bool {
	barred := l.waits.names.barred
	if signatures.IsEmpty() || signatures.earliest > barred {
		return false
	}
	var asked []Name
	for s := range signaturesIn(signatures.encoded) {
		if s.Time <= barred {
			asked = append(asked, s.Name)
		}
	}
	found, hasBar := l.beginSearch(asked, 0).findings(asked)
	return hasBar || slices.ContainsFunc(found, func(f Finding) bool { return f.Fate != NotRun })
}
