package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// copying is an export or a move that runs a copier.
type copying struct {
	MoveOptions
	directory
	noun   string // "export" or "move"
	record record
	shown  atomic.Pointer[Status]

	mu       sync.Mutex // held for a step of the copier, or for a whole cut-over
	copier   *copier
	problem  error
	failedAt time.Time
	switched handover // nil until the cut-over
}

func newCopying(noun string, o MoveOptions, c *copier, r record) *copying {
	b := &copying{MoveOptions: o, directory: directory(o.Dir), noun: noun, copier: c, record: r}
	b.shown.Store(&Status{Phase: PhaseComparing})
	return b
}

// run copies once with Scan, and otherwise follows. For that the caller holds the lock of the directory.
func (b *copying) run(ctx context.Context, resumes bool) error {
	c := b.copier
	defer c.disconnect()
	err := c.connect(ctx)
	for giveUp := time.Now().Add(blindFor); errors.Is(err, errNotNow) && time.Now().Before(giveUp); err = c.connect(ctx) {
		_ = sleep(ctx, retryPause) // connect fails too
	}
	if err == nil {
		err = c.to.admit(ctx, resumes)
	}
	switch {
	case err != nil:
		return err
	case b.Scan:
		return b.copyOnce(ctx)
	}
	return b.follow(ctx)
}

// step does some work of the copier, and returns only the errors that end the copy.
func (b *copying) step(ctx context.Context) error {
	b.mu.Lock()
	busy, err := false, error(nil)
	if b.switched == nil {
		busy, err = b.copier.step(ctx)
	}
	err = b.note(err)
	b.mu.Unlock()
	switch {
	case isFatal(err):
		return err
	case err != nil:
		return sleep(ctx, retryPause)
	case !busy:
		return sleep(ctx, statusInterval/2)
	}
	return context.Cause(ctx)
}

// note shows the status after some work. It turns an error that may pass into errNotNow. The caller holds mu.
func (b *copying) note(err error) error {
	if err != nil && err != errNotNow && !isFatal(err) {
		b.copier.recoverFrom(err)
		b.problem, b.failedAt, err = err, time.Now(), errNotNow
	}
	if time.Since(b.failedAt) > problemShown {
		b.problem = b.copier.absent
	}
	s := b.copier.status()
	if b.switched != nil {
		s.Phase = PhaseSafe
	} else if b.problem != nil {
		s.Problem = b.problem.Error()
	}
	b.shown.Store(&s)
	return err
}

func (b *copying) status() Status { return *b.shown.Load() }

// follow runs the copier beside the goroutine that reports and serves Finish.
func (b *copying) follow(outer context.Context) (err error) {
	ctx, stop := context.WithCancelCause(outer)
	defer stop(nil)
	if err := writeJSON(b.path(recordFile), b.record, true); err != nil {
		return onDisk(err)
	}
	var attendant sync.WaitGroup
	attendant.Go(func() { b.attend(ctx, stop, printer{Output: b.Output, json: b.JSON}, b.status, b.cutOver) })
	for err == nil && b.status().Phase != PhaseSafe {
		err = b.step(ctx)
	}
	if b.status().Phase == PhaseSafe {
		err = b.watch(ctx)
	} else if outer.Err() != nil {
		err = errors.New("interrupted; the same command continues the " + b.noun)
	}
	stop(err)
	attendant.Wait()
	return err
}

// watch looks for writes to the origin after the cut-over.
func (b *copying) watch(ctx context.Context) error {
	if b.Databases.isOne { // neither notices nor statistics name a database
		b.switched.attend(ctx)
		<-ctx.Done()
		fmt.Fprintf(b.Progress, "%s, then delete %s\n", b.Databases.lastStep(b.copier.from.String()), b.Dir)
		return nil
	}
	switch haveStopped, err := b.switched.watch(ctx); {
	case err != nil:
		return err
	case haveStopped:
		fmt.Fprintf(b.Progress, "the %s is complete; %s can be deleted\n", b.noun, b.Dir)
	default:
		fmt.Fprintf(b.Progress, "the %s has seen no write since the cut-over, and watches no longer; stop all servers of %s, then delete %s\n", b.noun, b.copier.from, b.Dir)
	}
	return nil
}

// copyOnce copies a cluster whose writers are stopped. Its notices prove that they are.
func (b *copying) copyOnce(ctx context.Context) error {
	for progress, well := (printer{Output: b.Output, json: b.JSON}), time.Now(); time.Since(well) < patience; {
		if err := b.step(ctx); err != nil {
			return err
		}
		s := b.status()
		if progress.print(s); s.Phase == PhaseComparing && s.Problem == "" {
			well = time.Now()
		}
		var result answer
		err := b.cutOver(ctx, request{}, &result, nil)
		if err == nil {
			_, err = fmt.Fprintf(b.Text, "%s%s\n%s%s\n", result.LeftOut, compared(b.status().Keys), result.Advice, PhaseSafe)
			return err
		}
		if !errors.Is(err, errNotNow) {
			return withCompared(err, b.status().Keys)
		}
	}
	return cmp.Or(b.problem, errNotNow)
}
