// Package flushed keeps the data from before a FLUSHDB or FLUSHALL for a while, so that a wrong one can be undone.
//
// Before a node stores the horizon of a flush, Keeper.Before cuts the engine, which takes no time. A goroutine
// then writes the cut as a checkpoint: a backup of links, without checksums, in the directory flushed-TIME of
// the data directory. TIME is that of the flush, so all nodes have the same name. Releases before 0.4.0 ignore
// these directories.
//
// A checkpoint ends when it is too old, when the disk runs short, or with Drop. Flushes can be frequent, as in
// a test suite. So one that soon follows a checkpoint gets its own only if it deletes far more keys, and of too
// many checkpoints the smallest ends. A routine flush thus never displaces the checkpoint of a large one.
//
// Undo puts a restored checkpoint in the place of a stopped node's data.
//
// All methods may be called concurrently.
package flushed

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/backup"
	"kvstore/storage/vfs"
)

const (
	prefix     = "flushed-"
	timeLayout = "20060102T150405.000Z"
	// most is the number of checkpoints that are kept.
	most = 4
	// A flush within soon of a checkpoint's needs more than larger times its keys.
	soon, larger = time.Minute, 2
)

// Options configure a Keeper. All fields are required.
type Options struct {
	FS  vfs.FS
	Dir string // the data directory
	For time.Duration
	// Cut fixes the node's data. write must be called once. It writes the files to a directory, and returns
	// their manifest.
	Cut func() (write func(dir string) (*backup.Manifest, error), err error)
	// IsShort reports whether the disk needs the space.
	IsShort func() bool
	Now     func() time.Time
	// Go runs a function in the background, or returns false.
	Go     func(func()) bool
	Logger zerolog.Logger
}

// Checkpoint is the data from before a flush.
type Checkpoint struct {
	Dir       string
	At, Until time.Time
	Keys      int64 // that the flush has deleted at this node
}

// kept is a checkpoint that exists, or is being written.
type kept struct {
	Checkpoint
	written chan struct{} // closed
}

// Keeper has the checkpoints of a node.
type Keeper struct {
	o        Options
	removing sync.Mutex // held from the choice of checkpoints until their files are gone

	mu      sync.Mutex // guards the rest
	keepFor time.Duration
	list    []*kept // oldest first
}

// MayExist reports whether a data directory has a checkpoint, or cannot be read.
func MayExist(fsys vfs.FS, dir string) bool {
	names, err := fsys.List(dir)
	return err != nil || slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, prefix) })
}

// Open finds the checkpoints of earlier runs, and removes those that a kill has left incomplete.
func Open(o Options) (*Keeper, error) {
	k := &Keeper{o: o, keepFor: o.For}
	names, err := o.FS.List(o.Dir)
	for _, name := range names {
		stamp, isOurs := strings.CutPrefix(name, prefix)
		at, wrong := time.Parse(timeLayout, stamp)
		if !isOurs || wrong != nil {
			continue
		}
		c := &kept{Checkpoint{Dir: filepath.Join(o.Dir, name), At: at}, make(chan struct{})}
		close(c.written)
		if whole, err := vfs.Exists(o.FS, filepath.Join(c.Dir, backup.Name)); !whole && err == nil {
			_ = k.remove(c, "it is incomplete") // it has logged the error
			continue
		}
		if m, err := backup.Load(o.FS, c.Dir); err == nil && m.Flush != nil {
			c.Keys = m.Flush.Keys
		}
		k.list = append(k.list, c)
	}
	return k, err
}

// SetTime changes how long checkpoints are kept. With 0 there are none.
func (k *Keeper) SetTime(d time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keepFor = d
}

// Before begins the checkpoint for a flush, which follows whatever happens here. count returns the keys that
// it deletes. Calls must not overlap.
func (k *Keeper) Before(at time.Time, count func() int64) {
	k.mu.Lock()
	list, keepFor := slices.Clone(k.list), k.keepFor
	k.mu.Unlock()
	if at = at.UTC().Truncate(time.Millisecond); keepFor == 0 || k.o.Now().Sub(at) >= keepFor {
		return
	}
	keys := count()
	if slices.ContainsFunc(list, func(c *kept) bool { return c.At.Equal(at) || at.Sub(c.At).Abs() < soon && keys <= larger*c.Keys }) {
		return
	}
	if k.o.IsShort() {
		k.o.Logger.Warn().Msg("the flush cannot be undone, because the disk is short of space")
		return
	}
	write, err := k.o.Cut()
	if err != nil {
		k.o.Logger.Warn().Err(err).Msg("the flush cannot be undone")
		return
	}
	c := &kept{Checkpoint{Dir: filepath.Join(k.o.Dir, prefix+at.Format(timeLayout)), At: at, Keys: keys}, make(chan struct{})}
	k.mu.Lock()
	k.list = append(k.list, c)
	k.mu.Unlock()
	if finish := func() { k.finish(c, write) }; !k.o.Go(finish) {
		finish()
	}
}

