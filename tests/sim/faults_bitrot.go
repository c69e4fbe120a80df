package sim

import (
	"context"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvstore/cluster/replica/datadir"
	"kvstore/storage"
	"kvstore/storage/manifest"
	"kvstore/storage/offline"
	"kvstore/storage/vfs"
)

// damages reports whether the fault damages files of the given name.
func (f Fault) damages(name string) bool {
	switch f {
	case RotLog:
		return filepath.Ext(name) == ".log"
	case RotManifest:
		return strings.HasPrefix(name, "MANIFEST-") || name == "CURRENT"
	}
	return filepath.Ext(name) == ".sst"
}

// flipBit flips one bit in a file of a machine's storage engine, or makes it unreadable.
func (m *machine) flipBit(f Fault, draw uint64) bool {
	names, _ := m.disk.List(directory)
	names = slices.DeleteFunc(names, func(n string) bool { return !f.damages(n) })
	if f == RotValues {
		names = m.valueTables()
	}
	if len(names) == 0 {
		return false
	}
	name := filepath.Join(directory, names[draw%uint64(len(names))])
	info, err := m.disk.Stat(name)
	if err != nil || info.Size == 0 {
		return false
	}
	at := int64(draw >> 8 % uint64(info.Size))
	if isTable := filepath.Ext(name) == ".sst"; isTable && draw>>62 == 0 {
		const tail = 200 // has the footer and the indexes
		at = info.Size - 1 - at%tail
	}
	m.hasRotted = true
	if m.w.metrics[f.String()]++; f == BadSector {
		m.w.note("fault: in %s of %s, of %d bytes, the one at %d cannot be read", name, m.name(), info.Size, at)
		return m.disk.Spoil(name, at) == nil
	}
	m.w.note("fault: in %s of %s, of %d bytes, a bit at %d flips", name, m.name(), info.Size, at)
	return m.disk.Flip(name, at, uint(draw>>5)) == nil
}

// valueTables returns the names of a machine's value tables, oldest first.
func (m *machine) valueTables() (names []string) {
	state, err := manifest.Load(m.disk, directory)
	if err != nil {
		return nil
	}
	for _, t := range state.Edit().Added {
		if t.Level == manifest.ValueLevel {
			names = append(names, storage.TableName(t.Number))
		}
	}
	return names
}

// varyDamage turns some of the flipped bits of a plan into the other faults of disks. In most plans that have any, it
// makes values long, and aims at their tables too.
func (c *Config) varyDamage(r *rand.Rand) {
	kinds := []Fault{Rot, BadSector, DeviceOutage, RotBesideFill}
	if r.IntN(3) > 0 && (slices.Contains(c.Once, Rot) || slices.Contains(c.Once, Ruin)) {
		c.LongestValue, kinds = 3000, append(kinds, RotValues, RotValues)
	}
	for i := range c.Plan.Strikes {
		if s := &c.Plan.Strikes[i]; s.Fault == Rot {
			s.Fault = kinds[r.IntN(len(kinds))]
		}
	}
}

// flipUnreadBit flips a bit in a file that only the start of the engine reads. It kills the process
// first.
func (w *World) flipUnreadBit(s Strike, m *machine) {
	if w.countDown() >= w.c.MaxDown || m.process == nil || !w.mayLose(m, true) {
		return
	}
	m.shouldRun, m.lostData = false, true
	m.kill()
	m.damagedFiles = m.flipBit(s.Fault, s.Draw)
	w.loop.after(s.Length, m.start)
}

// repairStorage does what an operator does when a damaged directory does not open: it runs kvstore
// storage repair and starts the process.
func (m *machine) repairStorage(p *process, err error) {
	m.w.note("%s is repaired: %v", m.name(), err)
	m.damagedFiles = false
	m.w.background.Go(func() {
		report, err := offline.Repair(context.Background(), m.disk.View(), directory, offline.Options{})
		m.w.loop.after(0, func() {
			if m.process != p {
				return
			}
			m.terminate(time.Millisecond)
			if err != nil {
				m.w.fail("available", "machine %s cannot be repaired: %v", m.name(), err)
				return
			}
			for _, step := range report.Steps {
				m.w.note("%s: %s", m.name(), step)
			}
			m.restart()
		})
	})
}

// needsOperator reports whether a machine may fail to start because a fault damaged its files. A node with other
// replicas must start by itself.
func (m *machine) needsOperator(err error) bool {
	if !m.damagedFiles || !storage.IsCorrupt(err) {
		return false
	}
	r, _ := datadir.Dir{FS: m.disk, Path: directory}.Ring()
	return r == nil || len(r.Replicas(0)) == 1
}

// checkNoFalseLoss fails if a start has taken what a kill or a power failure has left for damage. The node would hide
// that, because it salvages its files and starts.
func (m *machine) checkNoFalseLoss() {
	names, _ := m.disk.List(filepath.Join(directory, storage.QuarantineName)) // mostly there is none
	if !m.hasRotted && !m.damagedFiles && slices.ContainsFunc(names, RotManifest.damages) {
		m.w.fail("available", "%s has salvaged files that no fault has damaged: %v", m.name(), names)
	}
}

// impatient is a disk on which a file ends at a bad sector. An engine would wait for the device to recover, and
// an inspection must take no time.
type impatient struct{ vfs.FS }

func (d impatient) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	return impatientFile{f}, err
}

type impatientFile struct{ vfs.File }

func (f impatientFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	if vfs.IsUnreadable(err) {
		err = io.EOF
	}
	return n, err
}
