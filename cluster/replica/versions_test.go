package replica

import "testing"

// noteAsStrict notes the version of a string at the time 0, as if it had the term 1 and a deadline.
func noteAsStrict(r *Replica, k Key, before Mark, deadline int64) uint64 {
	s, _, _ := r.TryRead(k)
	defer r.Release(s)
	s.Object.Term, s.Object.Siblings[0].Deadline = 1, deadline
	return r.NoteVersion(s, k, before, 0)
}

func TestVersionIsKnownOnlyWhileItIsSure(t *testing.T) {
	r, k := New(newDisk(), Options{Workers: 1}), named("k", 1)
	t.Cleanup(r.Close)
	old := r.MarkOf(k)
	if err := apply(t, r, k, 1, "a"); err != nil {
		t.Fatal(err)
	}
	if r.HasVersion(k, noteAsStrict(r, k, old, 0), 1, 0) {
		t.Error("a version is known whose load has raced with a write")
	}
	if r.HasVersion(k, noteAsStrict(r, k, r.MarkOf(k), versionPeriod-1), 1, 0) {
		t.Error("a version is known that expires within its period")
	}
	version := noteAsStrict(r, k, r.MarkOf(k), 2*versionPeriod)
	for name, row := range map[string]struct{ got, want bool }{
		"the version":     {r.HasVersion(k, version, 1, versionPeriod-1), true},
		"another version": {r.HasVersion(k, version+1, 1, 0), false},
		"another term":    {r.HasVersion(k, version, 2, 0), false},
		"the next period": {r.HasVersion(k, version, 1, versionPeriod), false},
	} {
		if row.got != row.want {
			t.Errorf("%s is known: %v", name, row.got)
		}
	}
}
