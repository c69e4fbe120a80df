package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync"
	"time"

	"kvstore/resp/client"
)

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

// cutOver makes both sides equal while the source is paused.
func (m *mover) cutOver(ctx context.Context, r request, result *answer, publish func(answer)) (err error) {
	if s := m.present(); s.Phase != PhaseFollowing || s.Problem != "" {
		return errNotNow
	}
	s := m.to.session(ctx)
	defer s.close()
	r.Ignore, r.Accept = append(r.Ignore, m.Ignore...), append(r.Accept, m.Accept...)
	found, err := m.checkApplication(s, r.Ignore, true)
	if err == nil {
		_, err = found.judge(r.Accept)
	}
	if err != nil {
		return m.passing(err)
	}
	hold := &hold{from: m.from, length: r.Pause}
	if err := hold.plan(ctx); err != nil {
		return m.passing(err)
	}
	if err := m.rehearse(ctx, r, publish); err != nil {
		return m.passing(err)
	}
	defer func() {
		if err != nil {
			hold.pause.Release(ctx)
		}
	}()
	if err := hold.begin(ctx); err != nil {
		return m.passing(err)
	}
	if result.LeftOut, err = m.settle(s, &found); err != nil {
		return m.passing(err)
	}
	refused, err := m.misfits.check(r.Ignore)
	if err != nil {
		return err
	}
	late, err := m.access.review(s, true) // users may have changed before the pause
	found.add(late)
	warnings, unaccepted := found.judge(r.Accept)
	if err := cmp.Or(err, unaccepted); err != nil {
		return m.passing(err)
	}
	result.Advice = refused + warnings + hold.nextStep()
	if err := cmp.Or(hold.keep(ctx), m.onAll(ctx, (*applier).attest), m.stillWanted(r)); err != nil {
		return m.passing(err)
	}
	m.record.Finished = true
	if err := cmp.Or(onDisk(writeJSON(m.path(recordFile), m.record, true)), m.onAll(ctx, (*applier).watch)); err != nil {
		return afterRecord{fmt.Errorf("the last step of the cut-over has failed; do not switch, delete %s, and begin again with --replace: %w", m.Dir, err)}
	}
	m.held = hold
	m.switched.Store(true)
	m.helpers.Go(func() { hold.pause.Attend(ctx, r.Pause) })
	return nil
}

// rehearse does the work of the pause before it. If much of that will come again, it says how long it takes.
func (m *mover) rehearse(ctx context.Context, r request, publish func(answer)) error {
	var mu sync.Mutex
	var longest time.Duration
	var large examples
	err := m.onAll(ctx, func(a *applier) error {
		took, err := a.rehearse()
		if err == nil {
			err = cmp.Or(a.sample.rehearse(a.witnesses()), a.catchUp())
		}
		mu.Lock()
		defer mu.Unlock()
		longest = max(longest, took)
		for k := range a.rehearsed {
			large.add(k)
		}
		return err
	})
	if _, lacking := m.misfits.check(r.Ignore); err != nil || lacking != nil {
		return cmp.Or(lacking, err)
	}
	return m.announce(ctx, r, forecast(longest, &large), publish)
}

// shortHold is the time for which the last comparison may hold the source without a forecast.
const shortHold = time.Second

// forecast describes a last comparison that is not short, or returns "".
func forecast(took time.Duration, large *examples) string {
	text := fmt.Sprintf("the last comparison will hold the writes of the source for about %v, before the time of --pause", max(took, shortHold).Round(time.Second))
	switch {
	case large.n > 0:
		return fmt.Sprintf("%s. These large keys keep changing, and take longer if they must be copied again: %s", text, large)
	case took > shortHold:
		return text
	}
	return ""
}

// settle makes keys and libraries equal, and lists what it leaves out. It adds all else to found.
func (m *mover) settle(s *session, found *findings) (leftOut string, err error) {
	var mu sync.Mutex
	refused, lost := refusals{}, losses{}
	err = m.onAll(s.ctx, func(a *applier) error {
		err := a.settle()
		mu.Lock()
		defer mu.Unlock()
		a.listRefused(refused)
		maps.Copy(lost, a.losses)
		found.add(a.lookout.findings())
		return err
	})
	if err == nil {
		err = copyLibraries(m.from, s, refused)
	}
	found.add(lost.findings("kvstore"))
	switch {
	case err != nil || len(refused) == 0:
		return "", err
	case !m.Skip:
		return "", fatal{refused.check(nil, false)}
	}
	return "left out:\n" + refused.String(), nil
}

