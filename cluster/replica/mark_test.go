package replica

import (
	"testing"

	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

func TestEachChangeEndsAMarkAndAVersion(t *testing.T) {
	k, later := named("k", 1), hlc.FromMillis(1000)
	for name, change := range map[string]func(*Replica) error{
		"a write": func(r *Replica) error { return apply(t, r, k, 2, "b") },
		"a removal": func(r *Replica) error {
			_, err := r.DropOld(key.AppendUser(nil, uint64(k.Token), k.DB, k.Name), later)
			return err
		},
		"a flush":         func(r *Replica) error { r.Flush(k.DB, later); return nil },
		"a new horizon":   func(r *Replica) error { r.SetDeathHorizon(0, 0, later); return nil },
		"a dropped range": func(r *Replica) error { return r.Abandon(0, 0, func() error { return nil }) },
		"an ingested table": func(r *Replica) error {
			publisher{&Arrival{r: r}, func() bool { return true }}.Exclusively(func() {})
			return nil
		},
	} {
		r := New(newDisk(), Options{Workers: 1})
		t.Cleanup(r.Close)
		if err := apply(t, r, k, 1, "a"); err != nil {
			t.Fatal(err)
		}
		g, mark := r.NewGroup(), r.MarkOf(k)
		holds := func() bool {
			defer g.Unlock()
			return g.TryLock(k.Token) && g.IsUnchanged(k, mark)
		}
		if !holds() || g.IsUnchanged(k, mark) {
			t.Fatal("a fresh mark has to hold exactly under the lock")
		}
		version := noteAsStrict(r, k, mark, 0)
		if !r.HasVersion(k, version, 1, 0) {
			t.Fatal("a fresh version is unknown")
		}
		if err := change(r); err != nil || holds() {
			t.Errorf("the mark outlasts %s: %v", name, err)
		}
		if r.HasVersion(k, version, 1, 0) {
			t.Errorf("the version outlasts %s", name)
		}
	}
}

// Under load, each stripe changes while a run waits for its vote. The run would then load all its keys again.
func TestAMarkOutlastsAWriteOfItsStripe(t *testing.T) {
	r := New(newDisk(), Options{Workers: 1})
	t.Cleanup(r.Close)
	k, other := named("k", 1), named("other", 2)
	if r.stripeOf(k.Token) != r.stripeOf(other.Token) {
		t.Fatal("the keys have two stripes")
	}
	mark := r.MarkOf(k)
	if err := apply(t, r, other, 1, "a"); err != nil || r.MarkOf(k) != mark {
		t.Errorf("the mark has ended: %v", err)
	}
}
