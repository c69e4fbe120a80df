package storage

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/vfs"
)

func TestEntriesWithoutSetsRotateTheLog(t *testing.T) {
	for name, drop := range map[string]func(b *Batch, index uint64){
		"applied": func(b *Batch, index uint64) { b.MarkApplied(testStream, index) },
		"restart": func(b *Batch, index uint64) { b.RestartStream(testStream, index) },
	} {
		t.Run(name, func(t *testing.T) {
			withStream(t, tinyUncompressed, func(s *streamed) {
				for index := uint64(1); index <= 500; index++ {
					s.append(index, strings.Repeat("e", 500))
					s.do(func(b *Batch) { drop(b, index) })
					if size := len(s.content(".log")); int64(size) > 2*s.options.MemtableSize {
						s.t.Fatalf("the logs have %d bytes after %d entries", size, index)
					}
				}
				s.kill()
				s.expect(500)
			})
		})
	}
}

// The entries are never applied, while other writes fill memtables.
func TestCarriesAreLinear(t *testing.T) {
	withStream(t, tinyUncompressed, func(s *streamed) {
		const rounds, size = 1000, 500
		value := strings.Repeat("v", size)
		for i := range rounds {
			s.append(uint64(i+1), value)
			mustSet(s.t, s.DB, string(numbered(2*i)), value)
			mustSet(s.t, s.DB, string(numbered(2*i+1)), value)
		}
		synctest.Wait()
		written, logged := int64(rounds*3*size), s.metrics.logBytes.Load()
		if flushes := s.metrics.flushes.Load(); flushes < 3 || logged > 2*written {
			s.t.Errorf("%d bytes are logged for %d, in %d flushes", logged, written, flushes)
		}
	})
}

func TestUrgentEntriesOnAFullDisk(t *testing.T) {
	withStream(t, reserveOptions, func(s *streamed) {
		s.append(1, "early")
		now := fillUp(s.t, s.DB, s.disk)
		time.Sleep(3 * retryInterval)
		if err := s.try(func(b *Batch) { b.AppendEntry(testStream, 2, 1, nil) }); !errors.Is(err, ErrFull) {
			s.t.Fatalf("a full disk answers an ordinary entry with %v", err)
		}
		// Each round finds the logs of the earlier ones kept, and refers to an entry in them.
		for index := uint64(1); index <= 3; index++ {
			s.do(func(b *Batch) {
				b.Urgent = true
				b.AppendEntry(testStream, index+1, 1, []byte("gone"))
				b.SetFromEntry([]byte("key00000"), EntrySpan{Stream: testStream, Index: index, Length: 4}, 0)
				b.MarkApplied(testStream, index)
			})
			s.kill()
			if len(s.state.Load().immutable) == 0 {
				s.t.Fatal("no log is kept")
			}
			s.expect(index, "gone")
		}
		now["key00000"] = "gone"
		s.disk.SetCapacity(-1)
		time.Sleep(3 * retryInterval)
		if n := len(s.state.Load().immutable); n > 0 {
			s.t.Fatalf("%d memtables are not flushed", n)
		}
		s.disk.Crash(rand.New(rand.NewPCG(1, 1)))
		s.Close()
		s.open()
		s.expect(3, "gone")
		wantAll(s.t, s.DB, now)
	})
}

// The unapplied entries exceed the reserve, so a carry at the start would keep every deletion out of the log.
func TestDeletionsDoNotWaitForACarry(t *testing.T) {
	withStream(t, reserveOptions, func(s *streamed) {
		large := strings.Repeat("e", 2<<20)
		s.append(1, large)
		synctest.Wait() // for the reserve
		s.disk.SetCapacity(s.disk.Used())
		s.kill()
		time.Sleep(3 * retryInterval)
		_, err := s.Delete([]byte("key"))
		must(s.t, errors.Join(err, s.Sync()))
		s.kill()
		s.expect(0, large)
	})
}

func TestKeptLogNeedsNoCarryIfALaterOneHasIt(t *testing.T) {
	withStream(t, reserveOptions, func(s *streamed) {
		s.append(1, "value")
		synctest.Wait() // for the reserve
		s.disk.SetCapacity(s.disk.Used())
		s.kill()
		s.do(func(b *Batch) { b.Urgent = true; b.MarkApplied(testStream, 1) })
		s.kill()
		if kept, waiting := len(s.state.Load().immutable), len(s.uncarried); kept != 2 || waiting != 0 {
			s.t.Errorf("%d of %d kept logs wait for a carry", waiting, kept)
		}
	})
}

// With little space each Open keeps the logs, and the flusher carries their entries.
func TestKeptLogsAgainstModel(t *testing.T) {
	eachSeed(t, 6, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, SyncPolicy(seed%3))
		w.hasEntries = true
		w.disk.SetCapacity(openSpace - 1)
		for range 30 {
			for range w.r.IntN(30) {
				w.check(w.apply(false, w.someOps()...))
			}
			if w.r.IntN(2) == 0 {
				w.check(w.db.Commit())
				w.noteCommit()
			}
			w.restart()
		}
		w.check(w.db.Close())
	})
}

// A loss of power takes the end of the replayed log, which the carry of the interrupted Open has followed.
func TestCarryOfAnInterruptedOpenProvesNothing(t *testing.T) {
	withStream(t, tinyUncompressed, func(s *streamed) {
		s.append(1, "<synced>")
		must(s.t, s.awaitDurable(uint64(s.Appended())))
		s.append(2, strings.Repeat("unsynced", 200))
		s.disk.Kill()
		s.Close()
		interrupted := &vfs.Faulty{FS: s.disk.View(), Inject: func(op vfs.Op, name string) error {
			if op == vfs.OpCreate && strings.Contains(name, "MANIFEST") {
				return errors.New("interrupted")
			}
			return nil
		}}
		if _, err := Open("/db", tinyUncompressed(interrupted)); err == nil || bytes.Count(s.content(".log"), []byte("<synced>")) != 2 {
			s.t.Fatalf("Open has not failed after its carry: %v", err)
		}
		lost := 0
		for seed := range uint64(20) {
			db, err := Open("/db", tinyUncompressed(s.disk.CrashClone(rand.New(rand.NewPCG(seed, 1)))))
			must(s.t, err)
			lost += 2 - len(db.Streams()[testStream].Entries)
			must(s.t, db.Close())
		}
		if lost == 0 {
			s.t.Error("no power loss has taken the second entry")
		}
	})
}
