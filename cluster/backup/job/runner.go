package job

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

	"kvstore/cluster/backup"
	"kvstore/cluster/backup/flushed"
	"kvstore/cluster/backup/repository"
	"kvstore/cluster/coordinator"
	"kvstore/cluster/gossip/health"
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/storage"
	"kvstore/storage/plural"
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

// Options are what a Runner needs of its node.
type Options struct {
	Dir         datadir.Dir
	Identity    *datadir.Identity // does not change once the node is open
	Name        string            // of the node
	ClusterName string
	Ring        func() *ring.Ring // nil until the node has joined
	DB          *storage.DB
	Calls       *call.Calls
	Lulls       coordinator.Lulls
	Filling     func() int64            // the partitions that other replicas are filling
	Illnesses   func() []health.Finding // of all members
	// CatchUp waits until the engine has applied what its replicated logs have acknowledged; a checkpoint has no entries.
	// HasHole reports whether it never will without a comparison.
	CatchUp func(context.Context) error
	HasHole func() bool

	// OpenBucket returns the store of a repository that is no directory. It may be nil.
	OpenBucket func(location string) (repository.Store, error)
	Pacer      *pace.Pacer
	Rate       int64  // see SetRate
	Nice       func() // lowers the priority of a goroutine

	KeepFlushed time.Duration // flushed.Options.For
	IsShort     func() bool   // flushed.Options.IsShort

	Now    func() time.Time
	Work   *work.Group
	Logger zerolog.Logger
}

