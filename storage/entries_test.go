package storage

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"kvstore/storage/internal/wal"
	"kvstore/storage/tally"
	"kvstore/storage/vfs"
)

// testStream is the stream of the tests that need only one.
const testStream = 3

// streamed is an engine with one stream, on a disk in memory.
type streamed struct {
	*DB
	t    *testing.T
	disk *vfs.Mem
	// optionsOn returns the options of each Open.
	optionsOn func(vfs.FS) Options
}

func withStream(t *testing.T, optionsOn func(vfs.FS) Options, test func(s *streamed)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &streamed{t: t, disk: vfs.NewMem(), optionsOn: optionsOn}
		s.open()
		defer func() { s.Close() }()
		test(s)
	})
}

func tinyUncompressed(fs vfs.FS) Options {
	o := tinyOptions(fs, SyncNever)
	o.Compression = "none"
	return o
}

func (s *streamed) open() {
	s.t.Helper()
	db, err := Open("/db", s.optionsOn(s.disk.View()))
	must(s.t, err)
	s.DB = db
}

// kill commits, kills the process, and opens the engine again.
func (s *streamed) kill() {
	s.t.Helper()
	must(s.t, s.Commit())
	s.disk.Kill()
	s.Close()
	s.open()
}

func (s *streamed) try(fill func(b *Batch)) error {
	var b Batch
	fill(&b)
	_, err := s.Apply(&b)
	return err
}

func (s *streamed) do(fill func(b *Batch)) {
	s.t.Helper()
	must(s.t, s.try(fill))
	must(s.t, s.Commit())
}

func (s *streamed) append(index uint64, payload string) {
	s.t.Helper()
	s.do(func(b *Batch) { b.AppendEntry(testStream, index, 1, []byte(payload)) })
}

// applyTo sets a key to the first bytes of an entry.
func (s *streamed) applyTo(key string, index uint64, length int) {
	s.t.Helper()
	s.do(func(b *Batch) {
		b.SetFromEntry([]byte(key), EntrySpan{Stream: testStream, Index: index, Length: length}, 0)
		b.MarkApplied(testStream, index)
	})
}

func (s *streamed) expect(applied uint64, payloads ...string) {
	s.t.Helper()
	want := Stream{Applied: applied}
	for _, p := range payloads {
		want.Entries = append(want.Entries, Entry{Index: want.Last() + 1, Term: 1, Payload: []byte(p)})
	}
	compareStreams(s.t, s.DB, modelStreams{testStream: want})
}

// content returns the bytes of the files whose names have a suffix.
func (s *streamed) content(suffix string) (all []byte) {
	synctest.Wait()
	names, err := s.disk.List("/db")
	must(s.t, err)
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			b, err := vfs.ReadFile(s.disk, filepath.Join("/db", name))
			must(s.t, err)
			all = append(all, b...)
		}
	}
	return all
}

func TestAppliedValueIsLoggedOnce(t *testing.T) {
	for name, size := range map[string]int{"small": 20, "patched": 1001, "staged": 5000, "above a memtable": 50_000} {
		t.Run(name, func(t *testing.T) {
			withStream(t, tinyUncompressed, func(s *streamed) {
				s.cleaner.holdFiles() // so that all logs stay
				s.PatchIf(isEdited)
				value := "<mark>" + strings.Repeat("v", size)
				mustSet(s.t, s.DB, "before", "1")
				s.append(1, value+" and the rest of the entry")
				s.applyTo("key", 1, len(value))
				mustSet(s.t, s.DB, "after", "2")
				must(s.t, s.Flush())
				if n := bytes.Count(s.content(".log"), []byte("<mark>")); n != 1 {
					s.t.Errorf("the logs have the value %d times", n)
				}
				compareAll(s.t, s.DB, map[string]string{"before": "1", "key": value, "after": "2"})
			})
		})
	}
}

func TestSpanOutlastsTheLogOfItsEntry(t *testing.T) {
	for name, between := range map[string]func(s *streamed){
		"flush":        func(s *streamed) { must(s.t, s.Flush()) },
		"two flushes":  func(s *streamed) { must(s.t, errors.Join(s.Flush(), s.Flush())) },
		"staged write": func(s *streamed) { mustSet(s.t, s.DB, "key", strings.Repeat("x", 5000)) },
		"kill":         (*streamed).kill,
	} {
		t.Run(name, func(t *testing.T) {
			withStream(t, tinyUncompressed, func(s *streamed) {
				s.append(1, "first")
				s.append(2, "second")
				first := s.name(logName(s.active.log))
				between(s)
				synctest.Wait()
				if exists, _ := vfs.Exists(s.disk, first); exists {
					s.t.Fatal("the log of the entries is still there")
				}
				s.applyTo("key", 1, 3)
				s.kill()
				s.expect(1, "second")
				compareAll(s.t, s.DB, map[string]string{"key": "fir"})
			})
		})
	}
}

