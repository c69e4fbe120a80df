package replica

import (
	"testing"

	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

func TestEachChangeEndsAMoment(t *testing.T) {
	k, later := named("k", 1), hlc.FromMillis(1000)
	for name, change := range map[string]func(*Replica) error{
		"a write": func(r *Replica) error { return apply(t, r, k, 2, "b") },
		"a removal": func(r *Replica) error {
			_, err := r.DropOld(key.AppendUser(nil, uint64(k.Token), k.DB, k.Name), later)
			return err
		},
		"a flush":         func(r *Replica) error { r.Flush(k.DB, later); return nil },
		"a dropped range": func(r *Replica) error { return r.Abandon(0, 0, func() error { return nil }) },
	} {
		r, other := New(newDisk(), Options{Workers: 1}), New(newDisk(), Options{Workers: 1})
		t.Cleanup(r.Close)
		t.Cleanup(other.Close)
		if err := apply(t, r, k, 1, "a"); err != nil {
			t.Fatal(err)
		}
		g, moment := r.NewGroup(), r.NewMoment()
		holds := func(m Moment) bool {
			defer g.Unlock()
			return g.IsUnchangedSince(k.Token, m)
		}
		if !holds(moment) || holds(other.NewMoment()) || holds(0) {
			t.Fatal("exactly the replica's own moments have to hold")
		}
		if err := change(r); err != nil || holds(moment) {
			t.Errorf("the moment outlasts %s: %v", name, err)
		}
		if !holds(r.NewMoment()) {
			t.Errorf("a moment after %s does not hold", name)
		}
	}
}
