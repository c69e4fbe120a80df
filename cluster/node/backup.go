package node

import (
	"cmp"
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
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/member"
	"kvstore/cluster/node/backup"
	"kvstore/cluster/node/backup/repository"
	"kvstore/cluster/node/flushed"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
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

// The reasons for which a backup of the cluster leaves out a node. Other nodes, also of 0.4.0, know them by their texts.
var (
	errBeingFilled = errors.New("the node is being filled by the others")
	errLostRecords = errors.New("the node has lost records to damage")
)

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

	// For repositories.
	openBucket func(location string) (repository.Store, error) // may be nil
	lower      func()                                          // lowers the priority of a goroutine
	limit      *pace.Limit
	sums       tableSums
	leading    sync.Mutex // held while this node coordinates a backup to one

	flushed *flushed.Keeper
	age     *backupAge

	mu         sync.Mutex
	last       *Backup                 // guarded by mu; nil before the first
	cancelLast context.CancelCauseFunc // guarded by mu
	bytes      atomic.Int64            // that the backup under way has verified

	staging sync.Mutex // held while a staged backup begins
	staged  atomic.Pointer[staged]
	givenUp atomic.Pointer[uint64] // the id of the last one that has ended with errNoRoom

	hasFailed atomic.Bool // the last attempt; see noteResult
}

// openBackups connects the backups to the node.
func (n *Node) openBackups() {
	b := &backups{
		dir: n.dir, id: &n.id, name: n.o.Name, cluster: n.o.ClusterName, ring: n.ring, db: n.db, lulls: n.coord.Lulls(),
		filling: n.keeper.Metrics.Filling.Load, now: n.o.Now, work: n.work, log: n.log,
		openBucket: n.o.OpenBucket, lower: n.o.Storage.Nice,
		sums: tableSums{dir: n.dir, incarnation: n.id.Incarnation, log: n.log}, age: newBackupAge(n.dir, n.o.Now, n.log),
	}
	b.limit = n.pacer.NewLimit(pace.Backup, cmp.Or(n.o.Transfer.Rate, defaultUploadRate))
	b.discardStaged()
	n.backups = b
	n.calls.Handle(call.Backup, b.serve)
	n.calls.Handle(call.Backups, b.serveBackups)
}

// backupJob says how a backup is written.
type backupJob struct {
	dir   string
	claim *backup.Claim
	fixed func() // as in storage.DB.CheckpointThen
	// isStaged says that the backup is good only once it has left the node.
	isStaged bool
	// isIncremental says that tables are read only if their sums are not known.
	isIncremental bool
}

// start begins to write a backup to a new directory of the node's machine; see Node.StartBackup.
func (b *backups) start(dir string) (err error) {
	b.age.expect()
	defer func() {
		if err != nil {
			b.noteResult(err)
		}
	}()
	if dir, err = b.check(dir); err != nil {
		return err
	}
	claim, err := backup.NewClaim(b.dir.FS, dir)
	if err != nil {
		return explainBackup(dir, err)
	}
	if _, _, err := b.begin(b.work.Context(), backupJob{dir: dir, claim: claim, fixed: func() {}}); err != nil {
		return errors.Join(err, claim.Discard())
	}
	return nil
}

