package storage

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// The flags of the random tests: the number of seeds, for longer runs, and the first seed, to
// repeat one.
var (
	seeds    = flag.Int("seeds", 1, "how many times as many seeds the random tests of the engine run")
	fromSeed = flag.Uint64("seed", 0, "the first seed of the random tests of the engine")
)

// eachSeed runs test as a subtest for each of n seeds, or of -seeds times as many.
func eachSeed(t *testing.T, n int, test func(t *testing.T, seed uint64)) {
	for i := range n * *seeds {
		seed := *fromSeed + uint64(i)
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { test(t, seed) })
		if t.Failed() {
			t.Fatalf("again with: go test ./storage -run '^%s$' -seed=%d", t.Name(), seed)
		}
	}
}

// guarantees records what the engine has guaranteed to its caller. The crash checker reads it
// concurrently.
type guarantees struct {
	mu sync.Mutex
	// committed is the number of operations that survive the death of the process, and durable the
	// number that survive a loss of power.
	committed, durable int
	// acks holds, under SyncEverySecond, the numbers of acknowledged operations with their times.
	acks []ack
	// copied is the number of operations in the finished checkpoint, or -1 if there is none.
	copied int
}

type ack struct {
	at time.Time
	n  int
}

// floors returns the minimum number of operations that must be recovered if the process dies now,
// and if the power is lost now.
func (p *guarantees) floors(policy SyncPolicy) (killed, lost, copied int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if policy == SyncEverySecond {
		for _, a := range p.acks {
			if time.Since(a.at) > syncInterval {
				p.durable = max(p.durable, a.n)
			}
		}
	}
	return p.committed, p.durable, p.copied
}

// outcome is the result of one crash: an engine with the first last operations, and perhaps a
// checkpoint.
type outcome struct {
	moment       string
	last         int
	digest       uint64
	copied       int
	copiedDigest uint64
}

// crashChecker copies the disk of a running engine before every change. It crashes the copies in
// both ways, opens the results, and records the outcomes. All of that runs on the goroutine that is
// about to change the disk.
type crashChecker struct {
	t      *testing.T
	disk   *vfs.Mem
	policy SyncPolicy
	// guarantees is what the engine has guaranteed. durable, which may be nil, returns what the
	// engine itself believes to be durable.
	guarantees *guarantees
	durable    func() uint64
	// exact, unless negative, is the exact number of operations that every crash must recover. It
	// is set for an engine that is itself recovering.
	exact int
	// share is the share of the crash points that are checked.
	share float64

	mu       sync.Mutex
	r        *rand.Rand
	verdicts []outcome
	kinds    map[string]int
	nested   int
	moments  atomic.Int64
}

// fs returns the disk for the engine under test, with a crash point before each change and one in
// the middle of each write.
func (w *crashChecker) fs() vfs.FS {
	return &vfs.Faulty{FS: tearing{w.disk.View(), w}, Inject: func(op vfs.Op, name string) error {
		if op.Mutates() {
			w.crashPoint(op.String(), name)
		}
		return nil
	}}
}

// tearing adds a crash point in the middle of each write.
type tearing struct {
	vfs.FS
	w *crashChecker
}

func (f tearing) Create(name string) (vfs.File, error) { return f.tear(f.FS.Create(name))(name) }

func (f tearing) OpenAppend(name string) (vfs.File, error) {
	return f.tear(f.FS.OpenAppend(name))(name)
}

func (f tearing) tear(file vfs.File, err error) func(name string) (vfs.File, error) {
	return func(name string) (vfs.File, error) {
		if err != nil {
			return nil, err
		}
		return &tornFile{file, name, f.w}, nil
	}
}

type tornFile struct {
	vfs.File
	name string
	w    *crashChecker
}

func (f *tornFile) Write(p []byte) (int, error) {
	at := f.w.cut(len(p))
	n, err := f.File.Write(p[:at])
	if err != nil {
		return n, err
	}
	f.w.crashPoint("torn", f.name)
	m, err := f.File.Write(p[at:])
	return n + m, err
}

