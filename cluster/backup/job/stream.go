package job

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/backup"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/storage/vfs"
)

const (
	// stagedName is the directory in storage.dir that holds a backup while it is read. There the tables
	// can be linked, even if nothing else is writable.
	stagedName = "backup.tmp"
	// stagedLease is how long a staged backup outlives the last request for it.
	stagedLease = time.Minute
	// stagedPiece is the most bytes of one read.
	stagedPiece = 512 << 10
	// stagedPoll is the pause between two questions whether a backup is complete.
	stagedPoll = 50 * time.Millisecond
)

var errNotStaged = errors.New("the node has restarted, or has given up the backup: do it again")

// stagedRequest is the body of call.Backup, as JSON.
type stagedRequest struct {
	// Step is "begin", "fixed", "state", "read", "end", or one of serveLull. "fixed" waits until the content is
	// chosen. The answer to "state" is the manifest, or empty while the backup is being written.
	Step   string `json:"step"`
	ID     uint64 `json:"id"` // chosen by the caller
	File   string `json:"file,omitempty"`
	Offset int64  `json:"offset,omitempty"`
	// Repository, with "begin", says that the backup is uploaded instead of read; see backupsRequest.
	Repository string `json:"repository,omitempty"`
}

// staged is a backup that waits to be read.
type staged struct {
	id             uint64
	state          *Backup // guarded by Runner.mu
	lease          *time.Timer
	fixed, written chan struct{} // see Runner.begin
	gone           chan struct{} // closed when its files are removed
	cancel         func()        // ends it before its lease does
	upload         *upload       // nil unless it goes to a repository
}

// end removes the backup, and waits for that.
func (s *staged) end(ctx context.Context) {
	s.cancel()
	select {
	case <-s.gone:
	case <-ctx.Done():
	}
}

// outcome returns the manifest of a staged backup, or its error. Both are nil while it is being written.
func (b *Runner) outcome(s *staged) (*backup.Manifest, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return s.state.Manifest, s.state.Err
}

func (b *Runner) stagedDir() string { return filepath.Join(b.o.Dir.Path, stagedName) }

// discardStaged removes the staged backup, which may be that of a process that was killed.
func (b *Runner) discardStaged() {
	if err := backup.Discard(b.o.Dir.FS, b.stagedDir(), false); err != nil {
		b.o.Logger.Warn().Err(err).Str("dir", b.stagedDir()).Msg("cannot remove the files of a backup: delete the directory")
	}
}