// begin writes a backup to a directory that is claimed for it, unless another backup is under way.
// written is closed when its state is final.
func (b *backups) begin(ctx context.Context, job backupJob) (state *Backup, written chan struct{}, err error) {
	dir, claim := job.dir, job.claim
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
	ctx, cancel := context.WithCancelCause(ctx)
	b.cancelLast = cancel
	b.work.Go(func() {
		defer close(written)
		defer cancel(nil)
		m, err := b.write(ctx, job)
		if err == nil && !job.isStaged {
			b.age.succeeded(m.Ended)
		}
		if err == nil {
			left := claim.Keep()
			b.log.Info().AnErr("left", left).Str("dir", dir).Int("files", len(m.Files)).Int64("bytes", m.Bytes()).Msg("the backup is written")
		} else {
			b.db.NoteDamage(err)
			if err = explainBackup(dir, err); context.Cause(ctx) == errNoRoom {
				err = errNoRoom
			} else if ctx.Err() != nil && b.work.Err() == nil {
				err = errors.New("the backup was given up")
			}
			left := claim.Discard()
			b.log.Error().Err(err).AnErr("left", left).Str("dir", dir).Msg("the backup failed")
		}
		if !job.isStaged {
			b.noteResult(err)
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.last.Manifest, b.last.Err, b.last.Ended = m, err, b.now()
	})
	return b.last, written, nil
}

// noteResult reports backups that keep failing. One failure may be a typing error, and its caller has seen it.
func (b *backups) noteResult(err error) {
	if errors.Is(err, ErrBackup) {
		return // the one that runs has a result of its own
	}
	if b.hasFailed.Swap(err != nil) {
		b.work.Jobs.Note("the backup", err)
	}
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
	if clean, err = b.checkPlace(dir); err != nil {
		return "", err
	}
	return clean, b.checkWhole()
}

func (b *backups) checkPlace(dir string) (clean string, err error) {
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
	return dir, nil
}

func (b *backups) checkNode() error {
	switch filling := b.filling(); {
	case b.ring.Load() == nil:
		return errors.New("the node is in no ring yet, and has nothing to back up")
	case filling > 0:
		return fmt.Errorf("%w, %d partitions are to go: back it up when kvstore status says nothing of that any more", errBeingFilled, filling)
	}
	return nil
}

// checkWhole is checkNode for a backup that is to be called good.
func (b *backups) checkWhole() error {
	err := b.checkNode()
	if err == nil && len(b.db.Lost()) > 0 {
		err = fmt.Errorf("%w: back it up when other replicas have filled them, or after kvstore repair --forget-lost", errLostRecords)
	}
	return err
}

func explainBackup(dir string, err error) error {
	switch {
	case vfs.IsFull(err):
		return fmt.Errorf("the disk of %s is full: nothing is backed up", dir)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("the node may not write to %s: %w", dir, err)
	case errors.Is(err, backup.ErrCorrupt):
		return fmt.Errorf("%w; the node salvages what it can, so do it again", err)
	case errors.Is(err, context.Canceled):
		return errors.New("the node was shut down meanwhile")
	}
	return err
}

// write writes the engine as it is now, and then the files that say which node it belongs to.
func (b *backups) write(ctx context.Context, job backupJob) (*backup.Manifest, error) {
	m, r := &backup.Manifest{Began: b.now().UTC()}, b.ring.Load()
	if err := b.db.CheckpointThen(ctx, job.dir, job.fixed); err != nil {
		return nil, err
	}
	m.Ended = b.now().UTC()
	if b.ring.Load() != r {
		// By one of the rings the engine may lack a partition that it has dropped, or has not taken
		// in yet.
		return nil, errors.New("the ring has changed meanwhile: do it again, and if partitions are moving, once kvstore cluster status shows none, or after kvstore cluster move-pause")
	}
	if err := b.describe(job.dir, m, r); err != nil {
		return nil, err
	}
	if err := m.CheckEngine(b.dir.FS, job.dir); err != nil {
		return nil, err
	}
	b.lower()
	if err := b.sum(ctx, job, m); err != nil {
		return nil, err
	}
	b.mu.Lock()
	b.last.Transfers = len(r.Transfers)
	b.mu.Unlock()
	return m, m.Save(b.dir.FS, job.dir)
}

// describe adds the node's own files to a checkpoint of the engine, and fills in the manifest without sums.
func (b *backups) describe(dir string, m *backup.Manifest, r *ring.Ring) error {
	m.Cluster, m.Node, m.NodeID = b.cluster, b.name, b.id.Node.String()
	m.ClusterID, m.Generation, m.Epoch = ring.NodeID(r.ClusterID).String(), r.Generation, uint64(r.Epoch)
	m.RingHash = fmt.Sprintf("%016x", r.Hash())
	// The clock comes after the engine, so that its bound is beyond everything that the engine has.
	to := datadir.Dir{FS: b.dir.FS, Path: dir}
	err := errors.Join(b.dir.CopyClock(to), b.dir.CopyUsers(to), b.dir.CopySettings(to), b.dir.CopyFunctions(to), b.dir.CopyKey(to),
		to.SaveRing(r), to.SaveIdentity(b.dir.WithFormat(*b.id)))
	if err == nil {
		m.Files, err = backup.List(b.dir.FS, dir)
	}
	return err
}

// sum reads the files once more, for their sums, and checks the blocks of the tables.
func (b *backups) sum(ctx context.Context, job backupJob, m *backup.Manifest) (err error) {
	planned := func(total int64) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.last.Total = total
	}
	check := func(f backup.File) error {
		defer b.db.NoteCopied(f.Name)
		return f.CheckBlocks(ctx, b.dir.FS, job.dir)
	}
	if job.isIncremental {
		return b.sums.fill(ctx, job.dir, m.Files, planned, b.paced(&b.bytes), check)
	}
	planned(m.Bytes())
	m.Files, err = backup.Sum(ctx, b.dir.FS, job.dir, func(read int64) { b.bytes.Add(read) }, check)
	return err
}