// passing turns an error that may pass into errNotNow, and shows it. That also delays the next attempt.
func (m *mover) passing(err error) error {
	if isFatal(err) {
		return err
	}
	m.followers[0].show(func(s *Status) { s.Problem, s.problemAt = err.Error(), time.Now() })
	return errNotNow
}

// rehearse verifies the keys in doubt while the source takes writes, until a round is short or gains little.
// The keys that come into doubt again and again remain, so the last round takes about as long as settle will.
func (a *applier) rehearse() (took time.Duration, err error) {
	for round, before := 0, time.Duration(0); ; round, before = round+1, took {
		began := time.Now()
		if err := a.verifySmall(); err != nil {
			return 0, err
		}
		a.rehearsed = maps.Clone(a.large)
		if err := a.verifyAllLarge(); err != nil {
			return 0, err
		}
		took = time.Since(began)
		isShort, gainsLittle := took < shortHold/10 && len(a.rehearsed) == 0, round > 0 && took > before/2
		if isShort || gainsLittle {
			return took, a.catchUp()
		}
	}
}

// verifySmall verifies the keys in doubt. The large ones among them move to their own set.
func (a *applier) verifySmall() error {
	err := cmp.Or(a.catchUp(), a.verifier.whole())
	if err == nil {
		err = a.verifyNoticed()
	}
	if err == nil && !a.pass.done {
		err = errors.New("waiting for another comparison of all keys")
	}
	for _, keys := range []iter.Seq[key]{maps.Keys(a.suspect), maps.Keys(a.touched), maps.Keys(a.refused)} {
		if err == nil {
			err = a.verifyAll(keys)
		}
	}
	return err
}

func (a *applier) verifyAllLarge() error {
	for k := range a.large {
		if err := a.verifyLarge(k); err != nil {
			return err
		}
	}
	return nil
}

// catchUp applies all that the source has written.
func (a *applier) catchUp() error {
	if a.log == nil {
		return nil
	}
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
func (a *applier) settle() (err error) {
	if a.atCutOver, err = a.readStatistics(); err == nil {
		err = a.catchUp()
	}
	if err != nil {
		return err
	}
	a.counting, a.written = true, examples{}
	if err := a.verifySmall(); err != nil {
		return err
	}
	for k := range a.large {
		if _, known := a.rehearsed[k]; !known {
			return fmt.Errorf("the large key %s has just changed, and is compared before the pause", k)
		}
	}
	return a.verifyAllLarge()
}

func (a *applier) witnesses() witnesses {
	at := func(with func(func(*client.Conn) error) error, s Selection) plainReader {
		return func(db int, names [][]byte) (all []reading, err error) {
			err = with(func(c *client.Conn) (err error) {
				all, err = readPlainly(c, s.own(db), names)
				return err
			})
			return all, err
		}
	}
	return witnesses{at(a.atSource, a.Databases), at(a.verifier.once, a.to.dbs.Selection), a.lookout.isCache}
}

// attest is the last check before a verdict. A write to either side explains a difference in the sample, so it is
// reported first.
func (a *applier) attest() error {
	ofSample, ofTarget := a.sample.confirm(a.witnesses()), a.confirmTarget()
	return cmp.Or(a.confirm(), ofTarget, ofSample)
}

// confirm checks that nothing has happened since settle began.
func (a *applier) confirm() error {
	switch err := cmp.Or(a.catchUp(), a.verifier.whole()); {
	case err != nil:
		return err
	case a.written.n > 0:
		return fatal{fmt.Errorf("the source still takes writes: %s; stop its writers, and repeat the command", &a.written)}
	case !a.counting || !a.pass.done || len(a.suspect)+len(a.touched)+len(a.large) > 0:
		return errNotNow
	}
	return nil
}

func (a *applier) listRefused(to refusals) {
	for k, why := range a.refused {
		to.add(why, k)
	}
}
