package console

import (
	"fmt"
	"slices"
	"strings"

	"kvstore/storage/plural"
)

// outlook returns Overview.Outlook. It needs the problems, and the figures of the members.
func (o *Overview) outlook() string {
	away, behind := o.unreliableMembers()
	isCritical := len(o.Problems) > 0 && o.Problems[0].Severity == Critical
	isOutage := isCritical || len(away) > 0 || o.Quorums.Lost > 0
	isExposed := o.mayLackWrites(len(away) + behind)
	switch {
	case !isOutage || o.Epoch == 0:
		return ""
	case isExposed && len(away) > 0:
		return fmt.Sprintf("Data is at risk if %s %s: the latest writes may be nowhere else. %s",
			listed(away), choose(away, "does not return with its disk", "do not return with their disks"), remedy(away))
	case isExposed:
		return "Data may be at risk: too few replicas are known to be up to date. Stop no node, and follow the first problem."
	case slices.ContainsFunc(o.Problems, func(p Problem) bool { return p.Name == damage.Name }):
		return "Data may be at risk: a node has damaged records, which only other replicas can repair. Keep the disks of all nodes."
	case len(away) > 0:
		return "No data is at risk: the other nodes have every write that was acknowledged at the default level. " + remedy(away)
	}
	return "No stored data is at risk: all nodes are alive. Follow the first problem."
}

// unreliableMembers returns the names of the members with data that do not answer. behind counts those that answer, but
// whose copies do not all count.
func (o *Overview) unreliableMembers() (away []string, behind int) {
	for _, m := range o.Members {
		isDegraded := m.Illness != "" && m.Figures != nil // it is suspect, and still answers
		switch {
		case m.Role == "joining" || m.Role == "removed":
		case m.State != alive && !isDegraded:
			away = append(away, m.Name)
		case isBehind(m):
			behind++
		}
	}
	slices.Sort(away)
	return away, behind
}

// mayLackWrites reports whether a write at the default level may be only on the unreliable members.
func (o *Overview) mayLackWrites(unreliable int) bool {
	if o.SloppyCopies > 0 { // fallbacks keep the quorums, so these say nothing of the data
		return unreliable >= o.SloppyCopies
	}
	return o.Quorums.Lost > 0 || unreliable > 1 && slices.ContainsFunc(o.Members, isBehind)
}

func isBehind(m Member) bool { return m.Figures != nil && m.Figures.Lacking > 0 }

func remedy(away []string) string {
	return fmt.Sprintf("Start %s; if %s, repair the network.", listed(away), choose(away, "it runs", "they run"))
}

// listed names some members in a sentence: "n1", "n1 and n2", or "the 5 missing nodes".
func listed(names []string) string {
	if len(names) > 2 {
		return "the " + plural.Of(len(names), "missing node")
	}
	return strings.Join(names, " and ")
}

func choose(names []string, forOne, forSeveral string) string {
	if len(names) == 1 {
		return forOne
	}
	return forSeveral
}
