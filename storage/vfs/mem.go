package vfs

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// Mem is an in-memory file system for tests and simulation. It separates written data from data
// that survives a loss of power. It does no I/O, starts no goroutine and holds its one mutex
// briefly, so it works inside a testing/synctest bubble.
//
// Mem keeps two states. The current state is what the running process sees. The durable state is
// what the disk holds: File.Sync moves a file's content there, SyncDir the names. Kill ends the
// process and keeps the current state. Crash cuts the power: it keeps the durable state and a
// random part of the rest (see mem_crash.go). After either, all earlier handles, locks and Views
// return ErrDead. Goroutines of the old process therefore cannot change the files of the new one.
type Mem struct {
	mu sync.Mutex
	// generation counts calls of Kill and Crash. A handle of an older generation is dead.
	generation int
	// names and dirs are the current state, and durableNames is the durable one. Directories are
	// durable at once, which keeps the model small; callers must not rely on it.
	names        map[string]*memNode
	durableNames map[string]*memNode
	dirs         map[string]bool
	// pending holds the name changes that no SyncDir has made durable yet, oldest first.
	pending []nameChange
	locks   map[string]bool
	// capacity limits the total size of all files; a negative capacity is no limit. used is the
	// current total.
	capacity int64
	used     int64
}

// memNode is one file's content, shared by all its names and handles.
type memNode struct {
	data    []byte
	durable []byte
	// dirty lists the written but unsynced spans [from, to) of data, in the order of writing.
	dirty []span
	links int
	// bad lists the offsets that cannot be read.
	bad []int
}

type span struct{ from, to int }

// nameChange is one pending name change: name refers to node, or is removed if node is nil.
type nameChange struct {
	name string
	node *memNode
}

// ErrDead is returned by handles and Views from before a Kill or Crash.
var ErrDead = fmt.Errorf("the process that opened this is gone: %w", os.ErrClosed)

var _ FS = (*Mem)(nil)

// NewMem returns an empty file system without a capacity limit.
func NewMem() *Mem {
	return &Mem{
		names:        map[string]*memNode{},
		durableNames: map[string]*memNode{},
		dirs:         map[string]bool{"/": true, ".": true},
		locks:        map[string]bool{},
		capacity:     -1,
	}
}

// SetCapacity limits the total size of all files. A write past the limit stores the bytes that fit
// and fails with ENOSPC. A negative capacity removes the limit.
func (m *Mem) SetCapacity(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.capacity = bytes
}

// Used returns the total size of all files.
func (m *Mem) Used() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used
}

// Create implements FS.
func (m *Mem) Create(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name = filepath.Clean(name)
	if err := m.checkParent("create", name); err != nil {
		return nil, err
	}
	n := m.names[name]
	if n == nil {
		n = &memNode{}
		m.bind(name, n)
	} else {
		m.used -= int64(len(n.data))
		n.data = n.data[:0:0]
		// Truncation to zero is durable at once: file systems journal it with the names.
		n.durable = nil
		n.dirty = nil
	}
	return &memFile{fs: m, node: n, name: name, generation: m.generation}, nil
}

// Open implements FS.
func (m *Mem) Open(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name = filepath.Clean(name)
	n := m.names[name]
	if n == nil {
		return nil, notExist("open", name)
	}
	return &memFile{fs: m, node: n, name: name, generation: m.generation, readOnly: true}, nil
}

// OpenAppend implements FS.
func (m *Mem) OpenAppend(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name = filepath.Clean(name)
	if err := m.checkParent("open", name); err != nil {
		return nil, err
	}
	n := m.names[name]
	if n == nil {
		n = &memNode{}
		m.bind(name, n)
	}
	return &memFile{fs: m, node: n, name: name, generation: m.generation, position: len(n.data)}, nil
}

// Remove implements FS.
func (m *Mem) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	name = filepath.Clean(name)
	if m.dirs[name] {
		if len(m.list(name)) > 0 {
			return &fs.PathError{Op: "remove", Path: name, Err: syscall.ENOTEMPTY}
		}
		delete(m.dirs, name)
		return nil
	}
	if m.names[name] == nil {
		return notExist("remove", name)
	}
	m.bind(name, nil)
	return nil
}

// Rename implements FS. Only files can be renamed.
func (m *Mem) Rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	from, to = filepath.Clean(from), filepath.Clean(to)
	n := m.names[from]
	if n == nil {
		return notExist("rename", from)
	}
	if err := m.checkParent("rename", to); err != nil {
		return err
	}
	// The new name is added first, so that a crash between the two changes leaves both names and
	// never neither.
	m.bind(to, n)
	m.bind(from, nil)
	return nil
}

