package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/coordinator"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/member"
	"kvstore/cluster/node/backup"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

// Backup is a backup under way, or the last one.
type Backup struct {
	Dir          string
	Began, Ended time.Time // Ended is zero while it is under way
	Err          error
	Bytes        int64            // verified so far
	Total        int64            // to be verified; 0 before the engine's part is written
	Manifest     *backup.Manifest // of one that has ended well
	Transfers    int              // that the ring of the backup had under way or planned
}

// ErrBackup says that a backup is under way already.
var ErrBackup = errors.New("a backup is under way already")

// backups writes backups of the node, one at a time. Package backup has their form, and Restore
// makes a directory of one.
type backups struct {
	dir     datadir.Dir
	id      *datadir.Identity // does not change once the node is open
	name    string            // of the node
	cluster string            // the name of the cluster
	ring    *member.View
	db      *storage.DB
	lulls   coordinator.Lulls
	filling func() int64 // partitions that other replicas are filling
	now     func() time.Time
	work    *work.Group
	log     zerolog.Logger

	mu    sync.Mutex
	last  *Backup      // guarded by mu; nil before the first
	bytes atomic.Int64 // that the backup under way has verified

	staging sync.Mutex // held while a staged backup begins
	staged  atomic.Pointer[staged]
}

// start begins to write a backup to a new directory of the node's machine; see Node.StartBackup.
func (b *backups) start(dir string) error {
	dir, err := b.check(dir)
	if err != nil {
		return err
	}
	claim, err := backup.NewClaim(b.dir.FS, dir)
	if err != nil {
		return explainBackup(dir, err)
	}
	if _, _, err := b.begin(dir, claim, func() {}); err != nil {
		return errors.Join(err, claim.Discard())
	}
	return nil
}

// begin writes a backup to a directory that is claimed for it, unless another backup is under way.
// written is closed when its state is final. fixed is as in storage.DB.CheckpointThen.
func (b *backups) begin(dir string, claim *backup.Claim, fixed func()) (state *Backup, written chan struct{}, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.work.Err() != nil:
		return nil, nil, errors.New("the node is shutting down")
	case b.last != nil && b.last.Ended.IsZero():
		return nil, nil, ErrBackup
	}
	b.last = &Backup{Dir: dir, Began: b.now()}
	b.bytes.Store(0)
	written = make(chan struct{})
	b.work.Go(func() {
		defer close(written)
		m, err := b.write(dir, fixed)
		if err == nil {
			left := claim.Keep()
			b.log.Info().AnErr("left", left).Str("dir", dir).Int("files", len(m.Files)).Int64("bytes", m.Bytes()).Msg("the backup is written")
		} else {
			err = explainBackup(dir, err)
			left := claim.Discard()
			b.log.Error().Err(err).AnErr("left", left).Str("dir", dir).Msg("the backup failed")
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.last.Manifest, b.last.Err, b.last.Ended = m, err, b.now()
	})
	return b.last, written, nil
}

// latest returns the backup under way or the last one, nil when there was none since the start.
func (b *backups) latest() *Backup {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.last == nil {
		return nil
	}
	last := *b.last
	last.Bytes = b.bytes.Load()
	return &last
}

// check checks where a backup is to be, and whether the node can be backed up.
func (b *backups) check(dir string) (clean string, err error) {
	if !filepath.IsAbs(dir) {
		return "", fmt.Errorf("the backup's directory %q is on the node's machine and needs its whole path, such as /var/backups/kvstore/monday", dir)
	}
	dir = filepath.Clean(dir)
	own, err := filepath.Abs(b.dir.Path)
	if err != nil {
		return "", fmt.Errorf("find storage.dir: %w", err)
	}
	if rest, err := filepath.Rel(own, dir); err == nil && rest != ".." && !strings.HasPrefix(rest, ".."+string(filepath.Separator)) {
		return "", fmt.Errorf("%s is in the node's own directory %s: name one beside it, or use kvstore backup - for standard output", dir, own)
	}
	return dir, b.checkNode()
}

func (b *backups) checkNode() error {
	switch filling := b.filling(); {
	case b.ring.Load() == nil:
		return errors.New("the node is in no ring yet, and has nothing to back up")
	case filling > 0:
		return fmt.Errorf("the node is being filled by the others, %d partitions are to go: back it up when kvstore status says nothing of that any more", filling)
	}
	return nil
}

func explainBackup(dir string, err error) error {
	switch {
	case vfs.IsFull(err):
		return fmt.Errorf("the disk of %s is full: nothing is backed up", dir)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("the node may not write to %s: %w", dir, err)
	case errors.Is(err, context.Canceled):
		return errors.New("the node was shut down meanwhile")
	}
	return err
}

// write writes the engine as it is now, and then the files that say which node it belongs to.
func (b *backups) write(dir string, fixed func()) (*backup.Manifest, error) {
	m := &backup.Manifest{Cluster: b.cluster, Node: b.name, NodeID: b.id.Node.String(), Began: b.now().UTC()}
	r := b.ring.Load()
	if err := b.db.CheckpointThen(b.work.Context(), dir, fixed); err != nil {
		return nil, err
	}
	m.Ended = b.now().UTC()
	if b.ring.Load() != r {
		// By one of the rings the engine may lack a partition that it has dropped, or has not taken
		// in yet.
		return nil, errors.New("the ring has changed meanwhile: do it again, and if partitions are moving, once kvstore cluster status shows none, or after kvstore cluster move-pause")
	}
	m.ClusterID, m.Generation, m.Epoch = ring.NodeID(r.ClusterID).String(), r.Generation, uint64(r.Epoch)
	m.RingHash = fmt.Sprintf("%016x", r.Hash())
	// The clock comes after the engine, so that its bound is beyond everything that the engine has.
	to := datadir.Dir{FS: b.dir.FS, Path: dir}
	if err := errors.Join(b.dir.CopyClock(to), b.dir.CopyUsers(to), b.dir.CopyFunctions(to), b.dir.CopyKey(to), to.SaveRing(r), to.SaveIdentity(b.dir.WithFormat(*b.id))); err != nil {
		return nil, err
	}
	if err := b.sum(dir, m); err != nil {
		return nil, err
	}
	b.mu.Lock()
	b.last.Transfers = len(r.Transfers)
	b.mu.Unlock()
	return m, m.Save(b.dir.FS, dir)
}

// sum reads all files once more, for their sums.
func (b *backups) sum(dir string, m *backup.Manifest) (err error) {
	names, err := b.dir.FS.List(dir)
	if err != nil {
		return err
	}
	total := int64(0)
	for _, name := range names {
		if name == storage.LockName || name == "lost+found" {
			continue // the claim, or the file system's
		}
		info, err := b.dir.FS.Stat(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		total += info.Size
	}
	b.mu.Lock()
	b.last.Total = total
	b.mu.Unlock()
	m.Files, err = backup.Sum(b.work.Context(), b.dir.FS, dir, func(read int64) { b.bytes.Add(read) })
	return err
}
