package removal

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// report is a member's answer to a survey.
type report struct {
	Overdue  []ring.NodeID           // dead for Options.After, as this member sees it
	Whole    partitions              // its copies that are neither damaged nor being filled
	Receipts map[ring.NodeID]receipt // by the node that has handed over
}

// survey has the reports of the living members. All other members are absent.
type survey map[ring.NodeID]*report

func (s survey) absent(id ring.NodeID) bool { return s[id] == nil }

func (s survey) present(id ring.NodeID) bool { return s[id] != nil }

// decide returns the member to remove now, or why none may go. w is the number of nodes that have
// each acknowledged write.
func decide(r *ring.Ring, s survey, w int) (*ring.Member, error) {
	switch {
	case halfOfVoters(r, s.absent):
		return nil, errors.New("no majority of the members answers")
	case r.Paused:
		return nil, errors.New("moves are paused")
	case s.replacing(r):
		return nil, errors.New("the replicas of the last removed node are still being filled")
	}
	var why error
	for i := range r.Members {
		m := &r.Members[i]
		if m.State == ring.Removed || !s.absent(m.ID) {
			continue
		}
		if why = cmp.Or(s.checkOverdue(r, m), s.checkRemaining(r, m)); why == nil {
			if err := s.checkCopies(r, w); err != nil {
				return nil, err
			}
			return m, nil
		}
	}
	return nil, cmp.Or(why, errors.New("all members answer"))
}

// replacing reports whether the replicas of a removed member are being filled, and can do without
// the absent members. A fill that needs one of them waits until that one is removed too.
func (s survey) replacing(r *ring.Ring) (yes bool) {
	removed := func(id ring.NodeID) bool { return id != 0 && r.Member(id).State == ring.Removed }
	awaited := func(id ring.NodeID) bool { return id != 0 && s.absent(id) && !removed(id) }
	for _, t := range r.Transfers {
		if awaited(t.From) || awaited(t.To) || slices.ContainsFunc(r.Replicas(t.Partition), awaited) {
			return false
		}
		yes = yes || removed(t.From)
	}
	return yes
}

// checkOverdue requires that all living members find m overdue.
func (s survey) checkOverdue(r *ring.Ring, m *ring.Member) error {
	for i := range r.Members {
		if other := &r.Members[i]; !s.absent(other.ID) && !slices.Contains(s[other.ID].Overdue, m.ID) {
			return fmt.Errorf("%s has not seen %s dead for cluster.remove_after, or lacks that setting", other.Name, m.Name)
		}
	}
	return nil
}

// checkRemaining requires a living member for each replica. With numbers by data centre, only the
// data centre of m counts. A standby counts if it will take the place of m.
func (s survey) checkRemaining(r *ring.Ring, m *ring.Member) error {
	need, have := r.ReplicasIn(m.DC), 0
	if m.State == ring.Active && m.Weight > 0 {
		have = min(len(r.StandbysFor(m, s.present)), 1)
	}
	for id := range s {
		if other := r.Member(id); other != nil && other.State == ring.Active && other.Weight > 0 && (len(r.PerDC) == 0 || other.DC == m.DC) {
			have++
		}
	}
	if have < need {
		return fmt.Errorf("too few nodes would be left without %s: %d for %d replicas", m.Name, have, need)
	}
	return nil
}

// checkCopies requires that the living members have all acknowledged writes of every partition.
func (s survey) checkCopies(r *ring.Ring, w int) error {
	// A client may choose a majority although the default is higher. With W=1, the operator has
	// accepted that one node takes writes with it.
	tolerated := max(min(w, r.N/2+1)-1, 1)
	latest := make(map[ring.NodeID]hlc.Timestamp)
	for _, report := range s {
		for id, got := range report.Receipts {
			latest[id] = max(latest[id], got.Time)
		}
	}
	// A joining member takes no writes.
	absent := slices.DeleteFunc(slices.Clone(r.Members), func(m ring.Member) bool { return !s.absent(m.ID) || m.State == ring.Joining })
	for p := range ring.Partition(r.Q) {
		whole, unaccounted := s.copies(r, p)
		if len(whole) == 0 {
			return fmt.Errorf("partition %d has no complete living copy", p)
		}
		for _, m := range absent {
			if !slices.ContainsFunc(whole, func(holder *report) bool {
				got := holder.Receipts[m.ID]
				return got.Time == latest[m.ID] && got.Partitions.has(p)
			}) {
				unaccounted = append(unaccounted, m.Name)
			}
		}
		if len(unaccounted) > tolerated {
			return fmt.Errorf("partition %d may lack writes that only %s acknowledged", p, strings.Join(unaccounted, " and "))
		}
	}
	return nil
}

// copies returns the reports of the whole living replicas of a partition, and the names of those
// that have lost data. The replacement of a removed member is neither: it never had the data.
func (s survey) copies(r *ring.Ring, p ring.Partition) (whole []*report, lost []string) {
	replacement, unfilled := r.Unfilled(p)
	for position, id := range r.Replicas(p) {
		switch {
		case s.absent(id), unfilled && position == replacement:
		case s[id].Whole.has(p):
			whole = append(whole, s[id])
		default:
			lost = append(lost, r.Member(id).Name)
		}
	}
	return whole, lost
}