// Runner writes the backups of a node, one at a time, and coordinates those of the cluster.
type Runner struct {
	o Options

	// For repositories.
	limit   *pace.Limit
	sums    tableSums
	leading sync.Mutex // held while this node coordinates a backup to one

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

// Open removes what a killed backup has left, and begins to answer call.Backup and call.Backups.
func Open(o Options) (b *Runner, err error) {
	b = &Runner{
		o: o, limit: o.Pacer.NewLimit(pace.Backup, cmp.Or(o.Rate, defaultUploadRate)),
		sums: tableSums{dir: o.Dir, incarnation: o.Identity.Incarnation, log: o.Logger}, age: newBackupAge(o.Dir, o.Now, o.Logger),
	}
	b.discardStaged()
	o.Calls.Handle(call.Backup, b.serve)
	o.Calls.Handle(call.Backups, b.serveBackups)
	b.flushed, err = flushed.Open(flushed.Options{
		FS: o.Dir.FS, Dir: o.Dir.Path, For: o.KeepFlushed, Cut: b.cut, IsShort: o.IsShort, Now: o.Now, Go: o.Work.TryGo, Logger: o.Logger,
	})
	return b, err
}

// SetRate changes the bytes per second that a backup to a repository reads. 0 is the default.
func (b *Runner) SetRate(rate int64) { b.limit.SetRate(cmp.Or(rate, defaultUploadRate)) }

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

// Start begins to write a backup to a new directory of the node's machine. Last follows it.
func (b *Runner) Start(dir string) (err error) {
	b.age.expect()
	defer func() {
		if err != nil {
			b.noteResult(err)
		}
	}()
	if dir, err = b.check(dir); err != nil {
		return err
	}
	claim, err := backup.NewClaim(b.o.Dir.FS, dir)
	if err != nil {
		return explainBackup(dir, err)
	}
	if _, _, err := b.begin(b.o.Work.Context(), backupJob{dir: dir, claim: claim, fixed: func() {}}); err != nil {
		return errors.Join(err, claim.Discard())
	}
	return nil
}

// begin writes a backup to a directory that is claimed for it, unless another backup is under way.
// written is closed when its state is final.
func (b *Runner) begin(ctx context.Context, job backupJob) (state *Backup, written chan struct{}, err error) {
	dir, claim := job.dir, job.claim
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.o.Work.Err() != nil:
		return nil, nil, errors.New("the node is shutting down")
	case b.last != nil && b.last.Ended.IsZero():
		return nil, nil, ErrBackup
	}
	b.last = &Backup{Dir: dir, Began: b.o.Now()}
	b.bytes.Store(0)
	written = make(chan struct{})
	ctx, cancel := context.WithCancelCause(ctx)
	b.cancelLast = cancel
	b.o.Work.Go(func() {
		defer close(written)
		defer cancel(nil)
		m, err := b.write(ctx, job)
		if err == nil && !job.isStaged {
			b.age.succeeded(m.Ended)
		}
		if err == nil {
			left := claim.Keep()
			b.o.Logger.Info().AnErr("left", left).Str("dir", dir).Int("files", len(m.Files)).Int64("bytes", m.Bytes()).Msg("the backup is written")
		} else {
			b.o.DB.NoteDamage(err)
			if err = explainBackup(dir, err); context.Cause(ctx) == errNoRoom {
				err = errNoRoom
			} else if ctx.Err() != nil && b.o.Work.Err() == nil {
				err = errors.New("the backup was given up")
			}
			left := claim.Discard()
			b.o.Logger.Error().Err(err).AnErr("left", left).Str("dir", dir).Msg("the backup failed")
		}
		if !job.isStaged {
			b.noteResult(err)
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.last.Manifest, b.last.Err, b.last.Ended = m, err, b.o.Now()
	})
	return b.last, written, nil
}

// noteResult reports backups that keep failing. One failure may be a typing error, and its caller has seen it.
func (b *Runner) noteResult(err error) {
	if errors.Is(err, ErrBackup) {
		return // the one that runs has a result of its own
	}
	if b.hasFailed.Swap(err != nil) {
		b.o.Work.Jobs.Note("the backup", err)
	}
}

// Last returns the backup under way or the last one, nil when there was none since the start.
func (b *Runner) Last() *Backup {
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
func (b *Runner) check(dir string) (clean string, err error) {
	if clean, err = b.checkPlace(dir); err != nil {
		return "", err
	}
	return clean, b.checkWhole()
}

func (b *Runner) checkPlace(dir string) (clean string, err error) {
	if !filepath.IsAbs(dir) {
		return "", fmt.Errorf("the backup's directory %q is on the node's machine and needs its whole path, such as /var/backups/kvstore/monday", dir)
	}
	dir = filepath.Clean(dir)
	own, err := filepath.Abs(b.o.Dir.Path)
	if err != nil {
		return "", fmt.Errorf("find storage.dir: %w", err)
	}
	if rest, err := filepath.Rel(own, dir); err == nil && rest != ".." && !strings.HasPrefix(rest, ".."+string(filepath.Separator)) {
		return "", fmt.Errorf("%s is in the node's own directory %s: name one beside it, or use kvstore backup - for standard output", dir, own)
	}
	return dir, nil
}

func (b *Runner) checkNode() error {
	switch filling := b.o.Filling(); {
	case b.o.Ring() == nil:
		return errors.New("the node is in no ring yet, and has nothing to back up")
	case filling > 0:
		return fmt.Errorf("%w, %s to go: back it up when kvstore status says nothing of that any more",
			errBeingFilled, plural.Either(filling, "partition is", "partitions are"))
	case b.o.HasHole():
		return fmt.Errorf("%w: it has missed writes; back it up when kvstore status --in-sync succeeds", errBeingFilled)
	}
	return nil
}

// checkWhole is checkNode for a backup that is to be called good.
func (b *Runner) checkWhole() error {
	err := b.checkNode()
	if err == nil && len(b.o.DB.Lost()) > 0 {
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
func (b *Runner) write(ctx context.Context, job backupJob) (*backup.Manifest, error) {
	m, r := &backup.Manifest{Began: b.o.Now().UTC()}, b.o.Ring()
	if !job.isStaged {
		_ = b.o.CatchUp(ctx) // the last node that is left can be backed up too
	}
	if err := b.o.DB.CheckpointThen(ctx, job.dir, job.fixed); err != nil {
		return nil, err
	}
	m.Ended = b.o.Now().UTC()
	if b.o.Ring() != r {
		// By one of the rings the engine may lack a partition that it has dropped, or has not taken
		// in yet.
		return nil, errors.New("the ring has changed meanwhile: do it again, and if partitions are moving, once kvstore cluster status shows none, or after kvstore cluster move-pause")
	}
	if err := b.describe(job.dir, m, r); err != nil {
		return nil, err
	}
	if err := m.CheckEngine(b.o.Dir.FS, job.dir); err != nil {
		return nil, err
	}
	b.o.Nice()
	if err := b.sum(ctx, job, m); err != nil {
		return nil, err
	}
	b.mu.Lock()
	b.last.Transfers = len(r.Transfers)
	b.mu.Unlock()
	return m, m.Save(b.o.Dir.FS, job.dir)
}

// describe adds the node's own files to a checkpoint of the engine, and fills in the manifest without sums.
func (b *Runner) describe(dir string, m *backup.Manifest, r *ring.Ring) error {
	m.Cluster, m.Node, m.NodeID = b.o.ClusterName, b.o.Name, b.o.Identity.Node.String()
	m.ClusterID, m.Generation, m.Epoch = ring.NodeID(r.ClusterID).String(), r.Generation, uint64(r.Epoch)
	m.RingHash = fmt.Sprintf("%016x", r.Hash())
	// The clock comes after the engine, so that its bound is beyond everything that the engine has.
	to := datadir.Dir{FS: b.o.Dir.FS, Path: dir}
	err := errors.Join(b.o.Dir.CopyClock(to), b.o.Dir.CopyUsers(to), b.o.Dir.CopySettings(to), b.o.Dir.CopyFunctions(to), b.o.Dir.CopyKey(to),
		to.SaveRing(r), to.SaveIdentity(b.o.Dir.WithFormat(*b.o.Identity)))
	if err == nil {
		m.Files, err = backup.List(b.o.Dir.FS, dir)
	}
	return err
}

// sum reads the files once more, for their sums, and checks the blocks of the tables.
func (b *Runner) sum(ctx context.Context, job backupJob, m *backup.Manifest) (err error) {
	planned := func(total int64) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.last.Total = total
	}
	check := func(f backup.File) error {
		defer b.o.DB.NoteCopied(f.Name)
		return f.CheckBlocks(ctx, b.o.Dir.FS, job.dir)
	}
	if job.isIncremental {
		return b.sums.fill(ctx, job.dir, m.Files, planned, b.paced(&b.bytes), check)
	}
	planned(m.Bytes())
	m.Files, err = backup.Sum(ctx, b.o.Dir.FS, job.dir, func(read int64) { b.bytes.Add(read) }, check)
	return err
}