func TestJoinedEntryIsLoggedOnceAndOutlastsAKill(t *testing.T) {
	const from = testStream + 1
	for name, between := range map[string]func(s *streamed){
		"nothing": func(*streamed) {}, "flush": func(s *streamed) { must(s.t, s.Flush()) }, "kill": (*streamed).kill,
	} {
		t.Run(name, func(t *testing.T) {
			withStream(t, tinyUncompressed, func(s *streamed) {
				s.do(func(b *Batch) { b.AppendEntry(from, 1, 0, []byte("<mark>")) })
				s.append(1, "between")
				between(s)
				s.do(func(b *Batch) { b.AppendEntry(from, 2, 0, []byte("<end>")) })
				between(s)
				s.do(func(b *Batch) { b.JoinEntries(testStream, 2, 1, from, []byte("<mark><end>")) })
				if n := bytes.Count(s.content(".log"), []byte("<mark>")); n != 1 {
					s.t.Errorf("the logs have the first piece %d times", n)
				}
				s.kill()
				if streams := s.Streams(); len(streams[from].Entries) > 0 || len(streams[testStream].Entries) != 2 {
					s.t.Errorf("the streams are %v", streams)
				}
				s.applyTo("key", 2, 8)
				s.kill()
				compareAll(s.t, s.DB, map[string]string{"key": "<mark><e"})
			})
		})
	}
}

func TestBatchThatDoesNotFitItsStreamDoesNothing(t *testing.T) {
	set := func(b *Batch, index uint64, offset, length int) {
		b.SetFromEntry([]byte("key"), EntrySpan{Stream: testStream, Index: index, Offset: offset, Length: length}, 0)
	}
	// The stream is applied up to 10, and has the entries 11 and 12 of four bytes.
	for name, misfit := range map[string]func(b *Batch){
		"entry after a gap":       func(b *Batch) { b.AppendEntry(testStream, 14, 1, nil) },
		"entry again":             func(b *Batch) { b.AppendEntry(testStream, 12, 1, nil) },
		"second entry with a gap": func(b *Batch) { b.AppendEntry(testStream, 13, 1, nil); b.AppendEntry(testStream, 15, 1, nil) },
		"new stream not at 1":     func(b *Batch) { b.AppendEntry(9, 2, 1, nil) },
		"cut of an applied entry": func(b *Batch) { b.CutEntries(testStream, 9) },
		"cut behind the end":      func(b *Batch) { b.CutEntries(testStream, 13) },
		"applied goes back":       func(b *Batch) { b.MarkApplied(testStream, 9) },
		"applied behind the end":  func(b *Batch) { b.MarkApplied(testStream, 13) },
		"applied after its cut":   func(b *Batch) { b.CutEntries(testStream, 11); b.MarkApplied(testStream, 12) },
		"set from an applied one": func(b *Batch) { set(b, 10, 0, 0) },
		"set behind the end":      func(b *Batch) { set(b, 13, 0, 0) },
		"set after the mark":      func(b *Batch) { b.MarkApplied(testStream, 11); set(b, 11, 0, 1) },
		"set from a new entry":    func(b *Batch) { b.CutEntries(testStream, 11); b.AppendEntry(testStream, 12, 2, nil); set(b, 12, 0, 1) },
		"set after a restart": func(b *Batch) {
			b.RestartStream(testStream, 11)
			b.AppendEntry(testStream, 12, 2, nil)
			set(b, 12, 0, 1)
		},
		"join of other bytes":     func(b *Batch) { b.JoinEntries(9, 1, 1, testStream, []byte("abcdefg")) },
		"join of no entries":      func(b *Batch) { b.JoinEntries(testStream, 13, 1, 9, nil) },
		"join with itself":        func(b *Batch) { b.JoinEntries(testStream, 13, 1, testStream, []byte("abcdefgh")) },
		"join after a gap":        func(b *Batch) { b.JoinEntries(9, 2, 1, testStream, []byte("abcdefgh")) },
		"join after a cut":        func(b *Batch) { b.CutEntries(testStream, 11); b.JoinEntries(9, 1, 1, testStream, []byte("abcdefgh")) },
		"set from joined pieces":  func(b *Batch) { b.JoinEntries(9, 1, 1, testStream, []byte("abcdefgh")); set(b, 11, 0, 1) },
		"span too long":           func(b *Batch) { set(b, 11, 2, 3) },
		"span behind the payload": func(b *Batch) { set(b, 11, 5, 0) },
		"negative span":           func(b *Batch) { set(b, 11, 2, -1) },
	} {
		t.Run(name, func(t *testing.T) {
			withStream(t, tinyUncompressed, func(s *streamed) {
				s.do(func(b *Batch) { b.RestartStream(testStream, 10) })
				s.append(11, "abcd")
				s.append(12, "efgh")
				err := s.try(func(b *Batch) { b.Set([]byte("other"), nil); misfit(b) })
				if !errors.Is(err, ErrStream) {
					s.t.Fatalf("Apply returns %v", err)
				}
				for range 2 {
					s.expect(10, "abcd", "efgh")
					compareAll(s.t, s.DB, nil)
					s.kill()
				}
			})
		})
	}
}

