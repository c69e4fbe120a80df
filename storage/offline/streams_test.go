package offline

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/storage"
	"kvstore/storage/internal/wal"
	"kvstore/storage/vfs"
)

// step fills a batch, which becomes one record. A nil step begins the next log, and the earlier one stays.
type step func(b *storage.Batch)

func entryOf(index uint64, payload string) step {
	return func(b *storage.Batch) { b.AppendEntry(1, index, 7, []byte(payload)) }
}

// applyOf sets the key with the entry's index to the first three bytes of the entry.
func applyOf(index uint64) step {
	return func(b *storage.Batch) {
		b.SetFromEntry(keyOf(int(index)), storage.EntrySpan{Stream: 1, Index: index, Length: 3}, 0)
		b.MarkApplied(1, index)
	}
}

func pieceOf(index uint64, payload string) step {
	return func(b *storage.Batch) { b.AppendEntry(2, index, 0, []byte(payload)) }
}

func joinOf(index uint64, payload string) step {
	return func(b *storage.Batch) { b.JoinEntries(1, index, 7, 2, []byte(payload)) }
}

func replaceOf(index uint64, payload string) step {
	return func(b *storage.Batch) {
		b.CutEntries(1, index-1)
		entryOf(index, payload)(b)
	}
}

// buildStreams returns a closed store whose logs have the steps.
func buildStreams(t *testing.T, steps ...step) *vfs.Mem {
	disk, closing := vfs.NewMem(), make(chan struct{})
	o := small(disk.View())
	o.Nice = func() { <-closing } // no flush removes a log
	db, err := storage.Open(dir, o)
	must(t, err)
	for _, fill := range steps {
		if fill == nil {
			cut, err := db.Cut()
			must(t, err)
			cut.Close()
			continue
		}
		var b storage.Batch
		fill(&b)
		_, err := db.Apply(&b)
		must(t, err)
		must(t, db.Sync())
	}
	disk.Kill()
	close(closing)
	db.Close()
	return disk
}

// damageRecord changes a byte of the nth record of all logs, from 0.
func damageRecord(t *testing.T, disk *vfs.Mem, n int) {
	for _, log := range files(t, disk, ".log") {
		var offsets []int64
		must(t, wal.Salvage(disk, log, numberOf(t, log), func(p *wal.Piece) error {
			offsets = append(offsets, p.Offset)
			return nil
		}))
		if n < len(offsets) {
			damageFile(t, disk, log, func(b []byte) []byte { b[offsets[n]+wal.RecordHeaderSize+1]++; return b })
			return
		}
		n -= len(offsets)
	}
	t.Fatal("there is no such record")
}

// describeStore opens a store, and returns its keys, the applied index and the entries.
func describeStore(t *testing.T, disk *vfs.Mem) (text string) {
	db, err := storage.Open(dir, small(disk))
	must(t, err)
	for i := range 10 {
		value, found, err := db.Get(nil, keyOf(i))
		if must(t, err); found {
			text += fmt.Sprintf("%d=%s ", i, value)
		}
	}
	s := db.Streams()[1]
	text += fmt.Sprint("applied ", s.Applied)
	for _, e := range s.Entries {
		text += fmt.Sprintf(" %d:%s", e.Index, e.Payload)
	}
	must(t, db.Close())
	return text
}

