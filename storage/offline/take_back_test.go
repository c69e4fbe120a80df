package offline

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"kvstore/storage"
	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// setAside has the engine give up all of some tables, whose files are sound in the quarantine afterwards. Release 0.6.0
// did that during an outage of the device.
func setAside(t *testing.T, disk *vfs.Mem, isChosen func(manifest.Table) bool) {
	t.Helper()
	state, err := manifest.Load(disk, dir)
	must(t, err)
	sound := map[string][]byte{}
	for n, table := range state.Tables {
		if name := storage.TableName(n); isChosen(table) {
			sound[name], err = vfs.ReadFile(disk, dir+"/"+name)
			must(t, errors.Join(err, vfs.WriteFile(disk, dir+"/"+name, nil)))
		}
	}
	change(t, disk, func(db *storage.DB) { must(t, db.Scrub(t.Context())) })
	for name, content := range sound {
		must(t, vfs.WriteFile(disk, dir+"/"+storage.QuarantineName+"/"+name, content))
	}
}

func change(t *testing.T, disk *vfs.Mem, do func(*storage.DB)) {
	t.Helper()
	db, err := storage.Open(dir, small(disk))
	must(t, err)
	do(db)
	must(t, db.Close())
}

func isValues(t manifest.Table) bool { return t.Level == manifest.ValueLevel }

// changeEach overwrites every fiftieth key from first on, or deletes it if the value is empty.
func changeEach(t *testing.T, db *storage.DB, now map[int]string, first int, value string) {
	for i := first; i < keys; i += 50 {
		var err error
		if now[i] = value; value == "" {
			delete(now, i)
			_, err = db.Delete(keyOf(i))
		} else {
			_, err = db.Set(keyOf(i), []byte(value))
		}
		must(t, errors.Join(err, db.Commit()))
	}
}

func TestRepairTakesValuesBack(t *testing.T) {
	disk, now, _ := buildApart(t)
	setAside(t, disk, isValues)
	change(t, disk, func(db *storage.DB) {
		changeEach(t, db, now, 2, "later")
		changeEach(t, db, now, 7, "")
	})
	if n := readAll(t, disk, now); n < keys/2 {
		t.Fatalf("only %d keys are lost", n)
	}
	report, err := Repair(t.Context(), disk, dir, Options{})
	must(t, err)
	if n := readAll(t, disk, now); n > 0 || len(report.Lost) > 0 || !strings.Contains(fmt.Sprint(report.Steps), "long values back") {
		t.Errorf("%d keys and %d ranges are lost after %q", n, len(report.Lost), report.Steps)
	}
	state, err := manifest.Load(disk, dir)
	must(t, err)
	for _, table := range state.Tables {
		if table.Values.Holed || state.Repaired {
			t.Errorf("table %d is holed: %v; the node would begin a new incarnation: %v", table.Number, table.Values.Holed, state.Repaired)
		}
	}
	if s, bad := check(t, disk); s.Damaged > 0 {
		t.Error(bad)
	}
}

// A loss that was repaired or accepted counts as a deletion.
func TestRepairLeavesUnmarkedValuesDeleted(t *testing.T) {
	disk, now, _ := buildApart(t)
	setAside(t, disk, isValues)
	change(t, disk, func(db *storage.DB) { must(t, db.ClearLost(keyOf(0), keyOf(keys/2))) })
	for i := range keys / 2 {
		if now[i] != "short" {
			delete(now, i)
		}
	}
	_, err := Repair(t.Context(), disk, dir, Options{})
	if must(t, err); readAll(t, disk, now) > 0 {
		t.Error("keys are damaged")
	}
}

func TestForgetTakesRecordsBack(t *testing.T) {
	layered := func(t *testing.T) (*vfs.Mem, map[int]string) {
		disk, now := build(t)
		change(t, disk, func(db *storage.DB) {
			must(t, db.Compact())
			changeEach(t, db, now, 3, "above")
			changeEach(t, db, now, 4, "")
			must(t, db.Flush())
		})
		return disk, now
	}
	apart := func(t *testing.T) (*vfs.Mem, map[int]string) {
		disk, now, _ := buildApart(t)
		return disk, now
	}
	for name, c := range map[string]struct {
		build    func(*testing.T) (*vfs.Mem, map[int]string)
		isChosen func(manifest.Table) bool
	}{
		"several levels":        {layered, func(manifest.Table) bool { return true }},
		"newer above older":     {layered, func(t manifest.Table) bool { return t.Level == 0 }},
		"references":            {apart, func(t manifest.Table) bool { return !isValues(t) }},
		"references and values": {apart, func(manifest.Table) bool { return true }},
	} {
		t.Run(name, func(t *testing.T) {
			disk, now := c.build(t)
			setAside(t, disk, c.isChosen)
			change(t, disk, func(db *storage.DB) { changeEach(t, db, now, 2, "later") })
			report, err := Repair(t.Context(), disk, dir, Options{})
			if must(t, err); readAll(t, disk, now) == 0 || !strings.Contains(fmt.Sprint(report.Steps), "--forget-lost takes them back") {
				t.Fatalf("without Forget the records must stay lost, and the report must offer them: %q", report.Steps)
			}
			_, err = Repair(t.Context(), disk, dir, Options{Forget: true})
			if must(t, err); readAll(t, disk, now) > 0 {
				t.Error("keys are damaged")
			}
		})
	}
}
