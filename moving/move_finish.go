package moving

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"kvstore/moving/client"
)

// The files of a move's directory, besides the spools. A request counts while its process holds the
// lock of its file.
const (
	lockFile    = "lock"
	recordFile  = "move.json"
	statusFile  = "status.json"
	requestFile = "finish.json"
)

// request asks for the cut-over.
type request struct {
	Token string
	Pause time.Duration
}

// answer is the outcome of a request.
type answer struct {
	Token   string `json:"finish,omitempty"`
	Failure string `json:"finish_failure,omitempty"`
	LeftOut string `json:"finish_left_out,omitempty"`
}

// published is the content of statusFile.
type published struct {
	Status
	answer
}

func isLocked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil
}

// Finish asks the move in a directory for the cut-over, and waits until both sides are equal. The source
// then takes no writes for the time of pause. With 0 the source is not paused.
func Finish(ctx context.Context, dir string, pause time.Duration, out Output) error {
	if !isLocked(filepath.Join(dir, lockFile)) {
		return fmt.Errorf("no move runs in %s; start it, or name its directory with --dir", dir)
	}
	r := request{rand.Text(), pause}
	f, err := os.CreateTemp(dir, requestFile)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := cmp.Or(json.NewEncoder(f).Encode(r), unix.Flock(int(f.Fd()), unix.LOCK_EX), os.Rename(f.Name(), filepath.Join(dir, requestFile))); err != nil {
		return err
	}
	for progress := (printer{Output: out}); sleep(ctx, statusInterval/2) == nil; {
		runs := isLocked(filepath.Join(dir, lockFile))
		var p published
		var latest request
		_ = cmp.Or(readJSON(filepath.Join(dir, statusFile), &p), readJSON(filepath.Join(dir, requestFile), &latest)) // the next round reads again
		switch {
		case !runs:
			return errors.New("the move has ended, and its output says why; do not switch")
		case p.Token == r.Token && p.Failure != "":
			return errors.New("not safe to switch: " + p.Failure)
		case p.Token == r.Token:
			if pause > 0 {
				p.LeftOut += fmt.Sprintf("the source holds all writes for %v: point the application at kvstore, then stop the source\n", pause)
			}
			_, err := fmt.Fprintf(out.Text, "%s%s\n", p.LeftOut, PhaseSafe)
			return err
		case latest.Token != r.Token:
			return errors.New("another kvstore move finish has taken over")
		case p.Phase != "" && p.Phase != PhaseSafe:
			progress.print(p.Status)
		}
	}
	return errors.New("interrupted; the move goes on")
}

// serveFinish answers requests until ctx ends.
func (m *mover) serveFinish(ctx context.Context, stop func(error), answers chan<- answer) {
	for answered := ""; sleep(ctx, statusInterval) == nil; {
		var r request
		if readJSON(m.path(requestFile), &r) != nil || r.Token == answered || !isLocked(m.path(requestFile)) {
			continue
		}
		a := answer{Token: r.Token}
		var err error
		if m.switched.Load() {
			err = errors.New("the cut-over is done already")
		} else {
			a.LeftOut, err = m.cutOver(ctx, r)
		}
		if final, ok := errors.AsType[afterRecord](err); ok {
			stop(final)
		}
		if errors.Is(err, errNotNow) {
			continue
		}
		if answered = r.Token; err != nil {
			a.Failure = err.Error()
		}
		select {
		case answers <- a:
		case <-ctx.Done():
		}
	}
}

// afterRecord is an error at a point of the cut-over from which there is no way back.
type afterRecord struct{ error }

