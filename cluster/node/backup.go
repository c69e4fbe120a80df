package node

import (
	"context"
	"errors"
	"io"
	"time"

	"kvstore/cluster/node/backup"
	"kvstore/cluster/node/backup/job"
	"kvstore/cluster/node/backup/repository"
	"kvstore/cluster/node/flushed"
	"kvstore/storage"
)

// openBackups connects the backups to the node.
func (n *Node) openBackups() (err error) {
	n.backups, err = job.Open(job.Options{
		Dir: n.dir, Identity: &n.id, Name: n.o.Name, ClusterName: n.o.ClusterName, Ring: n.ring.Load, DB: n.db, Calls: n.calls,
		Lulls: n.coord.Lulls(), Filling: n.keeper.Metrics.Filling.Load, Illnesses: n.Illnesses,
		OpenBucket: n.o.OpenBucket, Pacer: n.pacer, Rate: n.o.Transfer.Rate, Nice: n.o.Storage.Nice,
		KeepFlushed: n.o.KeepFlushed, IsShort: n.needsSpace, Now: n.o.Now, Work: n.work, Logger: n.log,
	})
	return err
}

// beforeFlush keeps the data that a flush is about to delete. A cache can lose keys at any time, and its disk is
// sized for its limit alone.
func (n *Node) beforeFlush(at time.Time, keys func() int64) {
	if n.replica.HoldsData() && n.evictor.Stats().Limit == 0 {
		n.backups.Flushed().Before(at, keys)
	}
}

// needsSpace reports whether the disk is so full that the node would give data away, or the engine would soon
// put off merges.
func (n *Node) needsSpace() bool {
	const memtables = 8
	room := n.load.Room()
	return room.Part() < roomLow || room.Free < memtables*n.o.Storage.MemtableSize || errors.Is(n.db.WriteError(), storage.ErrFull)
}

// StartBackup begins to write a backup of the node to a new directory of its own machine;
// LastBackup follows it. Package backup says what a backup is.
func (n *Node) StartBackup(dir string) error { return n.backups.Start(dir) }

// LastBackup returns the backup under way or the last one, nil when there was none since the start.
func (n *Node) LastBackup() *job.Backup { return n.backups.Last() }

// StreamBackup writes a backup of this node, or of all members that are up, as an archive of package backup.
// Once the parts are complete and fit together, it calls open for the writer.
func (n *Node) StreamBackup(ctx context.Context, all bool, open func(parts []*backup.Manifest) io.Writer) error {
	return n.backups.Stream(ctx, all, open)
}

// BackUpTo has all members that are up send their backups to a repository. It returns the backup, and how
// many bytes the repository lacked. If ctx ends, the nodes stop, and the next call continues their work.
func (n *Node) BackUpTo(ctx context.Context, o job.RepositoryBackup) (_ *repository.Backup, sent int64, err error) {
	return n.backups.BackUpTo(ctx, o)
}

// BackedUp returns the time up to which the last good backup has the writes. It is zero if none is known.
func (n *Node) BackedUp() time.Time { return n.backups.BackedUp() }

// ExpectBackups says that backups are scheduled. An attempt of one says the same.
func (n *Node) ExpectBackups() { n.backups.Expect() }

// AwaitsBackup returns since when the node has waited for its first good backup. It is zero if there was one, or if
// none is expected.
func (n *Node) AwaitsBackup() time.Time { return n.backups.AwaitedSince() }

// HeldByBackups returns the bytes of the disk that would be free without backups and the checkpoints of flushes.
func (n *Node) HeldByBackups() int64 { return n.backups.HeldBytes() }

// Flushed returns the checkpoints that this node keeps of the data before flushes.
func (n *Node) Flushed() []flushed.Checkpoint { return n.backups.Flushed().List() }

// SetKeepFlushed changes Options.KeepFlushed.
func (n *Node) SetKeepFlushed(d time.Duration) { n.backups.Flushed().SetTime(d) }

// DropFlushed removes those checkpoints at all members, and returns their number. The error names the members
// that may still have some.
func (n *Node) DropFlushed(ctx context.Context) (dropped int, err error) {
	return n.backups.DropFlushed(ctx)
}
