package node

import (
	"errors"
	"path/filepath"
	"slices"

	"kvstore/cluster/node/backup"
)

// errNoRoom ends a backup, because the writes of clients come first.
var errNoRoom = errors.New("the backup was given up, because writes need the disk space that it holds: enlarge the disk, or raise transfer.rate")

// running returns the directory of the backup that is being written or read, or "", and the function that gives it up.
func (b *backups) running() (dir string, giveUp func()) {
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
func (b *backups) isGivenUp(id uint64) bool {
	last := b.givenUp.Load()
	return last != nil && *last == id
}

// giveWay gives the running backup up if writes need its space. It must be called several times a second.
func (b *backups) giveWay() {
	dir, giveUp := b.running()
	if dir == "" || !b.db.NeedsSpace() {
		return
	}
	if held := b.heldBy(dir); held > 0 {
		b.log.Warn().Int64("held", held).Msg(errNoRoom.Error())
		giveUp()
	}
}

// heldBy returns the disk space that checkpoints keep from being freed. The engine knows that within its own tables.
// The others count if they are in one of these directories.
func (b *backups) heldBy(dirs ...string) int64 {
	held, counted := b.db.HeldBytes(), map[string]bool{}
	own, err := b.dir.FS.List(b.dir.Path)
	if err != nil {
		return held
	}
	for _, dir := range dirs {
		names, _ := b.dir.FS.List(dir) // it may be gone by now
		if !b.hasLinks(dir, names) {
			continue
		}
		for _, name := range names {
			if _, isOwn := slices.BinarySearch(own, name); isOwn || counted[name] || !isTable(name) {
				continue
			}
			info, _ := b.dir.FS.Stat(filepath.Join(dir, name)) // likewise
			held, counted[name] = held+info.Size, true
		}
	}
	return held
}

func isTable(name string) bool { return backup.File{Name: name}.IsTable() }

// hasLinks is false for a backup that was copied to another disk.
func (b *backups) hasLinks(dir string, names []string) bool {
	return filepath.Dir(dir) == filepath.Clean(b.dir.Path) || slices.ContainsFunc(names, func(name string) bool {
		info, err := b.dir.FS.Stat(filepath.Join(dir, name))
		return err == nil && info.Shared
	})
}

// unlink removes a table from the staged backup, because the repository has it.
func (b *backups) unlink(f backup.File) {
	if f.IsTable() {
		b.db.NoteCopied(f.Name)
		_ = b.dir.FS.Remove(filepath.Join(b.stagedDir(), f.Name)) // otherwise discardStaged removes or reports it
	}
}

// HeldByBackups returns the bytes of the disk that would be free without backups and the checkpoints of flushes.
func (n *Node) HeldByBackups() int64 {
	var dirs []string
	if dir, _ := n.backups.running(); dir != "" {
		dirs = append(dirs, dir)
	}
	for _, c := range n.Flushed() {
		dirs = append(dirs, c.Dir)
	}
	if len(dirs) == 0 {
		return n.db.HeldBytes()
	}
	return n.backups.heldBy(dirs...)
}
