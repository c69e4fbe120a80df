package repository

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/backup"
)

// made is a backup in a story. Its table has the name of a letter.
type made struct {
	table, lineage, node string
	skew                 time.Duration // of its clock
	by040                bool
}

const month = 30 * 24 * time.Hour

// tell makes the backups of a story, an hour apart.
func tell(t *testing.T, r *Repository, story ...made) {
	t.Helper()
	for _, m := range story {
		u := uploadOf(t, m.table)
		u.Manifest.ClusterID, u.Manifest.NodeID, u.Manifest.Ended = cmp.Or(m.lineage, "A"), cmp.Or(m.node, "0a"), time.Now().UTC().Add(m.skew+1234*time.Microsecond)
		time.Sleep(time.Second)
		l, err := r.Lock(t.Context(), "n1", "a backup")
		must(t, err)
		must(t, r.Upload(t.Context(), u))
		if b := (&Backup{Format: format, Parts: []*backup.Manifest{u.Manifest}}); m.by040 {
			content, _ := json.Marshal(b)
			must(t, r.write(t.Context(), entryName(b.Time(), content), content))
		} else {
			must(t, l.Commit(b))
		}
		l.Release()
		time.Sleep(time.Hour)
	}
}

// chosen returns the tables of the backup of a choice, "unclear" or "none".
func chosen(t *testing.T, r *Repository, which Choice) string {
	t.Helper()
	_, b, err := r.Choose(t.Context(), which)
	switch {
	case errors.Is(err, ErrUnclear):
		return "unclear"
	case errors.Is(err, ErrNoBackup):
		return "none"
	}
	must(t, err)
	tables, err := restore(t, r, b)
	must(t, err)
	return tables
}

func TestNewestBackupIsTheLastOneMade(t *testing.T) {
	for name, c := range map[string]struct {
		story        []made
		newest, kept string
	}{
		"a clock ahead":                {[]made{{table: "a", skew: month}, {table: "b"}}, "b", "b"},
		"a clock behind":               {[]made{{table: "a"}, {table: "b", skew: -month}}, "b", "b"},
		"a clock ahead in 0.4.0":       {[]made{{table: "a", skew: month, by040: true}, {table: "b", by040: true}}, "b", "b"},
		"both releases in turn":        {[]made{{table: "a", by040: true}, {table: "b", skew: month}, {table: "c", by040: true}, {table: "d", skew: -month}}, "d", "d"},
		"back to 0.4.0":                {[]made{{table: "a", skew: month}, {table: "b", by040: true}}, "b", "b"},
		"two clusters":                 {[]made{{table: "a"}, {table: "b"}, {table: "x", lineage: "X", node: "0f"}}, "unclear", "b x"},
		"two clusters in 0.4.0":        {[]made{{table: "a", by040: true}, {table: "x", lineage: "X", node: "0f", by040: true}}, "unclear", "a x"},
		"restored":                     {[]made{{table: "a"}, {table: "b", lineage: "B"}, {table: "c", lineage: "B"}}, "c", "a c"},
		"restored twice":               {[]made{{table: "a", by040: true}, {table: "b", lineage: "B"}, {table: "c", lineage: "C"}}, "c", "a b c"},
		"a copy beside the original":   {[]made{{table: "a"}, {table: "x", lineage: "X"}, {table: "b"}, {table: "y", lineage: "X"}}, "unclear", "b y"},
		"the original beside its copy": {[]made{{table: "a"}, {table: "x", lineage: "X"}, {table: "b"}}, "unclear", "x b"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := New(newMemory())
			tell(t, r, c.story...)
			entries, err := r.Entries(t.Context())
			must(t, err)
			for i, e := range entries { // all that a list prints
				printed, err := time.Parse(time.RFC3339, e.Time.Format(TimeFormat))
				must(t, err)
				if got := chosen(t, r, Choice{Before: printed}); got != c.story[i].table {
					t.Errorf("%s: the time of backup %d chooses %s", name, i, got)
				}
				if got := chosen(t, r, Choice{Sequence: e.Sequence}); e.Sequence > 0 && got != c.story[i].table {
					t.Errorf("%s: the sequence of backup %d chooses %s", name, i, got)
				}
			}
			last := c.story[len(c.story)-1]
			if got := chosen(t, r, Choice{Lineage: cmp.Or(last.lineage, "A")}); got != last.table {
				t.Errorf("%s: the last lineage chooses %s", name, got)
			}
			before := chosen(t, r, Choice{})
			must(t, prune(t, r, 0))
			if after := chosen(t, r, Choice{}); before != c.newest || after != c.newest || contents(t, r) != c.kept {
				t.Errorf("%s: the newest is %s, and after a prune %s of %q", name, before, after, contents(t, r))
			}
		})
	}
}