func TestLimitsOfEntries(t *testing.T) {
	withStream(t, tinyUncompressed, func(s *streamed) {
		s.append(1, "abcd")
		for name, fill := range map[string]func(b *Batch){
			"value": func(b *Batch) { b.SetFromEntry(nil, EntrySpan{Length: MaxValueSize + 1}, 0) },
			"batch": func(b *Batch) {
				b.SetFromEntry(nil, EntrySpan{Length: MaxValueSize}, 0)
				b.SetFromEntry(nil, EntrySpan{Length: MaxValueSize}, 0)
			},
			"unapplied entries": func(b *Batch) {
				b.AppendEntry(testStream, 2, 1, nil)
				b.entries.appended = MaxUnapplied - wal.EntryOverhead // instead of so much memory
			},
		} {
			if err := s.try(fill); !errors.Is(err, ErrTooLarge) {
				s.t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestSetFromEntryChangesSumsAndTallies(t *testing.T) {
	o := func(fs vfs.FS) Options { return tinyOptions(fs, SyncAlways) }
	withStream(t, o, func(s *streamed) {
		key := append(leafKey(0), 'k')
		s.append(1, "value")
		if last := s.LastWrite(0); last != 0 {
			s.t.Errorf("a read waits for the entry %d", last)
		}
		delta := hashOf(key, []byte("value"))
		s.do(func(b *Batch) {
			b.SetFromEntry(key, EntrySpan{Stream: testStream, Index: 1, Length: 5}, delta)
			b.Tally((&tally.Row{tally.Check: int64(delta), 1: 1}).Append(nil, 0))
			b.MarkApplied(testStream, 1)
		})
		if last := s.LastWrite(0); last != 2 {
			s.t.Errorf("a read waits for operation %d, and the set is 2", last)
		}
		for range 2 {
			if row, exact := s.Tally(0); !exact || row[1] != 1 {
				s.t.Errorf("the tally is %v, exact %v", row, exact)
			}
			checkSums(s.t, s.DB, "after a set from an entry")
			s.kill()
		}
	})
}

func TestEraseLeavesNoAppliedOrCutEntry(t *testing.T) {
	withStream(t, tinyUncompressed, func(s *streamed) {
		for i, payload := range []string{"kept<applied>", "<unapplied>", "<cut>"} {
			s.append(uint64(i+1), payload)
		}
		must(s.t, s.Flush())
		s.applyTo("key", 1, len("kept"))
		s.do(func(b *Batch) { b.CutEntries(testStream, 2) })
		found := func() string {
			all := s.content("")
			return fmt.Sprint(bytes.Contains(all, []byte("<applied>")), bytes.Contains(all, []byte("<cut>")))
		}
		before := found()
		must(s.t, s.Erase(s.t.Context(), func(EraseProgress) {}))
		if after := found(); before != "true true" || after != "false false" {
			s.t.Errorf("the files have the applied and the cut entry: %s before, %s after", before, after)
		}
		s.kill()
		s.expect(1, "<unapplied>")
	})
}

func TestDamagedEntry(t *testing.T) {
	for _, isScrubbed := range []bool{false, true} {
		withStream(t, tinyUncompressed, func(s *streamed) {
			s.append(1, "the only copy")
			must(s.t, s.Flush()) // the next log has only the carry
			flipInPlace(s.t, s.disk, s.name(logName(s.active.log)), wal.HeaderSize+wal.RecordHeaderSize+15)
			if isScrubbed {
				must(s.t, s.Scrub(s.t.Context()))
				s.kill()
				s.expect(0, "the only copy")
				return
			}
			must(s.t, s.Close())
			if _, err := Open("/db", tinyUncompressed(s.disk)); !IsCorrupt(err) {
				s.t.Errorf("Open returns %v", err)
			}
		})
	}
}