// AwaitStaged waits until the backup that is staged now, if any, is removed. Its links keep the tables of its time.
func (b *Runner) AwaitStaged(ctx context.Context) error {
	if s := b.staged.Load(); s != nil {
		select {
		case <-s.gone:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	isLeft, err := vfs.Exists(b.o.Dir.FS, b.stagedDir())
	if isLeft && b.staged.Load() == nil {
		return fmt.Errorf("%s is left: delete it", b.stagedDir())
	}
	return err
}

// stage begins a backup, which is removed when its lease ends.
func (b *Runner) stage(id uint64, repository string) error {
	b.staging.Lock()
	defer b.staging.Unlock()
	if b.staged.Load() != nil {
		return ErrBackup
	}
	if err := b.checkWhole(); err != nil {
		return err
	}
	claim, err := backup.NewClaim(b.o.Dir.FS, b.stagedDir())
	if err != nil {
		return explainBackup(b.o.Dir.Path, err)
	}
	ctx, cancel := context.WithCancel(b.o.Work.Context())
	s := &staged{id: id, fixed: make(chan struct{}), gone: make(chan struct{}), cancel: cancel}
	job := backupJob{dir: b.stagedDir(), claim: claim, fixed: func() { close(s.fixed) }, isStaged: true, isIncremental: repository != ""}
	if s.state, s.written, err = b.begin(ctx, job); err != nil {
		cancel()
		return errors.Join(err, claim.Discard())
	}
	if s.lease = time.AfterFunc(stagedLease, cancel); repository != "" {
		s.upload = newUpload(repository)
	}
	b.staged.Store(s)
	b.o.Work.Go(func() {
		if s.upload != nil {
			s.upload.err = b.send(ctx, s)
			close(s.upload.ended)
		}
		<-ctx.Done()
		<-s.written
		s.lease.Stop()
		b.discardStaged()
		b.staged.Store(nil)
		close(s.gone)
	})
	return nil
}

// serve answers call.Backup.
func (b *Runner) serve(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	var q stagedRequest
	switch {
	case rpc.IsCaller(from):
		return nil, fmt.Errorf("%w: only members read backups", call.ErrRefused)
	case json.Unmarshal(body, &q) != nil:
		return nil, call.ErrMalformed
	case q.Step == "begin":
		return nil, b.stage(q.ID, q.Repository)
	}
	if known, err := b.serveLull(q); known {
		return nil, err
	}
	if b.isGivenUp(q.ID) {
		return nil, errNoRoom
	}
	s := b.staged.Load()
	if s == nil || s.id != q.ID {
		return nil, errNotStaged
	}
	if q.Step == "end" {
		s.end(ctx)
		return nil, nil
	}
	if s.lease.Reset(stagedLease); q.Step == "fixed" {
		select {
		case <-s.fixed:
		case <-s.written: // "state" has its error
		}
		return nil, nil
	}
	m, err := b.outcome(s)
	switch {
	case m == nil || err != nil:
		return nil, err
	case q.Step == "state":
		return json.Marshal(m)
	case q.Step != "read" || !slices.ContainsFunc(m.Files, func(f backup.File) bool { return f.Name == q.File }):
		return nil, call.ErrMalformed
	}
	file, err := b.o.Dir.FS.Open(filepath.Join(b.stagedDir(), q.File))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	piece := make([]byte, stagedPiece)
	n, err := file.ReadAt(piece, q.Offset)
	if errors.Is(err, io.EOF) {
		err = nil
		b.o.DB.NoteCopied(q.File)
	}
	b.o.DB.NoteDamage(err)
	return piece[:n], err
}

// backupReader reads the staged backups of some members.
type backupReader struct {
	calls *call.Calls
	id    uint64
	nodes []ring.NodeID
	// resting are the nodes that take part in a lull; none if there is to be none.
	resting    []ring.NodeID
	repository string // where the backups go, if they are not read
}

func (r *backupReader) ask(ctx context.Context, node ring.NodeID, q stagedRequest) ([]byte, error) {
	const patience = 30 * time.Second // the disk is busy with the backup
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	q.ID, q.Repository = r.id, r.repository
	body, _ := json.Marshal(q) // cannot fail for this type
	return r.calls.Ask(ctx, node, call.Backup, body)
}

// askAll sends a step to all nodes at once.
func (r *backupReader) askAll(ctx context.Context, step string) ([][]byte, error) {
	return r.askEach(ctx, r.nodes, step)
}

func (r *backupReader) askEach(ctx context.Context, nodes []ring.NodeID, step string) ([][]byte, error) {
	var wg sync.WaitGroup
	answers, errs := make([][]byte, len(nodes)), make([]error, len(nodes))
	for i, node := range nodes {
		wg.Go(func() { answers[i], errs[i] = r.ask(ctx, node, stagedRequest{Step: step}) })
	}
	wg.Wait()
	return answers, errors.Join(errs...)
}

// manifests waits until all backups are complete.
func (r *backupReader) manifests(ctx context.Context) (parts []*backup.Manifest, err error) {
	answers, err := r.askAll(ctx, "state")
	for ; err == nil && slices.ContainsFunc(answers, func(b []byte) bool { return len(b) == 0 }); answers, err = r.askAll(ctx, "state") {
		time.Sleep(stagedPoll)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	for i := 0; err == nil && i < len(answers); i++ {
		parts = append(parts, new(backup.Manifest))
		err = json.Unmarshal(answers[i], parts[i])
	}
	return parts, err
}

// keepLeases renews the leases until ctx ends, because the parts are read one after another.
func (r *backupReader) keepLeases(ctx context.Context) {
	for {
		select {
		case <-time.After(stagedLease / 6):
			_, _ = r.askAll(ctx, "state") // the next read reports a node that has failed
		case <-ctx.Done():
			return
		}
	}
}

// fitting returns the manifests once they are complete, if they have one ring. members, unless nil, is the ring
// by which the nodes were chosen.
func (r *backupReader) fitting(ctx context.Context, members *ring.Ring) ([]*backup.Manifest, error) {
	parts, err := r.manifests(ctx)
	if err != nil {
		return nil, err
	}
	if err = backup.Fit(parts); err == nil && members != nil && parts[0].RingHash != fmt.Sprintf("%016x", members.Hash()) {
		err = errors.New("the ring has changed meanwhile")
	}
	if err != nil {
		return nil, fmt.Errorf("%w; do it again, and if partitions are moving, after kvstore cluster move-pause", err)
	}
	return parts, nil
}

// Stream writes a backup of this node, or of all members that are up, as an archive of package backup.
// Once the parts are complete and fit together, it calls open for the writer.
func (b *Runner) Stream(ctx context.Context, all bool, open func(parts []*backup.Manifest) io.Writer) (err error) {
	defer func() { b.noteResult(err) }()
	r, members := backupReader{calls: b.o.Calls, id: datadir.Random64(), nodes: []ring.NodeID{b.o.Identity.Node}}, b.o.Ring()
	if b.age.expect(); !all {
		members = nil
	} else if members != nil {
		choice, err := b.surveyMembers(ctx, members, "")
		if err != nil {
			return err
		}
		r.nodes, r.resting = choice.parts, choice.resting
	}
	var helpers sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		helpers.Wait()
		_, _ = r.askAll(context.WithoutCancel(ctx), "end") // otherwise the lease ends it
	}()
	if err := b.beginBackups(ctx, &r); err != nil {
		return err
	}
	parts, err := r.fitting(ctx, members)
	if err != nil {
		return err
	}
	helpers.Go(func() { r.keepLeases(ctx) })
	pieces := r.readAhead(ctx, &helpers, parts)
	if err := backup.WriteArchive(open(parts), parts, func(_ int, f backup.File) io.Reader { return io.LimitReader(pieces, f.Size) }); err != nil {
		return err
	}
	b.tellBackedUp(ctx, r.nodes, parts[0].Ended)
	return nil
}
