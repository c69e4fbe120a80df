package flush

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// log is a disk whose flushes the test ends.
type log struct {
	waiting  []func(error)
	requests int
	refusal  error
}

const slow = 300 * time.Millisecond

func (l *log) OnDurable(done func(error)) error {
	if l.refusal == nil {
		l.waiting = append(l.waiting, done)
	}
	return l.refusal
}

func (l *log) RequestSync() { l.requests++ }

func (*log) FlushDelay(time.Duration) time.Duration { return slow }

func (l *log) flush(err error) {
	for _, done := range l.waiting {
		done(err)
	}
	l.waiting = nil
	synctest.Wait()
}

// inScene runs a test with a flusher. events has the outcome of each wait, and errTurn for each end of a turn.
func inScene(t *testing.T, play func(t *testing.T, f *Flusher, l *log, note func(error), events *[]error)) {
	synctest.Test(t, func(t *testing.T) {
		var events []error
		l, note := new(log), func(err error) { events = append(events, err) }
		f := New(l, false)
		go f.Run(t.Context().Done(), func() { note(errTurn) })
		play(t, f, l, note, &events)
	})
}

var errTurn, errDisk = errors.New("end of a turn"), errors.New("the disk has failed")

func TestWaitsOfATurnShareOneFlush(t *testing.T) {
	inScene(t, func(t *testing.T, f *Flusher, l *log, note func(error), events *[]error) {
		f.Now(note)
		f.Now(note)
		if synctest.Wait(); l.requests != 0 || len(*events) != 0 {
			t.Errorf("before the end of the turn: %d flushes, %v", l.requests, *events)
		}
		f.EndTurn()
		f.EndTurn()
		l.flush(nil)
		ended := slices.DeleteFunc(slices.Clone(*events), func(err error) bool { return err != nil })
		if l.requests != 1 || len(ended) != 2 || (*events)[len(*events)-1] != errTurn {
			t.Errorf("%d flushes, %v", l.requests, *events)
		}
	})
}

func TestLaterCausesNoFlushUnlessHurried(t *testing.T) {
	inScene(t, func(t *testing.T, f *Flusher, l *log, note func(error), _ *[]error) {
		f.Hurry()
		f.Later(note)
		if f.EndTurn(); l.requests != 0 || f.Delay(time.Second) != 0 {
			t.Errorf("%d flushes, and a delay of %v", l.requests, f.Delay(time.Second))
		}
		if f.Hurry(); l.requests != 1 {
			t.Errorf("%d flushes after Hurry", l.requests)
		}
	})
}

func TestDelayCountsWhileWorkWaits(t *testing.T) {
	inScene(t, func(t *testing.T, f *Flusher, l *log, note func(error), _ *[]error) {
		f.Now(note)
		time.Sleep(time.Minute)
		delays := []time.Duration{f.Delay(time.Second)}
		l.flush(nil)
		delays = append(delays, f.Delay(time.Second))
		time.Sleep(time.Second)
		if delays = append(delays, f.Delay(time.Second)); !slices.Equal(delays, []time.Duration{slow, slow, 0}) {
			t.Errorf("during the wait, after it, and a second later: %v", delays)
		}
	})
}

func TestErrorsOfTheDiskEndAWait(t *testing.T) {
	inScene(t, func(t *testing.T, f *Flusher, l *log, note func(error), events *[]error) {
		f.Now(note)
		l.flush(errDisk)
		l.refusal = errDisk
		f.Later(note)
		if synctest.Wait(); !slices.Equal(*events, []error{errDisk, errTurn, errDisk, errTurn}) {
			t.Errorf("%v", *events)
		}
	})
}