func TestRepairOfEntries(t *testing.T) {
	for _, c := range []struct {
		name         string
		steps        []step
		damaged      int
		report, want string
	}{
		{
			"a set from a lost entry is lost",
			[]step{entryOf(1, "one"), applyOf(1), entryOf(2, "two"), applyOf(2), entryOf(3, "three")},
			0, "lost 2 operations", "2=two applied 2 3:three",
		},
		{
			"an unapplied entry is lost with those that follow it",
			[]step{entryOf(1, "one"), applyOf(1), entryOf(2, "two"), entryOf(3, "three")},
			2, "lost 2 operations", "1=one applied 1",
		},
		{
			"an intact payload gives its value although its entry follows a lost one",
			[]step{entryOf(1, "one"), entryOf(2, "two"), applyOf(1), applyOf(2)},
			0, "lost 3 operations", "2=two applied 2",
		},
		{
			"a lost cut gives no set the old payload",
			[]step{entryOf(1, "old"), replaceOf(1, "new"), applyOf(1)},
			1, "lost 3 operations", "applied 1",
		},
		{
			"a lost cut brings no entry back",
			[]step{entryOf(1, "old"), replaceOf(1, "new"), entryOf(2, "two")},
			1, "dropped the unapplied entries before the damage (1)", "applied 0",
		},
		{
			"a carry brings a lost entry back",
			[]step{entryOf(1, "one"), entryOf(2, "two"), nil, applyOf(1)},
			0, "lost 2 operations", "1=one applied 1 2:two",
		},
		{
			"an entry is lost with one of its pieces",
			[]step{pieceOf(1, "on"), pieceOf(2, "e"), joinOf(1, "one"), applyOf(1), entryOf(2, "two"), applyOf(2)},
			0, "lost 4 operations", "2=two applied 2",
		},
		{
			"intact pieces give their value although their entry follows a lost one",
			[]step{entryOf(1, "one"), pieceOf(1, "tw"), pieceOf(2, "o"), joinOf(2, "two"), applyOf(1), applyOf(2)},
			0, "lost 3 operations", "2=two applied 2",
		},
		{
			"a lost carry",
			[]step{entryOf(1, "one"), nil, entryOf(2, "two"), applyOf(1), applyOf(2)},
			1, "lost 4 operations", "2=two applied 2",
		},
		{
			"an intact log follows a lost applied index",
			[]step{entryOf(1, "one"), applyOf(1), func(b *storage.Batch) { b.Delete(keyOf(9)) }, nil, entryOf(2, "two"), applyOf(2), entryOf(3, "three")},
			1, "lost 1 operation;", "2=two applied 2 3:three",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			disk := buildStreams(t, c.steps...)
			if _, bad := check(t, disk); len(bad) > 0 {
				t.Fatalf("intact logs: %q", bad)
			}
			damageRecord(t, disk, c.damaged)
			if _, bad := check(t, disk); len(bad) != 1 {
				t.Errorf("one damaged record: %q", bad)
			}
			report, err := RepairLogs(disk, dir)
			if must(t, err); !strings.Contains(fmt.Sprint(report.Steps), c.report) {
				t.Errorf("the report lacks %q: %q", c.report, report.Steps)
			}
			if _, bad := check(t, disk); len(bad) > 0 {
				t.Errorf("after the repair: %q", bad)
			}
			if report, err = Repair(t.Context(), disk, dir, Options{}); err != nil || len(report.Lost) == 0 {
				t.Errorf("no keys are marked as lost: %v", err)
			}
			_, err = Repair(t.Context(), disk, dir, Options{Forget: true})
			must(t, err)
			if got := describeStore(t, disk); got != c.want {
				t.Errorf("the store has %q, want %q", got, c.want)
			}
		})
	}
}

func TestRepairOfTheManifestKeepsCarriedEntries(t *testing.T) {
	disk := buildStreams(t, entryOf(1, "one"), entryOf(2, "two"), applyOf(1))
	want := describeStore(t, disk) // the new log has only the carry
	must(t, disk.Remove(files(t, disk, "MANIFEST-")[0]))
	_, err := Repair(t.Context(), disk, dir, Options{Forget: true})
	must(t, err)
	if got := describeStore(t, disk); got != want {
		t.Errorf("the store has %q, want %q", got, want)
	}
}

// The record is intact, so only the state of the stream can tell.
func TestSetWithoutItsEntry(t *testing.T) {
	disk := buildStreams(t)
	log := files(t, disk, ".log")[0]
	must(t, disk.Remove(log))
	w, err := wal.Create(disk, log, numberOf(t, log), 0)
	must(t, err)
	must(t, w.Write(wal.AppendOp(wal.Begin(nil), wal.OpSetFrom, keyOf(1), wal.Span{Stream: 1, Index: 1}.Append(nil)), wal.FormatOps, 1, 0))
	must(t, w.Close())
	if _, bad := check(t, disk); len(bad) != 1 || !strings.Contains(bad[0], wal.ErrStream.Error()) {
		t.Errorf("check: %q", bad)
	}
	if _, err := storage.Open(dir, small(disk)); !storage.IsCorrupt(err) {
		t.Fatalf("open: %v", err)
	}
	_, err = Repair(t.Context(), disk, dir, Options{Forget: true})
	if must(t, err); describeStore(t, disk) != "applied 0" {
		t.Error("the repair has made a set")
	}
}

func TestInspectEntries(t *testing.T) {
	disk := buildStreams(t, entryOf(1, "old"), replaceOf(1, "newer"), applyOf(1), func(b *storage.Batch) { b.RestartStream(2, 40) },
		pieceOf(41, "two"), joinOf(2, "two"))
	var text strings.Builder
	must(t, Inspect(disk, files(t, disk, ".log")[0], Look{Keys: true}, &text))
	describeStore(t, disk)
	must(t, Inspect(disk, files(t, disk, "MANIFEST-")[0], Look{}, &text))
	for _, want := range []string{
		"2 cut stream 1 after 0", "3 entry 1 of stream 1, term 7, 5 bytes", "= 3 bytes from offset 0 in entry 1 of stream 1",
		"5 stream 1 is applied up to 1", "6 restart stream 2 after 40", "stream 2 is applied up to 40",
		"8 entry 2 of stream 1, term 7, 3 bytes from the entries of stream 2",
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("%q is missing in:\n%s", want, &text)
		}
	}
}