// onAll runs fn in the goroutine of each applier, and waits for all. A follower that is loading a snapshot
// has no applier that listens.
func (m *mover) onAll(ctx context.Context, fn func(a *applier) error) error {
	const listensWithin = 30 * time.Second
	errs := make([]error, len(m.followers))
	var all sync.WaitGroup
	for i, f := range m.followers {
		all.Go(func() {
			done := make(chan struct{})
			select {
			case f.calls <- func(a *applier) { errs[i] = fn(a); close(done) }:
				<-done
			case <-time.After(listensWithin):
				errs[i] = errNotNow
			case <-ctx.Done():
				errs[i] = context.Cause(ctx)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// cutOver makes both sides equal while the source is paused. errNotNow means that the move is not ready.
func (m *mover) cutOver(ctx context.Context, r request) (leftOut string, err error) {
	if s := m.status(make([][]arrival, len(m.followers))); s.Phase != PhaseFollowing || s.Problem != "" {
		return "", errNotNow
	}
	if err := m.onAll(ctx, (*applier).prepare); err != nil {
		return "", m.passing(err)
	}
	s := m.to.session(ctx)
	defer s.close()
	copyUsers(m.from, s, m.notes)
	resume, err := m.pause(ctx, r.Pause)
	if err != nil {
		return "", err
	}
	defer func() { err = cmp.Or(err, resume(err == nil)) }()
	var mu sync.Mutex
	refused := refusals{}
	err = m.onAll(ctx, func(a *applier) error {
		err := a.settle()
		mu.Lock()
		defer mu.Unlock()
		a.listRefused(refused)
		return err
	})
	if err != nil {
		return "", m.passing(err)
	}
	if err := cmp.Or(copyLibraries(m.from, s, refused), m.onAll(ctx, (*applier).confirm)); err != nil {
		return "", m.passing(err)
	}
	if len(refused) > 0 && !m.Skip {
		return "", refused.check(nil, false)
	} else if len(refused) > 0 {
		leftOut = "left out:\n" + refused.String()
	}
	if _, err := m.from.current(ctx); err != nil || !isLocked(m.path(requestFile)) {
		return "", cmp.Or(err, errors.New("interrupted"))
	}
	m.record.Finished = true
	if err := cmp.Or(onDisk(writeJSON(m.path(recordFile), m.record, true)), m.onAll(ctx, (*applier).watch)); err != nil {
		return "", afterRecord{err}
	}
	m.switched.Store(true)
	return leftOut, nil
}

// passing turns an error that may pass into errNotNow, and shows it. That also delays the next attempt.
func (m *mover) passing(err error) error {
	if isFatal(err) {
		return err
	}
	m.followers[0].show(func(s *Status) { s.Problem, s.problemAt = err.Error(), time.Now() })
	return errNotNow
}

// pause holds the writes of the source until resume. With keep, resume holds them for the length again.
func (m *mover) pause(ctx context.Context, length time.Duration) (resume func(keep bool) error, err error) {
	if length == 0 {
		return func(bool) error { return nil }, nil
	}
	const renewal, lease = 500 * time.Millisecond, 3 * time.Second // a pause ends by itself if this process dies
	ctx = context.WithoutCancel(ctx)
	hold := func(d time.Duration) error {
		_, err := m.from.askAll(ctx, "CLIENT", "PAUSE", strconv.FormatInt(d.Milliseconds(), 10), "WRITE")
		return err
	}
	release := func() error {
		_, err := m.from.askAll(ctx, "CLIENT", "UNPAUSE")
		return err
	}
	if err := hold(lease); err != nil {
		_ = release() // of the masters that have paused
		return nil, fmt.Errorf("cannot pause the source; stop its writers and use --pause 0: %w", err)
	}
	holding, stop := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for sleep(holding, renewal) == nil {
			_ = hold(lease) // confirm notices a write
		}
	})
	return func(keep bool) error {
		stop()
		if renewer.Wait(); keep {
			return hold(length)
		}
		return release()
	}, nil
}

// prepare verifies touched keys before the pause, so that few remain.
func (a *applier) prepare() error {
	const rounds = 3
	err := a.verifier.whole()
	for i := 0; i < rounds && err == nil && len(a.touched) > batchKeys; i++ {
		err = a.verifyAll(maps.Keys(a.touched))
	}
	return err
}

// catchUp applies all that the source has written.
func (a *applier) catchUp() error {
	var offset int64
	err := a.atSource(func(c *client.Conn) error {
		r, err := c.Do("INFO", "replication")
		if err == nil {
			offset, err = a.offsetOf(r)
		}
		return err
	})
	if err != nil {
		return err
	}
	return a.reach(offset)
}

// settle empties the sets of doubts while the source takes no writes.
func (a *applier) settle() error {
	if err := cmp.Or(a.catchUp(), a.verifier.whole()); err != nil {
		return err
	}
	a.counting, a.written = true, examples{}
	for _, keys := range [][]key{slices.Collect(maps.Keys(a.suspect)), slices.Collect(maps.Keys(a.touched)), slices.Collect(maps.Keys(a.refused))} {
		if err := a.verifyAll(slices.Values(keys)); err != nil {
			return err
		}
	}
	for k := range a.large {
		if err := a.verifyLarge(k); err != nil {
			return err
		}
	}
	return nil
}

// confirm checks that nothing has happened since settle began.
func (a *applier) confirm() error {
	switch err := cmp.Or(a.catchUp(), a.verifier.whole()); {
	case err != nil:
		return err
	case a.written.n > 0:
		return fatal{fmt.Errorf("the source still takes writes: %s", &a.written)}
	case !a.counting || !a.pass.done || len(a.suspect)+len(a.touched)+len(a.large) > 0:
		return errNotNow
	}
	return nil
}

// watch ends all writes to the target.
func (a *applier) watch() error {
	a.watching = true
	return a.confirm()
}

func (a *applier) listRefused(to refusals) {
	for k, why := range a.refused {
		to.add(why, k)
	}
}
