package vfs

import (
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
)

// Kill simulates the death of the process that uses the file system. Written data stays. Handles,
// locks and views become invalid.
func (m *Mem) Kill() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endProcess()
}

// Crash simulates a loss of power. Durable content and names stay. A random prefix of the unsynced
// name changes stays. Of each file's unsynced sectors, Crash keeps at random none, all, the first
// ones, all but one, or any set. Lost bytes read as their old content or as zero. Handles, locks and
// views become invalid.
func (m *Mem) Crash(r *rand.Rand) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endProcess()
	for _, c := range m.pending[:r.IntN(len(m.pending)+1)] {
		c.apply(m.durableNames)
	}
	m.pending = nil
	m.names = maps.Clone(m.durableNames)
	m.used = 0
	seen := map[*memNode]bool{}
	// The files are visited in the order of their names, so that a seed always gives the same
	// result.
	for _, name := range slices.Sorted(maps.Keys(m.names)) {
		n := m.names[name]
		if !seen[n] {
			seen[n] = true
			n.links = 0
			n.crash(r)
			m.used += int64(len(n.data))
		}
		n.links++
	}
}

// LoseUnsynced takes all unsynced bytes from the files, as the worst Crash does. A Crash has to follow.
func (m *Mem) LoseUnsynced() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endProcess()
	for _, n := range m.names {
		n.dirty = nil
	}
}

// CrashClone returns a separate file system in the state that Crash would leave. The receiver does
// not change.
func (m *Mem) CrashClone(r *rand.Rand) *Mem {
	c := m.Clone()
	c.Crash(r)
	return c
}

// Flip inverts a bit of a file on the simulated disk, also while the file is open.
func (m *Mem) Flip(name string, offset int64, bit uint) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.names[filepath.Clean(name)]
	if n == nil {
		return notExist("flip", name)
	}
	if offset < 0 || offset >= int64(len(n.data)) {
		return &fs.PathError{Op: "flip", Path: name, Err: io.EOF}
	}
	n.data[offset] ^= 1 << (bit % 8)
	if offset < int64(len(n.durable)) {
		n.durable[offset] ^= 1 << (bit % 8)
	}
	return nil
}

// Spoil makes each read fail with EIO that includes an offset of a file, as a bad sector does.
func (m *Mem) Spoil(name string, offset int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.names[filepath.Clean(name)]
	if n == nil {
		return notExist("spoil", name)
	}
	n.bad = append(n.bad, int(offset))
	return nil
}

// Clone returns a copy that includes the unsynced state, but not the handles and locks.
func (m *Mem) Clone() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	copies := map[*memNode]*memNode{nil: nil}
	copyOf := func(n *memNode) *memNode {
		if _, ok := copies[n]; !ok {
			copies[n] = &memNode{
				data: slices.Clone(n.data), durable: slices.Clone(n.durable), dirty: slices.Clone(n.dirty), links: n.links,
				bad: slices.Clone(n.bad),
			}
		}
		return copies[n]
	}
	c := NewMem()
	for name, n := range m.names {
		c.names[name] = copyOf(n)
	}
	for name, n := range m.durableNames {
		c.durableNames[name] = copyOf(n)
	}
	for _, p := range m.pending {
		c.pending = append(c.pending, nameChange{p.name, copyOf(p.node)})
	}
	c.dirs = maps.Clone(m.dirs)
	c.capacity, c.used = m.capacity, m.used
	return c
}

// endProcess invalidates handles, locks and views. The caller holds mu.
func (m *Mem) endProcess() {
	m.generation++
	clear(m.locks)
}

// crash replaces the current content by the part that the power loss keeps, and makes that part
// durable.
func (n *memNode) crash(r *rand.Rand) {
	if sectors := n.dirtySectors(); len(sectors) > 0 {
		for _, i := range survivors(r, sectors) {
			n.persist(i*SectorSize, (i+1)*SectorSize)
		}
	}
	n.dirty = nil
	n.data = slices.Clone(n.durable)
}

