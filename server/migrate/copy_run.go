package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// wayBack is a running copy from kvstore to Redis.
type wayBack struct {
	MoveOptions
	directory
	record record
	shown  atomic.Pointer[Status]

	mu       sync.Mutex // held for a step of the copier, or for a whole cut-over
	copier   *copier
	problem  error
	failedAt time.Time
	watch    *backWatch // nil until the cut-over
}

// Back makes the Redis at o.To equal to the cluster at o.From. With o.Scan it then ends. Otherwise it keeps
// Redis equal until ctx ends, or until the nodes stop after Finish.
func Back(ctx context.Context, o MoveOptions) error {
	from, err := openTarget(ctx, o.From)
	if err != nil {
		return err
	}
	to, err := openSource(ctx, "Redis", o.To, o)
	if err != nil {
		return err
	}
	b := &wayBack{MoveOptions: o, directory: directory(o.Dir), copier: newCopier(from, to, o.Progress),
		record: record{From: "the cluster " + from.id, To: o.To.Host, Master: to.name}}
	b.shown.Store(&Status{Phase: PhaseComparing})
	defer b.copier.disconnect()
	if o.Scan {
		return b.copyOnce(ctx)
	}
	lock, err := b.lock()
	if err != nil {
		return err
	}
	defer lock.Close()
	_, resumes, err := b.resumes(func(old record) bool { return old == b.record })
	if err != nil {
		return err
	}
	return b.follow(ctx, resumes)
}

// begin connects, and checks Redis before the first write.
func (b *wayBack) begin(ctx context.Context, resumes bool) error {
	c, ledger := b.copier, b.path(ledgerFile)
	if b.Scan {
		ledger = ""
	}
	guard, err := openGuard(ledger, resumes, b.Ignore)
	if c.guard = guard; err != nil {
		return err
	}
	err = c.connect(ctx)
	for giveUp := time.Now().Add(blindFor); errors.Is(err, errNotNow) && time.Now().Before(giveUp); err = c.connect(ctx) {
		_ = sleep(ctx, retryPause) // connect fails too
	}
	if err != nil {
		return err
	}
	want, err := c.kvstore.libraries()
	keys, hasKeys, warnings := int64(0), false, map[string]bool{}
	for _, redis := range c.redis {
		dbs, n, countErr := usedDatabases(redis.Conn, redis.databases)
		have, listErr := redis.libraries()
		memory, infoErr := redis.Info("memory")
		keys, hasKeys, err = keys+n, hasKeys || len(dbs) > 0, cmp.Or(err, countErr, listErr, infoErr)
		for name := range have {
			if want[name] == "" {
				warnings[fmt.Sprintf("only Redis has the library %q, so the export deletes it; load it into kvstore to keep it", name)] = true
			}
		}
		for _, w := range redis.blindSpots() {
			warnings[w] = true
		}
		if cmp.Or(memory["maxmemory"], "0") != "0" && memory["maxmemory_policy"] != "noeviction" {
			warnings[fmt.Sprintf("Redis evicts keys at %s, and the export cannot finish while it does", memory["maxmemory_human"])] = true
		}
	}
	switch {
	case err != nil:
		return err
	case hasKeys && !b.Replace && !resumes:
		amount := "keys"
		if keys > 0 {
			amount = counted(keys, "key")
		}
		return fmt.Errorf("the Redis at %s has %s; with --replace, they are overwritten or deleted", c.to.address, amount)
	}
	if _, err := c.from.findMembers(ctx, c.kvstore.Conn); err != nil {
		warnings[fmt.Sprint("the export cannot finish until it reaches all nodes: ", err)] = true
	}
	for _, w := range slices.Sorted(maps.Keys(warnings)) {
		fmt.Fprintln(b.Progress, "warning:", w)
	}
	return nil
}

// step does some work of the copier, and returns only the errors that end the export.
func (b *wayBack) step(ctx context.Context) error {
	b.mu.Lock()
	busy, err := false, error(nil)
	if b.watch == nil {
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
func (b *wayBack) note(err error) error {
	if err != nil && err != errNotNow && !isFatal(err) {
		b.copier.recoverFrom(err)
		b.problem, b.failedAt, err = err, time.Now(), errNotNow
	}
	if time.Since(b.failedAt) > problemShown {
		b.problem = b.copier.absent
	}
	s := b.copier.status()
	if b.watch != nil {
		s.Phase = PhaseSafe
	} else if b.problem != nil {
		s.Problem = b.problem.Error()
	}
	b.shown.Store(&s)
	return err
}

func (b *wayBack) status() Status { return *b.shown.Load() }

// follow runs the copier beside the goroutine that reports and serves Finish.
func (b *wayBack) follow(outer context.Context, resumes bool) (err error) {
	ctx, stop := context.WithCancelCause(outer)
	defer stop(nil)
	if err := b.begin(ctx, resumes); err != nil {
		return err
	}
	if err := writeJSON(b.path(recordFile), b.record, true); err != nil {
		return onDisk(err)
	}
	var attendant sync.WaitGroup
	attendant.Go(func() { b.attend(ctx, stop, printer{Output: b.Output, json: b.JSON}, b.status, b.cutOver) })
	for err == nil && b.status().Phase != PhaseSafe {
		err = b.step(ctx)
	}
	if b.status().Phase == PhaseSafe {
		err = b.watch.run(ctx, b.Progress, b.directory)
	} else if outer.Err() != nil {
		err = errors.New("interrupted; the same command continues the export")
	}
	stop(err)
	attendant.Wait()
	return err
}

// copyOnce copies a cluster whose writers are stopped. Its notices prove that they are.
func (b *wayBack) copyOnce(ctx context.Context) error {
	if err := b.begin(ctx, false); err != nil {
		return err
	}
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
		}
		if !errors.Is(err, errNotNow) {
			return err
		}
	}
	return cmp.Or(b.problem, errNotNow)
}
