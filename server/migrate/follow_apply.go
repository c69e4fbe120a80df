package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"kvstore/resp/client"
)

// checkpointInterval bounds the commands that run again after a crash of the process.
const checkpointInterval = time.Second

// applier writes the stream of a follower to the target, and verifies keys. It has one goroutine.
type applier struct {
	*follower
	doubts
	ctx      context.Context
	log      *commandLog // nil for --scan
	requests requests
	writer   *session
	verifier *session
	origin   *client.Conn // to the master; nil if it is closed

	saved     time.Time      // of the last checkpoint
	calm      time.Time      // until then a failed write may still begin, or an error is too recent
	deadlines deadlineReader // of the source
	written   examples       // keys that the source has written since the cut-over began
	counting  bool           // of written
	removals  []command      // after the cut-over, until judgeRemovals
	atCutOver statistics
	rehearsed keySet // the large keys that the forecast of the pause includes
	repaired  int64
	sample    *sample

	lookout       *lookout // of the writer
	usedDatabases []int    // see noteDatabase
}

func newApplier(ctx context.Context, f *follower) *applier {
	a := &applier{follower: f, ctx: ctx, doubts: newDoubts(), sample: newSample(), writer: f.to.session(ctx), verifier: f.to.session(ctx)}
	a.verifier.everyone, a.requests.db = true, -1
	return a
}

func (a *applier) close() {
	a.writer.close()
	a.verifier.close()
	a.origin.Close()
}

// apply loads the snapshot, and then alternates between the stream and the doubts.
func (f *follower) apply(ctx context.Context) error {
	a := newApplier(ctx, f)
	defer a.close()
	p, _ := f.spool.state()
	f.applied.Store(p.Applied)
	if a.trustsLengths = !p.Loaded; p.Loaded {
		a.calm = time.Now().Add(f.to.settle)
		if err := f.checked(ctx); err != nil {
			return err
		}
	}
	for !p.Loaded {
		if err := a.note(f.loadSnapshot(a.writer, a.losses)); err != nil {
			return err
		}
		p, _ = f.spool.state()
	}
	a.beginLookout()
	stream := &spoolReader{spool: f.spool, at: p.Applied}
	defer func() { stream.file.Close() }()
	takes := f.to.abilities()
	takes.selection = f.Databases
	a.log = newLog(client.Reader{From: stream, Offset: p.Applied}, p.DB, takes)
	var err error
	for err == nil {
		err = a.step()
	}
	if a.watching.Load() {
		f.late = a.lateWrites()
	}
	return err
}

// note shows an error that may pass, and waits a moment. It returns the others.
func (a *applier) note(err error) error {
	if a.ctx.Err() != nil || isFatal(err) {
		return cmp.Or(context.Cause(a.ctx), err)
	}
	if err == nil {
		return nil
	}
	a.show(func(s *Status) { s.Problem, s.problemAt = err.Error(), time.Now() })
	return sleep(a.ctx, retryPause)
}

func (a *applier) step() error {
	if err := a.note(a.applySpool()); err != nil {
		return err
	}
	if a.watching.Load() && a.written.n > 0 {
		_ = sleep(a.ctx, retryPause) // the clients that the pause has held come together
		return errors.New("the source has taken a write")
	}
	idle := 100 * time.Millisecond
	if !a.watching.Load() && time.Now().After(a.calm) {
		var err error
		if a.lookout.isDue() {
			err = a.verifyNoticed()
		}
		if err == nil && a.hasWork() {
			idle, err = 0, a.verifySome()
		}
		if isFatal(err) {
			return err
		} else if err != nil {
			a.show(func(s *Status) { s.Problem, s.problemAt = err.Error(), time.Now() })
			a.stayCalm(time.Second)
		}
	}
	a.showDoubts()
	select {
	case call := <-a.calls:
		call(a)
	case <-a.spool.grown:
	case <-time.After(idle):
	case <-a.ctx.Done():
	}
	return nil
}

func (a *applier) stayCalm(d time.Duration) {
	if until := time.Now().Add(d); until.After(a.calm) {
		a.calm = until
	}
}

func (a *applier) showDoubts() {
	a.show(func(s *Status) {
		if s.Phase, s.Suspect, s.Keys, s.TotalKeys = PhaseFollowing, len(a.suspect), a.pass.keys, a.pass.total; !a.pass.done {
			s.Phase = PhaseComparing
		}
	})
}

