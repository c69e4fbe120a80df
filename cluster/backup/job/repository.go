package job

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"kvstore/cluster/backup/repository"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/storage/vfs"
)

// RepositoryBackup is a backup of the cluster to a repository.
type RepositoryBackup struct {
	// Location is an absolute path that all nodes have, or one for Options.OpenBucket.
	Location string
	// DC, unless empty, limits the backup to the members of a data centre.
	DC string
	// Progress is told the bytes of all nodes, first with the step "sum" and then with "send".
	Progress func(step string, bytes, total int64)
	// Waiting, unless nil, is told again and again why the backup waits for the store. It may be called
	// concurrently, also with Progress.
	Waiting func(reason string)
	// NewLineage lets the cluster use a repository that has the backups of another one with its name.
	NewLineage bool
}

// BackUpTo has all members that are up send their backups to a repository. It returns the backup, and how
// many bytes the repository lacked. If ctx ends, the nodes stop, and the next call continues their work.
func (b *Runner) BackUpTo(ctx context.Context, o RepositoryBackup) (_ *repository.Backup, sent int64, err error) {
	if b.age.expect(); !b.leading.TryLock() {
		return nil, 0, ErrBackup
	}
	defer b.leading.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(b.o.Work.Context(), cancel)()
	tell, log := o.Waiting, b.o.Logger.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Minute})
	o.Waiting = func(reason string) {
		if log.Warn().Str("reason", reason).Msg("the backup waits for its store"); tell != nil {
			tell(reason)
		}
	}
	stored, sent, err := b.backUpTo(repository.WithPatience(ctx, func(reason error) { o.Waiting(reason.Error()) }), o)
	if b.noteResult(err); err != nil {
		b.o.Logger.Error().Err(err).Msg("the backup to a repository failed")
		return nil, 0, err
	}
	b.o.Logger.Info().Str("repository", o.Location).Int64("bytes", stored.Bytes()).Int64("sent", sent).Msg("the backup is in the repository")
	return stored, sent, nil
}

func (b *Runner) backUpTo(ctx context.Context, o RepositoryBackup) (_ *repository.Backup, sent int64, err error) {
	members := b.o.Ring()
	if members == nil {
		return nil, 0, b.checkNode()
	}
	// A process of this node that held the lock before is dead. Copies of the cluster have other ids.
	holder := fmt.Sprintf("%016x-%v", members.ClusterID, b.o.Identity.Node)
	lock, err := b.lockRepository(ctx, o, holder, members)
	if err != nil {
		return nil, 0, err
	}
	defer lock.Release()
	defer func() { err = lock.Explain(err) }()
	ctx = lock.Context()
	choice, err := b.surveyMembers(ctx, members, o.DC)
	if err != nil {
		return nil, 0, err
	}
	r := &backupReader{calls: b.o.Calls, id: datadir.Random64(), nodes: choice.parts, resting: choice.resting, repository: o.Location}
	if err := r.reach(ctx, holder); err != nil {
		return nil, 0, err
	}
	defer func() { _, _ = r.askAll(context.WithoutCancel(ctx), "end") }() // otherwise the lease ends it
	if err := b.beginBackups(ctx, r); err != nil {
		return nil, 0, err
	}
	if _, err := r.await(ctx, "sum", o); err != nil {
		return nil, 0, err
	}
	stored := &repository.Backup{DC: o.DC, Absent: choice.absent, Minority: choice.isMinority}
	if stored.Parts, err = r.fitting(ctx, members); err != nil {
		return nil, 0, err
	}
	if sent, err = r.await(ctx, "send", o); err != nil {
		return nil, 0, err
	}
	if err := lock.Commit(stored); err != nil {
		return nil, 0, err
	}
	b.tellBackedUp(ctx, choice.reached, stored.Time())
	return stored, sent, nil
}

func (b *Runner) lockRepository(ctx context.Context, o RepositoryBackup, holder string, members *ring.Ring) (*repository.Lock, error) {
	r, err := b.openRepository(o.Location)
	if err == nil && filepath.IsAbs(o.Location) {
		err = vfs.OS{}.MkdirAll(o.Location)
	}
	if err != nil {
		return nil, err
	}
	lock, err := r.Lock(ctx, holder, fmt.Sprintf("a backup that node %s began at %s", b.o.Name, b.o.Now().UTC().Format(time.RFC3339)))
	if err != nil {
		return nil, err
	}
	who := repository.Cluster{Name: b.o.ClusterName, Lineage: ring.NodeID(members.ClusterID).String(), IsNew: o.NewLineage}
	for _, m := range members.Members {
		who.Nodes = append(who.Nodes, m.ID.String())
	}
	if err := lock.Explain(r.Admits(lock.Context(), who)); err != nil {
		lock.Release()
		return nil, err
	}
	return lock, nil
}

// reach has all nodes look for the lock of a holder. It waits for one that finds the store away, which may be silent.
func (r *backupReader) reach(ctx context.Context, holder string) error {
	return repository.Retry(ctx, func() (mayPass bool, err error) {
		_, err = r.askUploads(ctx, backupsRequest{Step: "reach", Repository: r.repository, Holder: holder})
		return says(err, repository.ErrAway) || says(err, context.DeadlineExceeded), err
	})
}

// askUploads sends a step of call.Backups to all nodes at once. The first error ends it.
func (r *backupReader) askUploads(ctx context.Context, q backupsRequest) ([][]byte, error) {
	q.ID = r.id
	body, _ := json.Marshal(q) // cannot fail for this type
	answers := make([][]byte, len(r.nodes))
	group, ctx := errgroup.WithContext(ctx)
	for i, node := range r.nodes {
		group.Go(func() (err error) {
			answers[i], err = r.calls.Ask(ctx, node, call.Backups, body)
			return err
		})
	}
	return answers, group.Wait()
}

// await follows a step until all nodes have done it, and returns its bytes.
func (r *backupReader) await(ctx context.Context, step string, o RepositoryBackup) (int64, error) {
	for {
		answers, err := r.askUploads(ctx, backupsRequest{Step: step})
		if err != nil {
			return 0, err
		}
		all := uploadProgress{Done: true}
		for _, answer := range answers {
			var p uploadProgress
			if err := json.Unmarshal(answer, &p); err != nil {
				return 0, call.ErrMalformed
			}
			all = uploadProgress{all.Bytes + p.Bytes, all.Total + p.Total, all.Done && p.Done, cmp.Or(all.Waiting, p.Waiting)}
		}
		if all.Waiting != "" {
			o.Waiting(all.Waiting)
		}
		if o.Progress(step, all.Bytes, all.Total); all.Done {
			return all.Total, nil
		}
	}
}

// tellBackedUp tells some members of a good backup. One that does not hear it takes its last backup for older.
func (b *Runner) tellBackedUp(ctx context.Context, members []ring.NodeID, at time.Time) {
	body, _ := json.Marshal(backupsRequest{Step: "succeeded", At: at}) // cannot fail for this type
	var group errgroup.Group
	for _, node := range members {
		group.Go(func() error {
			_, err := b.o.Calls.Ask(context.WithoutCancel(ctx), node, call.Backups, body)
			return err
		})
	}
	_ = group.Wait()
}
