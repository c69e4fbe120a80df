package ring

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvstore/storage/plural"
)

// Change is one of the changes that Replan makes, in the order in which they are passed.
type Change interface {
	// apply makes the change to the draft, or returns why it is impossible.
	apply(d *draft) error
}

// AsOf refuses with ErrStale a plan that was made for an older ring, if transfers were planned
// since. Steps of transfers do not make a plan stale.
type AsOf struct{ Epoch Epoch }

// Commit makes Joining members Active.
type Commit struct{}

// Decommission makes a member hand over its partitions.
type Decommission struct{ ID NodeID }

// Remove declares a member dead. Other replicas fill the nodes that replace it.
type Remove struct {
	ID   NodeID
	Lose bool // also if no other node has some of its partitions, which then begin empty
	// Auto says that the living members are known to have all its acknowledged writes. So the node
	// may delete its data when it returns.
	Auto bool
}

// Replace gives the positions of Old, which leaves or was removed, to New, as far as the balance
// allows. New has joined, or joins with this change.
type Replace struct{ Old, New NodeID }

// Weight changes a member's weight.
type Weight struct {
	ID NodeID
	W  float64
}

// ReduceWeight makes a member whose disk is low hold only a part of its share. Part is above 0 and at
// most 1; 1 restores the whole share.
type ReduceWeight struct {
	ID   NodeID
	Part float64
}

// Replication changes the number of replicas: N of each partition, or with PerDC the given number
// in each data centre. With PerDC, N is zero or their sum.
type Replication struct {
	N     int
	PerDC []DCReplicas
}

func (c AsOf) apply(d *draft) error {
	if d.Planned > c.Epoch {
		return fmt.Errorf("%w: the plan is of epoch %d, and at epoch %d something else was planned; look at the new plan and commit that", ErrStale, c.Epoch, d.Planned)
	}
	return nil
}

func (Commit) apply(d *draft) error {
	for i := range d.Members {
		if m := &d.Members[i]; m.State == Joining {
			m.State = Active
		}
	}
	return nil
}

func (c Decommission) apply(d *draft) error {
	m, err := d.liveMember(c.ID)
	if err != nil {
		return fmt.Errorf("decommission: %w", err)
	}
	if m.State == Joining {
		d.retire(c.ID)
		return nil
	}
	held := m.holds()
	m.State = Leaving
	d.checkRemaining(held, m.DC, "decommission "+m.title())
	return nil
}

func (c Weight) apply(d *draft) error {
	m, err := d.liveMember(c.ID)
	if err != nil {
		return fmt.Errorf("weight: %w", err)
	}
	held := m.holds()
	m.Weight, m.Full = c.W, 0
	if err := m.validate(); err != nil {
		return err
	}
	d.checkRemaining(held && !m.holds(), m.DC, fmt.Sprintf("weight %s 0", m.title()))
	return nil
}

func (c ReduceWeight) apply(d *draft) error {
	m, err := d.liveMember(c.ID)
	if err != nil {
		return fmt.Errorf("relieve: %w", err)
	}
	if !(c.Part > 0 && c.Part <= 1) {
		return fmt.Errorf("relieve %s: %v is no part of its share", m.title(), c.Part)
	}
	full := cmp.Or(m.Full, m.Weight)
	m.Weight, m.Full = full*c.Part, full
	if c.Part == 1 {
		m.Full = 0
	}
	return m.validate()
}

// checkRemaining adds a final check if less is true, which means that a member of a data centre
// ceases to hold partitions. The check refuses the changes if they leave fewer members than
// configured replicas.
func (d *draft) checkRemaining(less bool, dc, what string) {
	if !less {
		return
	}
	d.checks = append(d.checks, func() error {
		n, where := d.N, ""
		if len(d.PerDC) > 0 {
			n, where = d.ReplicasIn(dc), " in data centre "+dc
		} else {
			dc = ""
		}
		left := d.holders(dc)
		if left >= n {
			return nil
		}
		how := d.replicationWith(dc, left)
		if how != "" {
			how = ", or ask for fewer replicas: kvstore cluster replication " + how
		}
		return fmt.Errorf("%s: %s would be left%s for %d replicas; add a node%s first%s", what, plural.Of(left, "member"), where, n, where, how)
	})
}