func (k *Keeper) finish(c *kept, write func(dir string) (*backup.Manifest, error)) {
	m, err := write(c.Dir)
	if err == nil {
		m.Began, m.Ended, m.Flush = c.At, c.At, &backup.Flush{Keys: c.Keys}
		err = m.Save(k.o.FS, c.Dir)
	}
	if err == nil {
		close(c.written)
		k.o.Logger.Info().Str("dir", c.Dir).Int64("keys", c.Keys).Msg("the data from before the flush is kept")
		return
	}
	k.o.Logger.Warn().Err(err).Msg("the flush cannot be undone")
	k.take(func(other *kept) bool { return other == c })
	close(c.written)
	_ = k.remove(c, "it is incomplete") // it has logged the error
}

// List returns the complete checkpoints, the oldest first.
func (k *Keeper) List() (list []Checkpoint) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range k.list {
		select {
		case <-c.written:
			list = append(list, Checkpoint{c.Dir, c.At, c.At.Add(k.keepFor), c.Keys})
		default:
		}
	}
	return list
}

// Tick begins to remove a checkpoint that has to go. It must be called several times a second.
func (k *Keeper) Tick() {
	if !k.removing.TryLock() {
		return // the disk does not show the last removal yet
	}
	c, why := k.due()
	if c == nil || !k.o.Go(func() {
		defer k.removing.Unlock()
		k.take(func(other *kept) bool { return other == c })
		_ = k.remove(c, why) // it has logged the error
	}) {
		k.removing.Unlock()
	}
}

// due returns a checkpoint that has to go, or nil.
func (k *Keeper) due() (c *kept, why string) {
	k.mu.Lock()
	list, keepFor := slices.Clone(k.list), k.keepFor
	k.mu.Unlock()
	bySize := func(a, b *kept) int { return cmp.Compare(a.Keys, b.Keys) }
	switch {
	case len(list) == 0:
	case keepFor == 0 || k.o.Now().Sub(list[0].At) >= keepFor:
		return list[0], "storage.keep_flushed has passed"
	case len(list) > most:
		return slices.MinFunc(list[:len(list)-1], bySize), "there are too many"
	case k.o.IsShort():
		return slices.MinFunc(list, bySize), "the disk is short of space"
	}
	return nil, ""
}

// Drop removes all checkpoints, and returns their number. It also removes the data that undos have replaced.
func (k *Keeper) Drop() (dropped int, err error) {
	k.removing.Lock()
	defer k.removing.Unlock()
	all := k.take(func(*kept) bool { return true })
	for _, c := range all {
		err = errors.Join(err, k.remove(c, "an operator has dropped it"))
	}
	return len(all), errors.Join(err, dropReplaced(k.o.FS, k.o.Dir))
}

// DropAll is Drop that also fails for a directory which an earlier removal has left, or a later flush has made.
func (k *Keeper) DropAll() error {
	if _, err := k.Drop(); err != nil || !MayExist(k.o.FS, k.o.Dir) {
		return err
	}
	return fmt.Errorf("%s* is left: delete it", filepath.Join(k.o.Dir, prefix))
}

// take takes checkpoints off the list.
func (k *Keeper) take(matches func(*kept) bool) (taken []*kept) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.list = slices.DeleteFunc(k.list, func(c *kept) bool {
		if matches(c) {
			taken = append(taken, c)
		}
		return matches(c)
	})
	return taken
}

// remove deletes the manifest first, so that a kill leaves nothing that looks complete.
func (k *Keeper) remove(c *kept, why string) error {
	<-c.written
	err := k.o.FS.Remove(filepath.Join(c.Dir, backup.Name))
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = backup.Discard(k.o.FS, c.Dir, false)
	}
	if err != nil {
		k.o.Logger.Error().Err(err).Str("dir", c.Dir).Msg("cannot remove the data from before a flush: delete the directory")
	} else {
		k.o.Logger.Info().Str("dir", c.Dir).Str("reason", why).Msg("the data from before a flush is removed")
	}
	return err
}
