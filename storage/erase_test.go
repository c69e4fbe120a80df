package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/vfs"
)

// erasable is an engine without compression, whose values can be found in its files.
type erasable struct {
	*DB
	t    *testing.T
	disk *vfs.Mem
	now  map[string]string
	made int
}

var markOfValue = regexp.MustCompile(`<value \d+>`)

func withErasable(t *testing.T, test func(*testing.T, *erasable)) {
	synctest.Test(t, func(t *testing.T) {
		e := &erasable{t: t, disk: vfs.NewMem(), now: map[string]string{}}
		e.open()
		defer func() { e.Close() }()
		test(t, e)
	})
}

func (e *erasable) open() {
	o := reclaimOptions(e.disk, SyncNever)
	o.Compression, o.LevelSize, o.LevelRatio, o.ScrubPeriod = "none", 64<<10, 3, 7*24*time.Hour
	var err error
	e.DB, err = Open("/db", o)
	must(e.t, err)
	e.SeparateIf(fromOneKB)
}

// put writes a new value, which is long for every tenth key.
func (e *erasable) put(n int) (mark string) {
	e.made++
	mark, size := fmt.Sprintf("<value %d>", e.made), 200
	if n%10 == 0 {
		size = longSize
	}
	e.now[string(numbered(n))] = mark + strings.Repeat(".", size)
	mustSet(e.t, e.DB, string(numbered(n)), e.now[string(numbered(n))])
	return mark
}

func (e *erasable) remove(n int) {
	_, err := e.Delete(numbered(n))
	must(e.t, err)
	delete(e.now, string(numbered(n)))
}

// fill writes keys into several levels.
func (e *erasable) fill(keys int) {
	for n := range keys {
		e.put(n)
	}
	must(e.t, e.Flush())
	synctest.Wait()
}

// files returns the contents of all files of the engine.
func (e *erasable) files() map[string][]byte {
	files := map[string][]byte{}
	for _, dir := range []string{"/db", "/db/" + QuarantineName} {
		names, _ := e.disk.List(dir)
		for _, name := range names {
			if b, err := vfs.ReadFile(e.disk, filepath.Join(dir, name)); err == nil {
				files[filepath.Join(dir, name)] = b
			}
		}
	}
	return files
}

// dead returns the marks in files of those values up to a number that are not in a content, each with its file.
func (e *erasable) dead(now map[string]string, upTo int) map[string]string {
	found := map[string]string{}
	for name, b := range e.files() {
		for _, mark := range markOfValue.FindAll(b, -1) {
			var n int
			if fmt.Sscanf(string(mark), "<value %d>", &n); n <= upTo {
				found[string(mark)] = name
			}
		}
	}
	for _, v := range now {
		delete(found, markOfValue.FindString(v))
	}
	return found
}

// begin starts Erase, and gives it a minute.
func (e *erasable) begin(ctx context.Context) (result chan error, step func() string) {
	var mu sync.Mutex
	var last EraseProgress
	result = make(chan error, 1)
	go func() {
		result <- e.Erase(ctx, func(p EraseProgress) {
			mu.Lock()
			defer mu.Unlock()
			last = p
		})
	}()
	time.Sleep(time.Minute)
	return result, func() string {
		mu.Lock()
		defer mu.Unlock()
		return last.Step
	}
}

func (e *erasable) erase() error { return e.Erase(e.t.Context(), func(EraseProgress) {}) }

func (e *erasable) expectDead() {
	e.t.Helper()
	must(e.t, e.Commit())
	if len(e.dead(e.now, e.made)) == 0 {
		e.t.Fatal("no file has a dead value")
	}
}

func (e *erasable) expectErased() {
	e.t.Helper()
	if dead := e.dead(e.now, e.made); len(dead) > 0 {
		e.t.Errorf("files have dead values: %v", dead)
	}
	compareAll(e.t, e.DB, e.now)
	must(e.t, auditValues(e.DB))
}

