package job

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/backup/repository"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/storage/budget"
)

const (
	// progressEvery is how long a node holds back its progress while it has work left.
	progressEvery = 500 * time.Millisecond
	// roomPerUpload is the heap for each file that is under way. The buffer of one takes a tenth of it.
	roomPerUpload = 64 << 20
	// defaultUploadRate applies without Options.Transfer.Rate.
	defaultUploadRate = 256 << 20
)

// backupsRequest is the body of call.Backups, as JSON.
type backupsRequest struct {
	// Step is one of
	//
	//	reach      checks that the node sees the lock of Holder in Repository
	//	sum, send  return the uploadProgress of the staged backup ID; "send" begins its upload
	//	succeeded  notes a good backup of the time At
	//	drop       removes the data from before flushes, and returns the number of checkpoints
	Step       string    `json:"step"`
	ID         uint64    `json:"id,omitempty"`
	Repository string    `json:"repository,omitempty"`
	Holder     string    `json:"holder,omitempty"`
	At         time.Time `json:"at,omitzero"`
}

// uploadProgress says how many bytes of a step are done.
type uploadProgress struct {
	Bytes int64 `json:"bytes"`
	Total int64 `json:"total"`
	Done  bool  `json:"done"`
	// Waiting is the error of the store for which the node waits.
	Waiting string `json:"waiting,omitempty"`
}

// upload is the part of a staged backup that sends it to a repository.
type upload struct {
	location     string
	begin        func()        // may be called repeatedly
	begun, ended chan struct{} // closed
	err          error         // set before ended is closed
	bytes, total atomic.Int64
	waiting      atomic.Pointer[string] // see uploadProgress; nil once it is reported
}

func newUpload(location string) *upload {
	u := &upload{location: location, begun: make(chan struct{}), ended: make(chan struct{})}
	u.begin = sync.OnceFunc(func() { close(u.begun) })
	return u
}

// openRepository returns the repository at an absolute path, or in a bucket.
func (b *Runner) openRepository(location string) (*repository.Repository, error) {
	if filepath.IsAbs(location) {
		dir, err := b.checkPlace(location)
		return repository.New(repository.Dir(dir)), err
	}
	if b.o.OpenBucket == nil {
		return nil, errors.New("a repository needs its whole path")
	}
	store, err := b.o.OpenBucket(location)
	return repository.New(store), err
}

// paced returns a function that counts the bytes of a read, and waits for the rate.
func (b *Runner) paced(count *atomic.Int64) func(context.Context, int) error {
	return func(ctx context.Context, n int) error {
		count.Add(int64(n))
		return b.limit.Take(ctx, n)
	}
}

// send uploads a staged backup, once its coordinator asks for that.
func (b *Runner) send(ctx context.Context, s *staged) error {
	u := s.upload
	select {
	case <-u.begun:
	case <-ctx.Done():
		return ctx.Err()
	}
	<-s.written
	m, err := b.outcome(s)
	if err != nil {
		return err
	}
	r, err := b.openRepository(u.location)
	if err != nil {
		return err
	}
	ctx = repository.WithPatience(ctx, func(reason error) { u.waiting.Store(new(reason.Error())) })
	err = r.Upload(ctx, repository.Upload{
		FS: b.o.Dir.FS, Dir: b.stagedDir(), Manifest: m, Workers: int(budget.Room() / roomPerUpload), Lower: b.o.Nice,
		Planned: u.total.Store, Read: b.paced(&u.bytes), Damaged: b.sums.forget, Stored: b.unlink,
	})
	b.o.DB.NoteDamage(err)
	return err
}

// serveBackups answers call.Backups.
func (b *Runner) serveBackups(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	var q backupsRequest
	switch {
	case rpc.IsCaller(from):
		return nil, fmt.Errorf("%w: only members make backups", call.ErrRefused)
	case json.Unmarshal(body, &q) != nil:
		return nil, call.ErrMalformed
	}
	switch q.Step {
	case "reach":
		return nil, b.reach(ctx, q.Repository, q.Holder)
	case "sum", "send":
		p, err := b.progress(ctx, q)
		if b.isGivenUp(q.ID) {
			return nil, errNoRoom
		} else if err != nil {
			return nil, err
		}
		return json.Marshal(p)
	case "succeeded":
		b.age.succeeded(q.At)
		b.noteResult(nil)
		return nil, nil
	case "drop":
		dropped, err := b.flushed.Drop()
		return fmt.Append(nil, dropped), err
	}
	return nil, call.ErrMalformed
}

// reach checks that this node has the same repository as the holder of its lock. A staged backup for that
// repository has lost its coordinator then, and ends.
func (b *Runner) reach(ctx context.Context, location, holder string) error {
	r, err := b.openRepository(location)
	if err != nil {
		return err
	}
	if same, err := r.IsHeldBy(ctx, holder); err != nil {
		return err
	} else if !same {
		return fmt.Errorf("%s is another place here than at the node that leads the backup: all nodes need the same directory, or the same backup.s3_endpoint; kvstore backup - > FILE needs neither", location)
	}
	if s := b.staged.Load(); s != nil && s.upload != nil && s.upload.location == location {
		s.end(ctx)
	}
	return nil
}

// progress waits a moment for the end of a step, and says how far it is.
func (b *Runner) progress(ctx context.Context, q backupsRequest) (p uploadProgress, err error) {
	s := b.staged.Load()
	if s == nil || s.id != q.ID || s.upload == nil {
		return p, errNotStaged
	}
	s.lease.Reset(stagedLease)
	ended := s.written
	if q.Step == "send" {
		s.upload.begin()
		ended = s.upload.ended
	}
	select {
	case <-ended:
		p.Done = true
	case <-time.After(progressEvery):
	case <-ctx.Done():
		return p, ctx.Err()
	}
	if q.Step == "sum" {
		last := b.Last()
		p.Bytes, p.Total = last.Bytes, last.Total
		_, err = b.outcome(s)
	} else if p.Bytes, p.Total = s.upload.bytes.Load(), s.upload.total.Load(); p.Done {
		err = s.upload.err
	} else if reason := s.upload.waiting.Swap(nil); reason != nil {
		p.Waiting = "node " + b.o.Name + ": " + *reason
	}
	return p, err
}
