package ring

import (
	"fmt"
	"slices"
)

// A node that arrives while a member is down is probably meant to replace that member. One with the name of a former
// member has probably been started by mistake. Neither may cause a doubling, which is for good. So such a node becomes
// a standby: a Joining member that also takes the place of the next member to go.

// HadMember reports whether a member of a name has left or was removed.
func (r *Ring) HadMember(name string) bool {
	return slices.ContainsFunc(r.Gone, func(g Gone) bool { return g.Name == name }) ||
		slices.ContainsFunc(r.Members, func(m Member) bool { return m.Name == name && m.State == Removed })
}

// UseStandbys gives a living standby the place of each member that the changes before it have removed or
// decommissioned, unless they have named a replacement.
type UseStandbys struct{ IsAlive func(NodeID) bool }

func (c UseStandbys) apply(d *draft) error {
	for _, old := range d.before.Members {
		now := d.Member(old.ID)
		goes := old.holds() && now != nil && now.State != Active
		if !goes || slices.ContainsFunc(d.replacements, func(x Replace) bool { return x.Old == old.ID }) {
			continue
		}
		if standbys := d.StandbysFor(&old, c.IsAlive); len(standbys) > 0 {
			if err := (Replace{Old: old.ID, New: standbys[d.nearest(old.ID, standbys)]}).apply(d); err != nil {
				return err
			}
		}
	}
	return nil
}

// StandbysFor returns the living standbys that could take the place of a member.
func (r *Ring) StandbysFor(old *Member, isAlive func(NodeID) bool) (ids []NodeID) {
	for i := range r.Members {
		m := &r.Members[i]
		fits := m.Weight > 0 && (len(r.PerDC) == 0 || m.DC == old.DC)
		if m.isStandby() && fits && isAlive(m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// isStandby is for drafts too, in which the flag outlasts the state.
func (m *Member) isStandby() bool { return m.Standby && m.State == Joining }

func (r *Ring) hasStandby() bool {
	return slices.ContainsFunc(r.Members, func(m Member) bool { return m.Standby })
}

// WaitingText says how an operator gives data to a Joining member.
func (m *Member) WaitingText() string {
	const add = "to add it: kvstore cluster plan, then kvstore cluster commit"
	if m.Standby {
		return fmt.Sprintf("%s waits without data, because it came while a member was down or has the name of a former one; "+
			"to make it a replacement: kvstore cluster remove NODE; %s", m.title(), add)
	}
	return fmt.Sprintf("%[1]s waits without data; to make it a replacement: kvstore cluster replace NODE %[1]s, "+
		"or for a dead node: kvstore cluster commit --remove=NODE --replace=NODE=%[1]s; %s", m.title(), add)
}
