package job

import (
	"errors"
	"path/filepath"
	"slices"

	"kvstore/cluster/backup"
	"kvstore/storage/vfs"
)

// errNoRoom ends a backup, because the writes of clients come first.
var errNoRoom = errors.New("the backup was given up, because writes need the disk space that it holds: enlarge the disk, or raise transfer.rate")

// running returns the directory of the backup that is being written or read, or "", and the function that gives it up.
func (b *Runner) running() (dir string, giveUp func()) {
	if s := b.staged.Load(); s != nil {
		return b.stagedDir(), func() {
			b.givenUp.Store(&s.id)
			s.cancel()
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if cancel := b.cancelLast; b.last != nil && b.last.Ended.IsZero() {
		return b.last.Dir, func() { cancel(errNoRoom) }
	}
	return "", nil
}

// isGivenUp reports whether a staged backup has ended with errNoRoom.
func (b *Runner) isGivenUp(id uint64) bool {
	last := b.givenUp.Load()
	return last != nil && *last == id
}

// GiveWay gives the running backup up if writes need its space. It must be called several times a second.
func (b *Runner) GiveWay() {
	dir, giveUp := b.running()
	if dir == "" || !b.o.DB.NeedsSpace() {
		return
	}
	if held := b.heldBy(dir); held > 0 {
		b.o.Logger.Warn().Int64("held", held).Msg(errNoRoom.Error())
		giveUp()
	}
}

// heldBy returns the disk space that the backup in a directory keeps from being freed. A replaced table that another
// checkpoint links too does not count, because the end of this backup would not free it.
func (b *Runner) heldBy(dir string) int64 {
	names := b.linkedIn(dir)
	held := b.o.DB.HeldBytesOf(func(name string) bool {
		_, isLinked := slices.BinarySearch(names, name)
		return isLinked
	})
	for _, info := range b.replacedIn(dir) {
		if !info.Shared {
			held += info.Size
		}
	}
	return held
}

// replacedIn returns the tables that checkpoints in some directories link, and that the engine has no more, by name.
func (b *Runner) replacedIn(dirs ...string) map[string]vfs.Info {
	own, err := b.o.Dir.FS.List(b.o.Dir.Path)
	if err != nil {
		return nil
	}
	tables := map[string]vfs.Info{}
	for _, dir := range dirs {
		for _, name := range b.linkedIn(dir) {
			if _, isOwn := slices.BinarySearch(own, name); !isOwn && isTable(name) {
				tables[name], _ = b.o.Dir.FS.Stat(filepath.Join(dir, name)) // a file that is gone has no size
			}
		}
	}
	return tables
}

// linkedIn returns the sorted names of the files of a checkpoint, if it is made of links.
func (b *Runner) linkedIn(dir string) []string {
	names, _ := b.o.Dir.FS.List(dir) // it may be gone by now
	if !b.hasLinks(dir, names) {
		return nil
	}
	return names
}

func isTable(name string) bool { return backup.File{Name: name}.IsTable() }

// hasLinks is false for a backup that was copied to another disk.
func (b *Runner) hasLinks(dir string, names []string) bool {
	return filepath.Dir(dir) == filepath.Clean(b.o.Dir.Path) || slices.ContainsFunc(names, func(name string) bool {
		info, err := b.o.Dir.FS.Stat(filepath.Join(dir, name))
		return err == nil && info.Shared
	})
}

// unlink removes a table from the staged backup, because the repository has it.
func (b *Runner) unlink(f backup.File) {
	if f.IsTable() {
		b.o.DB.NoteCopied(f.Name)
		_ = b.o.Dir.FS.Remove(filepath.Join(b.stagedDir(), f.Name)) // otherwise discardStaged removes or reports it
	}
}

// HeldBytes returns the bytes of the disk that would be free without backups and the checkpoints of flushes.
func (b *Runner) HeldBytes() int64 {
	var dirs []string
	if dir, _ := b.running(); dir != "" {
		dirs = append(dirs, dir)
	}
	for _, c := range b.flushed.List() {
		dirs = append(dirs, c.Dir)
	}
	held := b.o.DB.HeldBytes()
	if len(dirs) == 0 {
		return held
	}
	for _, info := range b.replacedIn(dirs...) {
		held += info.Size
	}
	return held
}
