package ring

import "slices"

// draft is the next ring under construction.
type draft struct {
	*Ring
	before       *Ring
	lists        [][]NodeID
	replacements []Replace // positions to hand from one node to another
	// checks run after all changes were applied, on their combined result.
	checks []func() error
}

// draft returns a mutable copy of r with the next epoch.
func (r *Ring) draft() *draft {
	d := &draft{
		before: r,
		Ring: &Ring{
			ClusterID: r.ClusterID, ClusterName: r.ClusterName, Generation: r.Generation, Epoch: r.Epoch + 1, Planned: r.Planned,
			Q: r.Q, N: r.N, PerDC: slices.Clone(r.PerDC), FormerN: r.FormerN, FormerPerDC: slices.Clone(r.FormerPerDC), Paused: r.Paused, Protected: r.Protected,
			Members: slices.Clone(r.Members), Prev: r.Voters(), Gone: slices.Clone(r.Gone), Transfers: slices.Clone(r.Transfers),
			Preferred: slices.Clone(r.Preferred), LocalPrimaries: r.LocalPrimaries, OnePrimary: r.OnePrimary, Doublings: r.Doublings, Follows: r.Follows,
			Profile: r.Profile, Agreement: r.Agreement.inNextRing(),
		},
	}
	ids := slices.Clone(r.ids)
	for p := range r.Q {
		from, to := r.starts[p], r.starts[p+1]
		d.lists = append(d.lists, ids[from:to:to])
	}
	return d
}

// seal turns the draft into a ring.
func (d *draft) seal() (*Ring, error) {
	for i := range d.Members {
		d.Members[i].Standby = d.Members[i].isStandby()
	}
	d.Preferred = slices.DeleteFunc(d.Preferred, func(id NodeID) bool { return d.Member(id) == nil })
	if len(d.Transfers) == 0 {
		d.balancePrimaries(d.sortPreferred())
	}
	if d.FormerN != 0 && (d.numbersDone() || d.FormerN == d.N && slices.Equal(d.FormerPerDC, d.PerDC)) {
		d.FormerN, d.FormerPerDC = 0, nil
	}
	d.layLists(d.lists)
	if err := d.assemble(); err != nil {
		return nil, err
	}
	return d.Ring, nil
}

// numbersDone reports whether no transfer changes the number of replicas of a partition, or with
// PerDC that of a data centre.
func (d *draft) numbersDone() bool {
	perDC := len(d.PerDC) > 0 || len(d.FormerPerDC) > 0
	return !slices.ContainsFunc(d.Transfers, func(t Transfer) bool {
		return t.From == 0 || t.To == 0 || perDC && d.Member(t.From).DC != d.Member(t.To).DC
	})
}

// setReplication changes the configured replica count, and remembers the former one until the
// change is done.
func (d *draft) setReplication(n int, perDC []DCReplicas) {
	if n == d.N && slices.Equal(perDC, d.PerDC) {
		return
	}
	if d.FormerN == 0 {
		d.FormerN, d.FormerPerDC = d.N, d.PerDC
	}
	d.N, d.PerDC = n, perDC
}

// layLists writes preference lists to the table.
func (r *Ring) layLists(lists [][]NodeID) {
	number := make(map[NodeID]uint16, len(r.Members))
	for i := range r.Members {
		number[r.Members[i].ID] = uint16(i)
	}
	r.starts, r.table = make([]uint32, 1, r.Q+1), nil
	for _, list := range lists {
		for _, id := range list {
			r.table = append(r.table, number[id])
		}
		r.starts = append(r.starts, uint32(len(r.table)))
	}
}

// listsAfter returns the lists as they are when all transfers are done.
func (d *draft) listsAfter() [][]NodeID {
	lists := make([][]NodeID, d.Q)
	for p := range lists {
		lists[p] = slices.Clone(d.lists[p])
	}
	for _, t := range d.Transfers {
		lists[t.Partition] = listAfter(d.Ring, t, lists[t.Partition])
	}
	return lists
}

// swap puts a node in another's position in a partition's list.
func (d *draft) swap(p Partition, from, to NodeID) {
	d.lists[p][slices.Index(d.lists[p], from)] = to
}

// drop deletes a node from a partition's list.
func (d *draft) drop(p Partition, id NodeID) {
	d.lists[p] = slices.DeleteFunc(d.lists[p], func(other NodeID) bool { return other == id })
}

// retire deletes a member from the ring and adds it to Gone.
func (d *draft) retire(id NodeID) {
	at, _ := d.Index(id)
	m := &d.Members[at]
	d.Gone = append(d.Gone, Gone{ID: id, Name: m.Name, Removed: m.State == Removed, Auto: m.Auto})
	if over := len(d.Gone) - MaxGone; over > 0 {
		d.Gone = d.Gone[over:]
	}
	d.Members = slices.Delete(d.Members, at, at+1)
}

// equal reports whether the draft has the same contents as r, from which it was made.
func (d *draft) equal(r *Ring) bool {
	for p := range d.lists {
		if !slices.Equal(d.lists[p], r.Replicas(Partition(p))) {
			return false
		}
	}
	if !slices.Equal(d.Preferred, r.Preferred) || d.LocalPrimaries != r.LocalPrimaries {
		return false
	}
	return d.N == r.N && d.FormerN == r.FormerN && slices.Equal(d.FormerPerDC, r.FormerPerDC) && d.Paused == r.Paused && slices.Equal(d.PerDC, r.PerDC) && slices.Equal(d.Members, r.Members) &&
		slices.Equal(d.Gone, r.Gone) && slices.Equal(d.Transfers, r.Transfers)
}