func TestWrongClockNeitherChoosesNorPrunes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemory()
		r := New(store)
		tell(t, r, made{table: "a"}, made{table: "b", skew: -month}, made{table: "c"})
		if got := chosen(t, r, Choice{Before: time.Now().Add(-150 * time.Minute)}); got != "unclear" {
			t.Errorf("a time between a and b chooses %s", got)
		}
		if must(t, prune(t, r, 24*time.Hour)); contents(t, r) != "a b c" {
			t.Errorf("of three young backups there are %q", contents(t, r))
		}
		time.Sleep(month) // only at the machine of the prune
		store.behind = month
		if must(t, prune(t, r, 24*time.Hour)); contents(t, r) != "a b c" {
			t.Errorf("a prune with a clock ahead leaves %q", contents(t, r))
		}
	})
}

func TestSequenceNeverReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemory()
		r := New(store)
		tell(t, r, made{table: "a"}, made{table: "b"})
		delete(store.objects, store.names(backupsFolder)[1])
		tell(t, r, made{table: "c"})
		if two, three := chosen(t, r, Choice{Sequence: 2}), chosen(t, r, Choice{Sequence: 3}); two != "none" || three != "c" {
			t.Errorf("2 is %s, and 3 is %s", two, three)
		}
		o := store.objects[catalogName]
		o.content = []byte(strings.Replace(string(o.content), `"sequence":1`, `"sequence":9`, 1))
		store.objects[catalogName] = o
		if _, _, err := r.Choose(t.Context(), Choice{}); !errors.Is(err, backup.ErrDamaged) {
			t.Errorf("with a damaged catalog: %v", err)
		}
		if delete(store.objects, catalogName); chosen(t, r, Choice{}) != "c" {
			t.Error("without a catalog the times do not count")
		}
	})
}

func TestWhoMayUseARepository(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(newMemory())
		must(t, r.Admits(t.Context(), Cluster{Name: "any", Lineage: "Z"}))
		tell(t, r, made{table: "a", by040: true})
		for _, c := range []struct {
			who  Cluster
			want string
		}{
			{Cluster{Name: "c", Lineage: "A"}, ""},
			{Cluster{Name: "c", Lineage: "B", Nodes: []string{"0b", "0a"}}, ""},
			{Cluster{Name: "c", Lineage: "X", Nodes: []string{"0f"}}, "--new-lineage"},
			{Cluster{Name: "c", Lineage: "X", Nodes: []string{"0f"}, IsNew: true}, ""},
			{Cluster{Name: "copy", Lineage: "B", Nodes: []string{"0a"}, IsNew: true}, "give each cluster its own"},
		} {
			if err := r.Admits(t.Context(), c.who); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%+v: %v", c.who, err)
			}
		}
	})
}

func TestPruneForgetsALineage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(newMemory())
		tell(t, r, made{table: "a"}, made{table: "x", lineage: "X", node: "0f"})
		for _, lineage := range []string{"X", "a typo"} {
			if err := prune(t, r, 0, lineage); err == nil {
				t.Errorf("%s is forgotten", lineage)
			}
		}
		if must(t, prune(t, r, month, "A")); contents(t, r) != "a x" {
			t.Errorf("of young backups there are %q", contents(t, r))
		}
		if must(t, prune(t, r, 0, "A")); chosen(t, r, Choice{}) != "x" {
			t.Errorf("there are %q", contents(t, r))
		}
	})
}