func (f *tornFile) WriteAt(p []byte, offset int64) (int, error) {
	at := f.w.cut(len(p))
	if size, _ := f.Size(); offset+int64(at) < size { // only the end of a file can lie within a sector
		at = max(0, at-int(offset+int64(at))%vfs.SectorSize)
	}
	n, err := f.File.WriteAt(p[:at], offset)
	if err != nil {
		return n, err
	}
	f.w.crashPoint("torn", f.name)
	m, err := f.File.WriteAt(p[at:], offset+int64(at))
	return n + m, err
}

func (w *crashChecker) cut(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.r.IntN(n + 1)
}

// kindOf returns the kind of a file with the operation, for statistics.
func kindOf(op, name string) string {
	base := filepath.Base(name)
	dir := ""
	if strings.HasPrefix(name, "/copy") {
		dir = "checkpoint/"
	}
	switch ext := filepath.Ext(base); {
	case ext == ".log" || ext == ".sst":
		base = ext
	case strings.HasPrefix(base, "MANIFEST-"):
		base = "manifest"
	}
	return op + " " + dir + base
}

// crashPoint crashes copies of the disk in its current state.
func (w *crashChecker) crashPoint(op, name string) {
	// The guarantees are read before the disk is copied, so that the copy must satisfy them.
	killed, lost, copied := w.guarantees.floors(w.policy)
	if w.durable != nil {
		lost = max(lost, int(w.durable()))
	}
	n := w.moments.Add(1)
	w.mu.Lock()
	w.kinds[kindOf(op, name)]++
	taken := w.r.Float64() < w.share
	r := rand.New(rand.NewPCG(w.r.Uint64(), 1))
	w.mu.Unlock()
	if !taken {
		return
	}
	what := fmt.Sprintf("moment %d, %s %s", n, op, name)
	process := w.disk.Clone()
	w.checkCrash(what+", process killed", process, killed, copied, false, r)
	w.checkCrash(what+", power lost", w.disk.CrashClone(r), lost, copied, w.exact < 0 && n%nestedShare == 5, r)
}

// nestedShare is the number of losses of power for each one whose recovery is crashed too.
const nestedShare = 250

// checkCrash opens the disk after a crash. With nest it also crashes the recovery at every crash
// point.
func (w *crashChecker) checkCrash(what string, crashed *vfs.Mem, floor, copied int, nest bool, r *rand.Rand) {
	v := outcome{moment: what, copied: -1}
	fs := vfs.FS(crashed)
	var inner *crashChecker
	if nest {
		// A loss of power determines the surviving operations. A crash of the recovery must not
		// change them.
		n := openAndCount(w.t, crashed.Clone())
		inner = &crashChecker{t: w.t, disk: crashed, policy: w.policy, guarantees: &guarantees{copied: -1}, exact: n, share: 1, r: r, kinds: map[string]int{}}
		fs = inner.fs()
	}
	o := tinyOptions(fs, w.policy)
	o.CacheSize = 16 << 10
	db, err := Open("/db", o)
	if err != nil {
		w.t.Errorf("%s: open: %v", what, err)
		return
	}
	streams, visible := modelStreams(db.Streams()), int(db.Metrics().Visible)
	if v.last = recoveredBy(db); visible != v.last+streams.carryOps() {
		w.t.Errorf("%s: %d operations after a recovery of %d with %v", what, visible, v.last, streams)
	}
	if w.exact >= 0 && v.last == w.exact+streams.carryOps() { // the crashed recovery has left its carry
		v.last = w.exact
	}
	if v.digest, err = digestOf(db); err != nil {
		w.t.Errorf("%s: read: %v", what, err)
	}
	v.digest += streams.digest()
	if inner == nil && r.IntN(10) == 0 {
		// The recovered engine must accept a write, which must survive a kill.
		if _, err := db.Set([]byte("after"), []byte("crash")); err != nil {
			w.t.Errorf("%s: write: %v", what, err)
		}
		if err := db.Commit(); err != nil {
			w.t.Errorf("%s: commit: %v", what, err)
		}
		if n := openAndCount(w.t, crashed.Clone()); n != visible+1 {
			w.t.Errorf("%s: %d operations after %d and one more", what, n, visible)
		}
	}
	if err := errors.Join(auditValues(db), db.Close()); err != nil {
		w.t.Errorf("%s: close: %v", what, err)
	}
	switch {
	case w.exact >= 0 && v.last != w.exact:
		w.t.Errorf("%s of a recovery: %d operations, %d without it", what, v.last, w.exact)
	case v.last < floor:
		w.t.Errorf("%s: %d operations recovered, %d were promised", what, v.last, floor)
	}
	if copied < 0 || r.IntN(10) == 0 {
		w.checkCheckpoint(&v, crashed, copied)
	}
	w.mu.Lock()
	w.verdicts = append(w.verdicts, v)
	if inner != nil {
		w.verdicts = append(w.verdicts, inner.verdicts...)
		w.nested += len(inner.verdicts)
	}
	w.mu.Unlock()
}