func TestEraseLeavesNoDeadValue(t *testing.T) {
	withErasable(t, func(t *testing.T, e *erasable) {
		e.fill(4000)
		for n := 0; n < 4000; n += 35 { // too few for the reclaimer
			e.put(n)
			e.remove(n + 5)
		}
		lo, hi := []byte{0x10}, []byte{0x11}
		must(t, e.DropRange(lo, hi))
		maps.DeleteFunc(e.now, func(k, _ string) bool { return k[0] == lo[0] })
		must(t, e.Flush())
		synctest.Wait()
		e.put(1)
		e.put(1) // the log has the value before
		e.expectDead()
		kinds := map[string]bool{}
		for _, name := range e.dead(e.now, e.made) {
			number, _ := tableNumber(filepath.Base(name))
			_, level := e.state.Load().version.tableAndLevel(number)
			kinds[fmt.Sprint(filepath.Ext(name), level)] = true
		}
		if len(kinds) < 4 || !kinds[fmt.Sprint(".sst", valueLevel)] {
			t.Fatalf("dead values are only in %v", kinds)
		}
		var last EraseProgress
		must(t, e.Erase(t.Context(), func(p EraseProgress) {
			if p.Done < last.Done {
				t.Errorf("the progress falls from %v to %v", last, p)
			}
			last = p
		}))
		if e.expectErased(); last.Done == 0 || last.Done != last.Total {
			t.Errorf("the progress ends at %v", last)
		}
		e.disk.LoseUnsynced()
		e.Close()
		e.open()
		e.expectErased()
	})
}

func TestEraseLeavesNoDeletedKey(t *testing.T) {
	withErasable(t, func(t *testing.T, e *erasable) {
		const name = "\x00the first key, which manifests name"
		mustSet(t, e.DB, name, "v")
		e.fill(4000)
		_, err := e.Delete([]byte(name))
		must(t, errors.Join(err, e.erase()))
		for file, b := range e.files() {
			if bytes.Contains(b, []byte(name)) {
				t.Errorf("%s has the key", file)
			}
		}
		e.expectErased()
	})
}

func TestEraseRewritesOnlyWhatItMust(t *testing.T) {
	withErasable(t, func(t *testing.T, e *erasable) {
		e.fill(4000)
		must(t, e.Compact())
		before, size := e.metrics.compactionWrites.Load(), storedBytes(e.DB)
		e.remove(10)
		must(t, e.erase())
		if written := e.metrics.compactionWrites.Load() - before; written > size/8 {
			t.Errorf("one value has cost %d of %d bytes", written, size)
		}
		e.expectErased()
	})
}

// Writers keep merges busy, and snapshots of later moments are open at all times.
func TestEraseEndsBesideWriters(t *testing.T) {
	eachSeed(t, 3, func(t *testing.T, seed uint64) {
		withErasable(t, func(t *testing.T, e *erasable) {
			const keys = 2000
			r := rand.New(rand.NewPCG(seed, 1))
			e.fill(keys)
			for range keys / 10 {
				e.put(r.IntN(keys))
			}
			e.expectDead()
			then, upTo := maps.Clone(e.now), e.made
			result, began := make(chan error, 1), make(chan struct{})
			begin := sync.OnceFunc(func() { close(began) })
			go func() { result <- e.Erase(t.Context(), func(EraseProgress) { begin() }) }()
			<-began
			snapshot := e.NewSnapshot()
			defer snapshot.Close()
			for writes := 0; len(result) == 0; writes++ {
				if e.put(r.IntN(keys)); writes%50 == 0 {
					time.Sleep(time.Millisecond)
				}
				if writes > 100*keys {
					t.Fatal("the erasure does not end")
				}
			}
			must(t, <-result)
			if dead := e.dead(then, upTo); len(dead) > 0 {
				t.Errorf("files have dead values: %v", dead)
			}
			for k, want := range then {
				if got, _, err := snapshot.Get(nil, []byte(k)); string(got) != want {
					t.Fatalf("the snapshot has lost %q: %v", k, err)
				}
			}
			compareAll(t, e.DB, e.now)
		})
	})
}

// The newest record of the key is later than a snapshot, but an earlier one hides the value from it too.
func TestEraseLooksBelowLaterWrites(t *testing.T) {
	withErasable(t, func(t *testing.T, e *erasable) {
		e.put(1)
		must(t, e.Compact())
		e.put(1)
		then, upTo, isWritten := maps.Clone(e.now), e.made, false
		snapshot := e.NewSnapshot()
		defer snapshot.Close()
		must(t, e.Erase(t.Context(), func(p EraseProgress) {
			if !isWritten && p.Step == "rewriting tables" {
				e.put(1)
				must(t, e.Flush())
				isWritten = true
			}
		}))
		if dead := e.dead(then, upTo); len(dead) > 0 || !isWritten {
			t.Errorf("files have dead values: %v", dead)
		}
	})
}