// Link implements FS.
func (m *Mem) Link(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	from, to = filepath.Clean(from), filepath.Clean(to)
	n := m.names[from]
	if n == nil {
		return notExist("link", from)
	}
	if err := m.checkParent("link", to); err != nil {
		return err
	}
	if m.names[to] != nil {
		return &fs.PathError{Op: "link", Path: to, Err: fs.ErrExist}
	}
	m.bind(to, n)
	return nil
}

// MkdirAll implements FS.
func (m *Mem) MkdirAll(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for dir = filepath.Clean(dir); !m.dirs[dir]; dir = filepath.Dir(dir) {
		if m.names[dir] != nil {
			return &fs.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
		}
		m.dirs[dir] = true
	}
	return nil
}

// List implements FS.
func (m *Mem) List(dir string) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir = filepath.Clean(dir)
	if !m.dirs[dir] {
		return nil, notExist("list", dir)
	}
	return m.list(dir), nil
}

// Stat implements FS.
func (m *Mem) Stat(name string) (Info, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name = filepath.Clean(name)
	if m.dirs[name] {
		return Info{Dir: true}, nil
	}
	n := m.names[name]
	if n == nil {
		return Info{}, notExist("stat", name)
	}
	return Info{Size: int64(len(n.data)), Shared: n.links > 1}, nil
}

// SyncDir implements FS.
func (m *Mem) SyncDir(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir = filepath.Clean(dir)
	if !m.dirs[dir] {
		return notExist("sync", dir)
	}
	m.pending = slices.DeleteFunc(m.pending, func(c nameChange) bool {
		if filepath.Dir(c.name) != dir {
			return false
		}
		c.apply(m.durableNames)
		return true
	})
	return nil
}

// OpenDir implements FS.
func (m *Mem) OpenDir(dir string) (Dir, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.dirs[filepath.Clean(dir)] {
		return nil, notExist("open", dir)
	}
	return memDir{m, dir}, nil
}

// memDir is a Dir of a Mem or of its View.
type memDir struct {
	fs  FS
	dir string
}

func (d memDir) Sync() error { return failedSync(d.fs.SyncDir(d.dir)) }

func (memDir) Close() error { return nil }

// Lock implements FS.
func (m *Mem) Lock(name string) (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name = filepath.Clean(name)
	if m.locks[name] {
		return nil, &LockedError{Name: name, PID: os.Getpid()}
	}
	if err := m.checkParent("lock", name); err != nil {
		return nil, err
	}
	if m.names[name] == nil {
		m.bind(name, &memNode{})
	}
	m.locks[name] = true
	return &memLock{fs: m, name: name, generation: m.generation}, nil
}

// Free implements FS. Without a capacity it returns 1 PiB.
func (m *Mem) Free(string) (int64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.capacity < 0 {
		return 1 << 50, nil
	}
	return max(0, m.capacity-m.used), nil
}

// checkParent returns the error for creating name if its directory is missing or name is a
// directory. The caller holds mu.
func (m *Mem) checkParent(op, name string) error {
	if !m.dirs[filepath.Dir(name)] {
		return notExist(op, name)
	}
	if m.dirs[name] {
		return &fs.PathError{Op: op, Path: name, Err: syscall.EISDIR}
	}
	return nil
}

// bind makes name refer to node, or removes name if node is nil. The change becomes durable with
// the next SyncDir. The caller holds mu.
func (m *Mem) bind(name string, n *memNode) {
	if old := m.names[name]; old != nil {
		old.links--
		if old.links == 0 {
			m.used -= int64(len(old.data))
		}
	}
	if n != nil {
		if n.links == 0 {
			m.used += int64(len(n.data))
		}
		n.links++
	}
	c := nameChange{name, n}
	c.apply(m.names)
	m.pending = append(m.pending, c)
}

func (c nameChange) apply(names map[string]*memNode) {
	if c.node == nil {
		delete(names, c.name)
		return
	}
	names[c.name] = c.node
}

// list returns the sorted names in dir. The caller holds mu.
func (m *Mem) list(dir string) []string {
	found := []string{}
	for name := range m.names {
		if filepath.Dir(name) == dir {
			found = append(found, filepath.Base(name))
		}
	}
	for name := range m.dirs {
		if filepath.Dir(name) == dir && name != dir {
			found = append(found, filepath.Base(name))
		}
	}
	slices.SortFunc(found, strings.Compare)
	return found
}

func notExist(op, name string) error {
	return &fs.PathError{Op: op, Path: name, Err: fs.ErrNotExist}
}

// memLock is a held lock.
type memLock struct {
	fs         *Mem
	name       string
	generation int
}

// Close releases the lock. After a Kill or Crash the lock is already released and may have a new
// holder.
func (l *memLock) Close() error {
	l.fs.mu.Lock()
	defer l.fs.mu.Unlock()
	if l.generation == l.fs.generation {
		delete(l.fs.locks, l.name)
	}
	return nil
}