// holders returns the number of members that may hold partitions: those of one data centre, or all
// if dc is empty.
func (d *draft) holders(dc string) (n int) {
	for i := range d.Members {
		if m := &d.Members[i]; m.holds() && (dc == "" || m.DC == dc) {
			n++
		}
	}
	return n
}

// replicationWith returns the text of ReplicationText for n replicas in a data centre, or in all.
// It is empty if no replicas would be left.
func (d *draft) replicationWith(dc string, n int) string {
	perDC := slices.Clone(d.PerDC)
	if len(perDC) == 0 {
		if n == 0 {
			return ""
		}
		return ReplicationText(n, nil)
	}
	for i := range perDC {
		if perDC[i].DC == dc {
			perDC[i].N = n
		}
	}
	perDC = slices.DeleteFunc(perDC, func(c DCReplicas) bool { return c.N == 0 })
	if len(perDC) == 0 {
		return ""
	}
	return ReplicationText(0, perDC)
}

// ReplicationText formats a replica count as kvstore cluster replication accepts it: "3" or
// "east=3,west=3".
func ReplicationText(n int, perDC []DCReplicas) string {
	if len(perDC) == 0 {
		return fmt.Sprint(n)
	}
	var parts []string
	for _, dc := range perDC {
		parts = append(parts, fmt.Sprintf("%s=%d", dc.DC, dc.N))
	}
	return strings.Join(parts, ",")
}

// ReplicasIn returns the greatest number of replicas of a partition that a data centre may have.
func (r *Ring) ReplicasIn(dc string) int {
	if len(r.PerDC) == 0 {
		return r.N
	}
	at, found := slices.BinarySearchFunc(r.PerDC, dc, func(d DCReplicas, dc string) int { return cmp.Compare(d.DC, dc) })
	if !found {
		return 0
	}
	return r.PerDC[at].N
}

func (c Remove) apply(d *draft) error {
	m := d.Member(c.ID)
	switch {
	case m == nil:
		return fmt.Errorf("remove: %w", d.Refusal(c.ID, ""))
	case m.State == Removed:
		return nil
	case m.State == Joining:
		m.State, m.Auto = Removed, c.Auto
		d.retire(c.ID)
		return nil
	}
	if only := d.onlyWith(c.ID); len(only) > 0 && !c.Lose {
		return fmt.Errorf("remove %s: nobody else has %s; bring it back, decommission it so that they move, or lose them with --lose", m.title(), partitions(only))
	}
	m.State, m.Auto = Removed, c.Auto
	d.Transfers = slices.DeleteFunc(d.Transfers, func(t Transfer) bool { return t.Step != Waiting && d.applyDeath(t, c.ID) })
	return nil
}

