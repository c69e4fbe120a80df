package vfs

import (
	"cmp"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"syscall"
)

// Pool bounds the descriptors of files that never change. It closes files that were not read lately, and
// opens them again for the next read. So a file must keep its name until it is closed.
//
// A read of an open file takes no lock. Running reads may exceed the limit by one descriptor each.
type Pool struct {
	fs       FS
	limit    atomic.Int64
	isRandom atomic.Bool // changes under mu

	mu   sync.Mutex
	open []*PooledFile // guarded by mu
	hand int           // guarded by mu: the next file to consider for closing
}

// NewPool returns a pool of at most limit descriptors.
func NewPool(fsys FS, limit int) *Pool {
	p := &Pool{fs: fsys}
	p.SetLimit(limit)
	return p
}

// SetLimit changes the limit, and closes the files above it.
func (p *Pool) SetLimit(limit int) {
	limit = max(limit, 1)
	p.limit.Store(int64(limit))
	for p.shrink(limit) {
	}
}

// SetRandom applies the function SetRandom to all files, now and whenever the pool opens one.
func (p *Pool) SetRandom(isRandom bool) {
	if p.isRandom.Load() == isRandom {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isRandom.Store(isRandom)
	for _, f := range p.open {
		SetRandom(f.current.Load().File, isRandom)
	}
}

// PooledFile is a file of a Pool.
type PooledFile struct {
	pool    *Pool
	name    string
	current atomic.Pointer[descriptor] // nil while the pool has closed it; changes under Pool.mu
	wasRead atomic.Bool                // since the hand passed
	index   int                        // in Pool.open; guarded by Pool.mu
}

// descriptor is an open file. The pool and each running read have a reference.
type descriptor struct {
	File
	refs atomic.Int32
}

func (d *descriptor) release() error {
	if d == nil || d.refs.Add(-1) > 0 {
		return nil
	}
	return d.Close()
}

// Open opens a file, and returns its size.
func (p *Pool) Open(name string) (*PooledFile, int64, error) {
	f := &PooledFile{pool: p, name: name}
	d, err := f.reopen()
	if err != nil {
		return nil, 0, err
	}
	size, err := d.Size()
	if err = cmp.Or(err, d.release()); err != nil {
		return nil, 0, cmp.Or(err, f.Close())
	}
	return f, size, nil
}

// retain returns the descriptor with a new reference, or nil if there is none.
func (f *PooledFile) retain() *descriptor {
	for d := f.current.Load(); d != nil; d = f.current.Load() {
		if n := d.refs.Load(); n > 0 && d.refs.CompareAndSwap(n, n+1) {
			if !f.wasRead.Load() {
				f.wasRead.Store(true)
			}
			return d
		}
	}
	return nil
}

// reopen returns a new descriptor with a reference for the caller.
func (f *PooledFile) reopen() (*descriptor, error) {
	p := f.pool
	p.shrink(int(p.limit.Load()) - 1)
	file, err := p.fs.Open(f.name)
	if errors.Is(err, syscall.EMFILE) { // others have taken the pool's share
		p.shrink(0)
		file, err = p.fs.Open(f.name)
	}
	if err != nil {
		return nil, err
	}
	d := &descriptor{File: file}
	d.refs.Store(1)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isRandom.Load() {
		SetRandom(file, true)
	}
	if f.current.Load() == nil && len(p.open) < int(p.limit.Load()) {
		d.refs.Add(1)
		f.index, p.open = len(p.open), append(p.open, f)
		f.current.Store(d)
	}
	return d, nil
}

// shrink closes a file if more than keep are open, and reports whether it did.
func (p *Pool) shrink(keep int) bool {
	var d *descriptor
	p.mu.Lock()
	for passed := 0; d == nil && len(p.open) > keep; passed++ {
		p.hand = (p.hand + 1) % len(p.open)
		if f := p.open[p.hand]; !f.wasRead.Swap(false) || passed >= len(p.open) {
			d = p.remove(f)
		}
	}
	p.mu.Unlock()
	_ = d.release() // the file was only read
	return d != nil
}

// remove returns the pool's reference to the descriptor of a file, or nil. The caller holds mu.
func (p *Pool) remove(f *PooledFile) *descriptor {
	d := f.current.Swap(nil)
	if d != nil {
		last := p.open[len(p.open)-1]
		p.open[f.index], last.index = last, f.index
		p.open = p.open[:len(p.open)-1]
	}
	return d
}

// ReadAt implements io.ReaderAt.
func (f *PooledFile) ReadAt(p []byte, offset int64) (n int, err error) {
	d := f.retain()
	if d == nil {
		if d, err = f.reopen(); err != nil {
			return 0, err
		}
	}
	n, err = d.ReadAt(p, offset)
	_ = d.release() // the file was only read
	return n, err
}

// ReadResident implements the function ReadResident. It opens no file, because that may wait for the disk.
func (f *PooledFile) ReadResident(p []byte, offset int64) bool {
	d := f.retain()
	ok := d != nil && ReadResident(d.File, p, offset)
	_ = d.release() // the file was only read
	return ok
}

// advise gives a hint for the file, unless the pool has closed it.
func (f *PooledFile) advise(hint func(io.ReaderAt)) {
	if d := f.retain(); d != nil {
		hint(d.File)
		_ = d.release() // the file was only read
	}
}

// Uncache implements the function Uncache. It does not open the file.
func (f *PooledFile) Uncache() { f.advise(Uncache) }

// Preload implements the function Preload. It does not open the file.
func (f *PooledFile) Preload(offset, length int64) {
	f.advise(func(file io.ReaderAt) { Preload(file, offset, length) })
}

// Drop implements the function Drop. It does not open the file.
func (f *PooledFile) Drop(offset, length int64) {
	f.advise(func(file io.ReaderAt) { Drop(file, offset, length) })
}

// Close closes the file for good. No read may be running.
func (f *PooledFile) Close() error {
	f.pool.mu.Lock()
	d := f.pool.remove(f)
	f.pool.mu.Unlock()
	return d.release()
}
