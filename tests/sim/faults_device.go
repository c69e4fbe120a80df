package sim

import (
	"cmp"
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"kvstore/storage/vfs"
)

// outage is a time in which a device answers no read. The page cache still serves the files that it has.
type outage struct {
	mu       sync.Mutex
	uncached map[string]bool // guarded by mu; nil while the device works
}

func (o *outage) set(uncached map[string]bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.uncached = uncached
}

// cachedDisk is a disk behind a page cache, whose device may have an outage.
type cachedDisk struct {
	vfs.FS
	outage *outage
}

func (d cachedDisk) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return cachedFile{f, name, d.outage}, nil
}

type cachedFile struct {
	vfs.File
	name   string
	outage *outage
}

// Uncache implements vfs.Uncache.
func (f cachedFile) Uncache() {
	f.outage.mu.Lock()
	defer f.outage.mu.Unlock()
	if f.outage.uncached != nil {
		f.outage.uncached[f.name] = true
	}
}

func (f cachedFile) ReadAt(p []byte, offset int64) (int, error) {
	f.outage.mu.Lock()
	fails := f.outage.uncached[f.name]
	f.outage.mu.Unlock()
	if fails {
		return 0, &fs.PathError{Op: "read", Path: f.name, Err: syscall.EIO}
	}
	return f.File.ReadAt(p, offset)
}

// salvagedWithin is the time after an outage by which an engine has looked at its unreadable tables again.
const salvagedWithin = 3 * time.Second

// failDevice begins an outage, at which the page cache has the other files and some of the tables. No byte changes, so
// the engine must give nothing up.
func (w *World) failDevice(s Strike, m *machine) {
	p := m.process
	if m.up() == nil || !w.mayLose(m, true) {
		return
	}
	names, _ := m.disk.List(directory) // the directory of a running node exists
	uncached := map[string]bool{}
	for i, name := range names {
		if filepath.Ext(name) == ".sst" && s.Draw>>(i%32*2)&3 != 0 {
			uncached[filepath.Join(directory, name)] = true
		}
	}
	w.note("fault: the device of %s answers no reads, for %v", m.name(), s.Length)
	w.metrics[s.Fault.String()]++
	p.outage.set(uncached)
	w.loop.after(s.Length, func() { p.outage.set(nil) })
	w.loop.after(s.Length+salvagedWithin, func() {
		stillRuns := m.process == p && m.up() != nil
		if stillRuns && !m.hasRotted && m.up().Storage.Metrics().TablesMended > 0 {
			w.fail("durable", "%s has replaced sound tables after an outage of its device", m.name())
		}
	})
}

// slowFill is the rate, in bytes a second, at which a fill of the simulator's data outlasts a fault.
const slowFill = 256

// rotBesideFill deletes the data of a machine, and damages the tables of another one while the first is being filled.
// The two may be the only ones to have acknowledged a write meanwhile.
func (w *World) rotBesideFill(s Strike, emptied, rotten *machine) {
	hasThirdCopy := w.c.N >= 3 && w.c.Centres == 0 && !w.dynamicMembership()
	if !hasThirdCopy || w.countDown() > 0 || !w.mayLose(emptied, true) {
		return
	}
	w.note("fault: %s loses its data, and is filled slowly", emptied.name())
	rate := emptied.moveRate
	emptied.shouldRun, emptied.lostData, emptied.moveRate = false, true, slowFill
	emptied.deleteData()
	emptied.endAfterPowerLoss()
	w.loop.after(time.Second, emptied.start)
	w.loop.after(time.Second+s.Length/2, func() {
		if !w.ending && emptied.up() != nil && emptied.up().Repair.Metrics.Filling.Load() > 0 {
			w.metrics[s.Fault.String()]++
			rotten.lostData = true
			rotten.flipBit(Rot, s.Draw)
			rotten.flipBit(RotValues, s.Draw)
		}
	})
	w.loop.after(2*time.Second+s.Length, func() { emptied.setMoveRate(rate) })
}

// setMoveRate changes moveRate, also for the running process.
func (m *machine) setMoveRate(rate int64) {
	const usual = 256 << 20
	if m.moveRate = rate; m.up() != nil {
		m.up().SetTransferRate(cmp.Or(rate, usual))
	}
}