// partitions returns a text that names the first few partitions.
func partitions(ps []Partition) string {
	if len(ps) == 1 {
		return fmt.Sprint("partition ", ps[0])
	}
	const named = 5
	var names []string
	for _, p := range ps[:min(len(ps), named)] {
		names = append(names, fmt.Sprint(p))
	}
	text := "partitions " + strings.Join(names, ", ")
	if more := len(ps) - named; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// onlyWith returns the partitions of which the given node has the only complete living copy. With
// zero it returns those without a complete living copy.
func (d *draft) onlyWith(id NodeID) (only []Partition) {
	at := 0
	for p, list := range d.lists {
		full := slices.DeleteFunc(slices.Clone(list), d.removed)
		for ; at < len(d.Transfers) && int(d.Transfers[at].Partition) == p; at++ {
			switch t := d.Transfers[at]; {
			case t.Step == Switched:
				full = append(full, t.From)
			case t.Step == Copying && d.fills(t):
				full = slices.DeleteFunc(full, func(id NodeID) bool { return id == t.To })
			}
		}
		if len(full) == 0 && id == 0 || len(full) == 1 && full[0] == id {
			only = append(only, Partition(p))
		}
	}
	return only
}

// applyDeath applies the death of a node to a transfer under way, and reports whether that ends the
// transfer.
func (d *draft) applyDeath(t Transfer, dead NodeID) (ends bool) {
	list := d.lists[t.Partition]
	switch {
	case t.From != dead && t.To != dead:
		return false
	case t.Step == Switched && t.To == dead: // From still has all data
		d.swap(t.Partition, t.To, t.From)
	case t.Step == Switched: // To has all data
	case t.From == dead && t.To == 0:
		d.drop(t.Partition, dead)
	case t.From == dead && !slices.Contains(list, t.To): // the other replicas fill To
		d.swap(t.Partition, t.From, t.To)
		return false
	}
	return true
}

func (c Replace) apply(d *draft) error {
	if c.Old == c.New {
		return errors.New("replace: a node cannot take its own place")
	}
	old := d.Member(c.Old)
	if old == nil {
		return fmt.Errorf("replace: %w", d.Refusal(c.Old, ""))
	}
	replacement, err := d.liveMember(c.New)
	if err != nil {
		return fmt.Errorf("replace %s: %w", old.title(), err)
	}
	if replacement.State == Leaving {
		return fmt.Errorf("replace %s: %s is leaving itself", old.title(), replacement.title())
	}
	replacement.State = Active
	d.replacements = append(d.replacements, c)
	if old.State == Removed {
		return nil
	}
	return Decommission{ID: c.Old}.apply(d)
}

func (c Replication) apply(d *draft) error {
	perDC := sortPerDC(c.PerDC)
	n := c.N
	if len(perDC) > 0 && n == 0 {
		for _, dc := range perDC {
			n += dc.N
		}
	}
	if err := checkShape(d.Q, n); err != nil {
		return err
	}
	if err := checkPerDC(n, perDC); err != nil {
		return err
	}
	before := &Ring{N: d.N, PerDC: d.PerDC}
	d.setReplication(n, perDC)
	d.checks = append(d.checks, func() error { return d.checkReplication(before) })
	return nil
}

// checkReplication refuses a higher replica count than before if there are too few members for it.
// A lower count is allowed even if there are too few members for it.
func (d *draft) checkReplication(before *Ring) error {
	text := "replication " + ReplicationText(d.N, d.PerDC)
	if len(d.PerDC) == 0 {
		if have := d.holders(""); d.N > have && d.N > before.N {
			return fmt.Errorf("%s: %s could hold a replica; add nodes first, or ask for %d at most", text, plural.Of(have, "member"), have)
		}
		return nil
	}
	var dcs []string
	for i := range d.Members {
		if dc := d.Members[i].DC; !slices.Contains(dcs, dc) {
			dcs = append(dcs, dc)
		}
	}
	slices.Sort(dcs)
	for _, c := range d.PerDC {
		have, had := d.holders(c.DC), 0
		if len(before.PerDC) > 0 {
			had = before.ReplicasIn(c.DC)
		}
		switch {
		case c.N <= have || c.N <= had:
		case !slices.Contains(dcs, c.DC):
			return fmt.Errorf("%s: no member is in data centre %s; the data centres are %s", text, c.DC, strings.Join(dcs, ", "))
		default:
			return fmt.Errorf("%s: in data centre %s %s could hold a replica; add nodes there first, or ask for %d at most", text, c.DC, plural.Of(have, "member"), have)
		}
	}
	return nil
}

func sortPerDC(perDC []DCReplicas) []DCReplicas {
	return slices.SortedFunc(slices.Values(perDC), func(a, b DCReplicas) int { return cmp.Compare(a.DC, b.DC) })
}

// liveMember returns a member that is not removed.
func (d *draft) liveMember(id NodeID) (*Member, error) {
	if err := d.Refusal(id, ""); err != nil {
		return nil, err
	}
	return d.Member(id), nil
}