// dirtySectors returns the ascending numbers of the sectors with unsynced writes.
func (n *memNode) dirtySectors() (sectors []int) {
	for _, s := range n.dirty {
		for i := s.from / SectorSize; i*SectorSize < s.to; i++ {
			sectors = append(sectors, i)
		}
	}
	slices.Sort(sectors)
	return slices.Compact(sectors)
}

// survivors draws the sectors that reach the disk. It prefers early ones as the place of a loss,
// because the later ones of a log are mostly zeros.
func survivors(r *rand.Rand, sectors []int) []int {
	const nothing, everything, prefix, allButOne = 0, 1, 2, 3
	how, at := r.IntN(5), r.IntN(len(sectors))
	if r.IntN(2) == 0 {
		at %= 8
	}
	switch how {
	case nothing:
		return nil
	case everything:
		return sectors
	case prefix:
		return sectors[:at]
	case allButOne:
		return slices.Delete(sectors, at, at+1)
	}
	return slices.DeleteFunc(sectors, func(int) bool { return r.IntN(2) == 0 })
}

// View returns the file system as seen by the current process: after a Kill or Crash all its
// methods fail with ErrDead. An engine under test gets a View, so that goroutines that outlive the
// crash cannot change the files of the next engine.
func (m *Mem) View() FS {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &view{fs: m, generation: m.generation}
}

type view struct {
	fs         *Mem
	generation int
}

// alive reports whether the view's process still runs. If a Kill falls between this check and the
// operation, the operation counts as completed before the Kill. New handles are the exception: open
// gives them the view's generation, so that they are dead at once.
func (v *view) alive() error {
	v.fs.mu.Lock()
	defer v.fs.mu.Unlock()
	if v.generation != v.fs.generation {
		return ErrDead
	}
	return nil
}

func (v *view) open(open func(string) (File, error), name string) (File, error) {
	if err := v.alive(); err != nil {
		return nil, err
	}
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	f.(*memFile).generation = v.generation
	return f, nil
}

func (v *view) Create(name string) (File, error)     { return v.open(v.fs.Create, name) }
func (v *view) Open(name string) (File, error)       { return v.open(v.fs.Open, name) }
func (v *view) OpenAppend(name string) (File, error) { return v.open(v.fs.OpenAppend, name) }

func (v *view) Remove(name string) error {
	if err := v.alive(); err != nil {
		return err
	}
	return v.fs.Remove(name)
}

func (v *view) Rename(from, to string) error {
	if err := v.alive(); err != nil {
		return err
	}
	return v.fs.Rename(from, to)
}

func (v *view) Link(from, to string) error {
	if err := v.alive(); err != nil {
		return err
	}
	return v.fs.Link(from, to)
}

func (v *view) MkdirAll(dir string) error {
	if err := v.alive(); err != nil {
		return err
	}
	return v.fs.MkdirAll(dir)
}

func (v *view) List(dir string) ([]string, error) {
	if err := v.alive(); err != nil {
		return nil, err
	}
	return v.fs.List(dir)
}

func (v *view) Stat(name string) (Info, error) {
	if err := v.alive(); err != nil {
		return Info{}, err
	}
	return v.fs.Stat(name)
}

func (v *view) SyncDir(dir string) error {
	if err := v.alive(); err != nil {
		return err
	}
	return v.fs.SyncDir(dir)
}

func (v *view) OpenDir(dir string) (Dir, error) {
	if err := v.alive(); err != nil {
		return nil, err
	}
	if _, err := v.fs.OpenDir(dir); err != nil {
		return nil, err
	}
	return memDir{v, dir}, nil
}

func (v *view) Lock(name string) (io.Closer, error) {
	if err := v.alive(); err != nil {
		return nil, err
	}
	return v.fs.Lock(name)
}

func (v *view) Free(path string) (int64, error) {
	if err := v.alive(); err != nil {
		return 0, err
	}
	return v.fs.Free(path)
}