// applySpool applies all that has arrived.
func (a *applier) applySpool() error {
	if err := a.judgeRemovals(); err != nil { // those of a batch that has failed
		return err
	}
	_, end := a.spool.state()
	return a.applyUpTo(end)
}

// applyUpTo applies the units that the spool has, at least those that begin before an offset.
func (a *applier) applyUpTo(offset int64) error {
	for more := true; more && a.log.boundary < offset; {
		// A batch is read only when it can be sent.
		if !a.watching.Load() {
			if err := a.writer.once(func(*client.Conn) error { return nil }); err != nil {
				return err
			}
		}
		var err error
		if more, err = a.gather(offset); err != nil {
			return err
		}
		if err := cmp.Or(a.flush(), a.judgeRemovals()); err != nil {
			return err
		}
	}
	if time.Since(a.saved) < checkpointInterval {
		return nil
	}
	a.saved = time.Now()
	return a.spool.save(func(p *position) { p.Applied, p.DB = a.log.boundary, a.log.baseDB })
}

// gather fills a batch. It reports whether the spool may have more.
func (a *applier) gather(offset int64) (more bool, err error) {
	for a.log.boundary < offset && !a.requests.isFull() && len(a.removals) < batchKeys {
		unit, err := a.log.next()
		if err == io.EOF {
			return false, nil
		}
		if err != nil {
			return false, fatal{fmt.Errorf("the stream of the source, at offset %d: %w", a.log.Offset, err)}
		}
		if err := a.take(unit); err != nil {
			return false, err
		}
	}
	return true, nil
}

// take adds a unit to the batch, and notes the keys that it puts in doubt.
func (a *applier) take(unit []command) error {
	kept := unit[:0]
	for _, c := range unit {
		if a.from.clustered && len(c.keys) > 0 && !a.from.shards[a.shard].has([]byte(c.keys[0].name)) {
			return errSlotsMove
		}
		if c.reach == functions && a.Databases.isOne { // the cut-over adds them
			continue
		}
		if a.counting || a.watching.Load() {
			a.count(c)
		}
		if a.watching.Load() {
			continue
		}
		for _, k := range c.keys {
			a.noteDatabase(k.db)
		}
		switch a.doubt(c); {
		case c.refused != nil:
			a.misfits.refuse([]command{c}, c.refused)
		case c.reach == flushes && a.from.clustered: // it empties one master
			a.requests.add(kept)
			kept = kept[:0]
			if err := a.flushShard(c); err != nil {
				a.beginPass()
				return err
			}
		default:
			kept = append(kept, c)
		}
	}
	a.requests.add(kept)
	return nil
}

func (a *applier) flushShard(c command) error {
	db := c.db
	if c.name == "flushall" {
		db = -1
	}
	return cmp.Or(a.flush(), a.purge(a.writer, db))
}

// flush sends the batch once. The keys of each unit that fails become suspect.
func (a *applier) flush() (err error) {
	defer a.requests.reset()
	defer func() { a.applied.Store(a.log.boundary) }()
	if a.requests.N == 0 {
		return nil
	}
	sent, passing := false, error(nil)
	err = a.writer.once(func(c *client.Conn) error {
		sent = true
		return a.requests.send(c, func(unit []command, err error) {
			if a.fail(unit); isUncertain(err) {
				a.stayCalm(a.to.settle)
			}
			if passes(err) {
				passing = err
				return
			}
			for _, c := range unit {
				a.misfits.inspect(c.args)
			}
			a.misfits.refuse(unit, err)
		})
	})
	if !sent {
		a.fail(a.requests.sent)
	}
	return cmp.Or(err, passing)
}

var errBehind = errors.New("the stream of the source does not arrive")

// reach applies the stream up to an offset that the source has reported, and no further.
func (a *applier) reach(offset int64) error {
	const stalled = 3 * time.Second
	for a.log != nil && a.log.boundary < offset {
		if err := a.applyUpTo(offset); err != nil || a.log.boundary >= offset {
			return err
		}
		select {
		case <-a.spool.grown:
		case <-time.After(stalled):
			return errBehind
		case <-a.ctx.Done():
			return context.Cause(a.ctx)
		}
	}
	return nil
}
