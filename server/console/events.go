package console

import (
	"fmt"
	"slices"
	"time"
)

// Event is a change of the cluster in plain words.
type Event struct {
	At       time.Time `json:"at"`
	Severity Severity  `json:"severity"`
	Text     string    `json:"text"`
	Guide    string    `json:"guide"`
}

// The guides of events and of Work. Consoles of the previous release show them too, so they keep its names.
const (
	GuideMoving   = "nodes.md#moving-data"
	GuideRepair   = "nodes.md#repair"
	GuideFilling  = "failures.md#a-disk-is-lost"
	guideAdding   = "nodes.md#adding-a-node"
	guideRemoving = "nodes.md#removing-a-node"
	guideLeader   = "transactions.md#preferred-primaries"
	guideReturn   = "nodes.md#when-a-node-dies"
)

// journal keeps the last events, in the order of their recording.
type journal struct {
	limit  int
	events []Event
}

func (j *journal) add(severity Severity, guide, format string, args ...any) {
	j.addAt(time.Now(), severity, guide, format, args...)
}

func (j *journal) addAt(at time.Time, severity Severity, guide, format string, args ...any) {
	if len(j.events) == j.limit {
		j.events = slices.Delete(j.events, 0, 1)
	}
	j.events = append(j.events, Event{at, severity, fmt.Sprintf(format, args...), guide})
}

// compareViews records how the members and the transfers have changed.
func (j *journal) compareViews(before, now *View) {
	if before.Epoch == 0 {
		return
	}
	gone := make(map[string]Member, len(before.Members))
	for _, m := range before.Members {
		gone[m.ID] = m
	}
	for _, m := range now.Members {
		if old, known := gone[m.ID]; known {
			j.compareMember(old, m)
		} else {
			j.add(Good, guideAdding, "%s joined the cluster", m.Name)
		}
		delete(gone, m.ID)
	}
	for _, m := range gone {
		j.add(Info, guideRemoving, "%s left the cluster", m.Name)
	}
	switch {
	case len(before.Moves) == 0 && len(now.Moves) > 0:
		j.add(Info, GuideMoving, "Partitions began to move")
	case len(before.Moves) > 0 && len(now.Moves) == 0:
		j.add(Good, GuideMoving, "No partition is left to move")
	}
	switch {
	case now.Paused && !before.Paused:
		j.add(Info, GuideMoving, "Transfers were paused")
	case before.Paused && !now.Paused:
		j.add(Info, GuideMoving, "Transfers were resumed")
	}
}

// lead follows the leaders of the views.
type lead struct {
	recorded   string    // the first leader, or that of the last event
	named      string    // the leader of the last view, or ""
	since      time.Time // of the first view with named
	isFailover bool      // recorded was in trouble then
}

// follow records a new leader once it has led for leadTime.
func (l *lead) follow(now *View, j *journal) {
	if now.Leader != l.named {
		hasFailed := func(m Member) bool { return m.Name == l.recorded && (m.State != alive || m.Illness != "") }
		l.named, l.since, l.isFailover = now.Leader, time.Now(), slices.ContainsFunc(now.Members, hasFailed)
	}
	switch {
	case l.recorded == "":
	case l.named == "" || l.named == l.recorded || time.Since(l.since) < leadTime:
		return
	case l.isFailover:
		j.addAt(l.since, Warning, nodeDead.Guide, "Failover: %s took the lead from %s", l.named, l.recorded)
	default:
		j.addAt(l.since, Info, guideLeader, "%s took the lead from %s", l.named, l.recorded)
	}
	l.recorded = l.named
}

func (j *journal) compareMember(old, m Member) {
	switch m.State {
	case old.State:
	case alive:
		j.add(Good, guideReturn, "%s is alive", m.Name)
	case suspect:
		j.add(Warning, nodeSuspect.Guide, "%s is suspect", m.Name)
	case dead:
		j.add(Critical, nodeDead.Guide, "%s is dead", m.Name)
	}
	switch m.Role {
	case old.Role:
	case "leaving":
		j.add(Info, guideRemoving, "%s hands over its partitions and will leave", m.Name)
	case "removed":
		j.add(Warning, guideRemoving, "%s was removed; other nodes take over its replicas", m.Name)
	}
}

// compareFindings records the problems of a node that have begun or ended.
func (j *journal) compareFindings(name string, before, now findings) {
	for _, f := range now {
		if !before.has(f.Condition) {
			j.add(f.Severity, f.Guide, "%s", f.Text)
		}
	}
	for _, f := range before {
		if !now.has(f.Condition) {
			j.add(Good, f.Guide, "Resolved on %s: %s", name, f.Title)
		}
	}
}

// burst follows a counter, so that one event can report a whole period of growth.
type burst struct{ reported, last uint64 }

// ended returns the growth of the counter once it stands still, and 0 at other times.
func (b *burst) ended(count uint64) (growth uint64) {
	if count <= b.last {
		growth, b.reported = b.last-b.reported, count
	}
	b.last = count
	return growth
}