func TestEraseWaitsForReaders(t *testing.T) {
	const forFiles = "waiting for readers of old files"
	for name, c := range map[string]struct {
		open func(*erasable) (end func())
		step string
	}{
		"a snapshot": {func(e *erasable) func() { return e.NewSnapshot().Close }, "waiting for snapshots"},
		"an iterator": {func(e *erasable) func() {
			it, err := e.NewIter(IterOptions{})
			must(e.t, err)
			return func() { must(e.t, it.Close()) }
		}, forFiles},
		"a checkpoint": {func(e *erasable) func() {
			cut, err := e.Cut()
			must(e.t, err)
			return cut.Close
		}, forFiles},
		"an ingest": {func(e *erasable) func() {
			g, err := e.NewIngest([]byte{0x10}, []byte{0x11})
			must(e.t, err)
			return g.Close
		}, "waiting for snapshots"},
	} {
		t.Run(name, func(t *testing.T) {
			withErasable(t, func(t *testing.T, e *erasable) {
				e.fill(500)
				end := c.open(e)
				e.remove(10)
				e.remove(11)
				result, step := e.begin(t.Context())
				if len(result) > 0 || step() != c.step {
					t.Errorf("the erasure has %d results, and is %s", len(result), step())
				}
				end()
				must(t, <-result)
				e.expectErased()
			})
		})
	}
}

// After a start the scrubber spends days on the first table.
func TestEraseDoesNotWaitForTheScrubber(t *testing.T) {
	withErasable(t, func(t *testing.T, e *erasable) {
		e.put(1)
		must(t, e.Close())
		e.open()
		synctest.Wait()
		e.remove(1)
		result, step := e.begin(t.Context())
		if len(result) == 0 {
			t.Fatalf("the erasure is %s", step())
		}
		must(t, <-result)
		e.expectErased()
	})
}

func TestEraseEndsWithItsCaller(t *testing.T) {
	withErasable(t, func(t *testing.T, e *erasable) {
		e.fill(500)
		snapshot := e.NewSnapshot()
		e.remove(10)
		ctx, cancel := context.WithCancel(t.Context())
		result, _ := e.begin(ctx)
		if cancel(); !errors.Is(<-result, context.Canceled) {
			t.Error("the erasure has not ended with its context")
		}
		result, _ = e.begin(t.Context())
		if must(t, e.Close()); !errors.Is(<-result, ErrClosed) {
			t.Error("the erasure has not ended with the engine")
		}
		snapshot.Close()
		e.open()
		must(t, e.erase())
		e.expectErased()
	})
}

func TestEraseNeedsLittleSpaceAndLeavesWritersTheirs(t *testing.T) {
	withErasable(t, func(t *testing.T, e *erasable) {
		e.fill(8000)
		for n := 0; n < 8000; n += 35 {
			e.remove(n)
		}
		must(t, e.Flush())
		size := storedBytes(e.DB)
		e.disk.SetCapacity(e.disk.Used() + e.eraseMargin())
		if err := e.erase(); !errors.Is(err, ErrFull) || e.WriteError() != nil {
			t.Fatalf("without room the erasure returns %v, and writes %v", err, e.WriteError())
		}
		e.disk.SetCapacity(e.disk.Used() + e.eraseMargin() + size/10)
		must(t, e.erase())
		e.expectErased()
	})
}

func TestEraseKeepsTheQuarantineUntilTheRepair(t *testing.T) {
	withErasable(t, func(t *testing.T, e *erasable) {
		for n := range 100 {
			e.put(n)
		}
		must(t, e.Compact())
		tables := slices.Concat(e.state.Load().version.levels[:]...)
		must(t, e.Close())
		flip(t, e.disk, e.name(tableName(tables[0].Number)), 100)
		e.open()
		must(t, ignoreDamage(e.Scrub(t.Context())))
		must(t, e.AwaitSalvaged(t.Context()))
		if err := e.erase(); err == nil || !strings.Contains(err.Error(), "until the damage is repaired") {
			t.Fatalf("with lost records the erasure returns %v", err)
		}
		for _, r := range e.Lost() {
			repairRange(t, e.DB, r, e.now)
		}
		for n := range 100 {
			e.remove(n)
		}
		e.expectDead()
		must(t, e.erase())
		e.expectErased()
	})
}