// checkCheckpoint opens the checkpoint. It must be complete if it was finished, or if it looks
// finished.
func (w *crashChecker) checkCheckpoint(v *outcome, crashed *vfs.Mem, copied int) {
	finished, err := vfs.Exists(crashed, "/copy/"+manifest.CurrentName)
	if err != nil || !finished {
		if copied >= 0 {
			w.t.Errorf("%s: the checkpoint is missing (%v)", v.moment, err)
		}
		return
	}
	db, err := Open("/copy", tinyOptions(crashed, w.policy))
	if err != nil {
		w.t.Errorf("%s: open the checkpoint: %v", v.moment, err)
		return
	}
	v.copied = int(db.Metrics().Visible)
	if v.copiedDigest, err = digestOf(db); err != nil {
		w.t.Errorf("%s: read the checkpoint: %v", v.moment, err)
	}
	v.copiedDigest += modelStreams(db.Streams()).digest()
	if err := db.Close(); err != nil {
		w.t.Errorf("%s: close the checkpoint: %v", v.moment, err)
	}
	if copied >= 0 && v.copied != copied {
		w.t.Errorf("%s: the checkpoint has %d operations and not %d", v.moment, v.copied, copied)
	}
}

// openAndCount returns the number of operations that an engine recovers.
func openAndCount(t *testing.T, disk *vfs.Mem) int {
	db, err := Open("/db", tinyOptions(disk, SyncNever))
	if err != nil {
		t.Errorf("open: %v", err)
		return -1
	}
	defer db.Close()
	return recoveredBy(db)
}

// compare checks that every crash left the result of a prefix of the operations.
func (w *crashChecker) compare(ops []modelOp) {
	w.t.Helper()
	digests, copies := []uint64{0}, []uint64{0}
	var m model
	for _, o := range ops {
		m.do(o)
		keys := digestMap(m.now)
		digests, copies = append(digests, keys+m.streams.digest()), append(copies, keys+m.streams.withoutEntries().digest())
	}
	for _, v := range w.verdicts {
		switch {
		case v.last >= len(digests) || digests[v.last] != v.digest:
			w.t.Errorf("%s: the content is not that of the first %d operations of %d", v.moment, v.last, len(ops))
		case v.copied >= 0 && (v.copied >= len(digests) || copies[v.copied] != v.copiedDigest):
			w.t.Errorf("%s: the checkpoint is not that of the first %d operations", v.moment, v.copied)
		}
	}
}

// TestCrashAtEveryWrite kills the process, and cuts the power, before every change of the disk and
// in the middle of every write. The remaining operations must be complete and in order, and include
// everything guaranteed. After a kill these are all committed operations, under every policy. After
// a loss of power they are all committed operations under SyncAlways, and those older than a second
// under SyncEverySecond. Recoveries are crashed in the same way.
func TestCrashAtEveryWrite(t *testing.T) { crashUnderAllPolicies(t, 2, false) }

func crashUnderAllPolicies(t *testing.T, runs int, hasEntries bool) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncEverySecond, SyncNever} {
		t.Run(policy.String(), func(t *testing.T) {
			t.Parallel()
			eachSeed(t, runs, func(t *testing.T, seed uint64) {
				synctest.Test(t, func(t *testing.T) { crashAtEveryWrite(t, seed, policy, hasEntries) })
			})
		})
	}
}

func crashAtEveryWrite(t *testing.T, seed uint64, policy SyncPolicy, hasEntries bool) {
	disk := vfs.NewMem()
	told := &guarantees{copied: -1}
	var engine atomic.Pointer[DB]
	w := &crashChecker{
		t: t, disk: disk, policy: policy, guarantees: told, exact: -1, share: 1,
		r: rand.New(rand.NewPCG(seed, 1)), kinds: map[string]int{},
		durable: func() uint64 {
			if db := engine.Load(); db != nil {
				return db.durable.Load()
			}
			return 0
		},
	}
	h := world{t: t, r: rand.New(rand.NewPCG(seed, 2)), policy: policy, hasEntries: hasEntries}
	open := func() {
		db, err := Open("/db", tinyOptions(w.fs(), policy))
		if err != nil {
			t.Fatal(err)
		}
		h.db = db
		db.PatchIf(isEdited)
		if seed%2 == 0 {
			db.SeparateIf(isLong)
		}
		engine.Store(db)
	}
	tell := func(flushed bool) {
		told.mu.Lock()
		defer told.mu.Unlock()
		n := len(h.model.ops)
		told.committed = n
		if flushed || policy == SyncAlways {
			told.durable = n
		}
		told.acks = append(told.acks, ack{time.Now(), n})
	}
	commit := func() {
		h.check(h.db.Commit())
		tell(false)
	}
	open()
	for step := range 100 {
		if time.Sleep(time.Duration(h.r.IntN(300)) * time.Millisecond); hasEntries && h.r.IntN(2) == 0 {
			h.check(h.apply(false, h.streamOps()...))
		} else if h.r.IntN(4) == 0 {
			h.applyBatch()
		} else {
			h.writeOne()
		}
		if h.r.IntN(3) == 0 {
			commit()
		}
		switch step {
		case 20, 75:
			h.check(h.db.Flush())
			tell(true)
		case 40:
			h.check(h.db.Compact())
			tell(true)
		case 50:
			h.check(h.db.Checkpoint(context.Background(), "/copy"))
			h.did(LSN(max(len(h.model.ops), int(h.db.state.Load().version.flushed)))) // it may have flushed a carry
			tell(true)
			told.mu.Lock()
			told.copied = len(h.model.ops)
			told.mu.Unlock()
		case 62:
			commit()
			disk.Kill()
			h.closeDead(h.db)
			open()
		case 88:
			h.check(h.db.Close())
			tell(true)
			open()
		}
	}
	h.check(h.db.Close())
	h.did(h.db.Appended())
	w.compare(h.model.ops)
	for _, kind := range []string{
		"create .log", "write .log", "torn .log", "sync .log", "remove .log", "create .sst", "write .sst", "torn .sst", "sync .sst",
		"remove .sst", "create manifest", "write manifest", "torn manifest", "sync manifest", "remove manifest",
		"create CURRENT.tmp", "write CURRENT.tmp", "torn CURRENT.tmp", "sync CURRENT.tmp", "rename CURRENT", "lock LOCK",
		"link checkpoint/.sst", "write checkpoint/manifest", "sync checkpoint/manifest", "rename checkpoint/CURRENT",
	} {
		if w.kinds[kind] == 0 {
			t.Errorf("no crash at %s, but at %v", kind, w.kinds)
		}
	}
	if w.nested == 0 {
		t.Error("no recovery was crashed")
	}
	t.Logf("%d moments, %d verdicts, %d of them of recoveries, %d operations", w.moments.Load(), len(w.verdicts), w.nested, len(h.model.ops))
}
