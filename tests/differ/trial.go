package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/owner/term"
	"kvstore/tests/linear"
)

const (
	// lanes is the number of stories that run at a time, and batch that of those whose keys wait meanwhile. Each has a
	// database of its own.
	lanes, batch = 4, 11
	// ripensIn is the time after which an expired key is gone under any leader, and DBSIZE knows it.
	ripensIn = term.ExpiryMargin + time.Second
	// flushEndsIn is the time after which a flush with an unknown outcome no longer begins.
	flushEndsIn = 5 * time.Second
	// flushShowsFor is how long after a flush flushOfOthers can hold.
	flushShowsFor = 10 * time.Second
)

// trial runs stories on a cluster, and judges them.
type trial struct {
	*cluster
	redis       *redis
	countWithin time.Duration // see play.checkCount; 0 for no check
	startsEmpty bool          // each batch begins with FLUSHALL, so that no story gets the blame for an earlier one
	lastFlush   atomic.Int64  // Unix nanoseconds
	tally       tally
}

// difference is a run that Redis could not have had.
type difference struct {
	*play
	cause error
}

func (d *difference) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v\n", d.cause)
	for _, part := range d.parts()[:1+len(d.keys)] {
		fmt.Fprintf(&b, "\n  %s", part)
	}
	for _, q := range d.requests {
		if mismatch, ok := d.cause.(*linear.Mismatch); ok && mismatch.Op == &q.Op {
			fmt.Fprintf(&b, "\n> %s", q)
		} else {
			fmt.Fprintf(&b, "\n  %s", q)
		}
	}
	return b.String()
}

// tryAll runs stories up to the first *difference or other error. While their keys wait, it runs
// those of meanwhile, which must neither wait nor use FLUSHALL. meanwhile may be nil.
func (t *trial) tryAll(stories []story, meanwhile func() story) error {
	for len(stories) > 0 {
		n := 1
		for n < min(len(stories), batch) && !stories[n-1].has("FLUSHALL") {
			n++
		}
		if err := t.tryBatch(stories[:n], meanwhile); err != nil {
			return err
		}
		stories = stories[n:]
	}
	return nil
}

func (t *trial) tryBatch(stories []story, meanwhile func() story) error {
	var plays []*play
	var ripe time.Time
	needsDisk := false
	if t.startsEmpty {
		t.lastFlush.Store(time.Now().UnixNano())
		if err := do(t.serving()[0], []string{"FLUSHALL"}); err != nil {
			return t.tolerate(err)
		}
	}
	for i, s := range stories {
		p, err := t.prepare(s, strconv.Itoa(lanes+i))
		if err == nil {
			plays = append(plays, p)
		} else if t.tolerate(err) != nil {
			return err
		}
		if needsDisk = needsDisk || s.hasKeyThatIs(onDisk); s.waits() {
			ripe = time.Now().Add(ripensIn)
		}
	}
	if needsDisk {
		if err := t.tolerate(t.pushToDisk()); err != nil {
			return err
		}
	}
	err := t.inLanes(func(lane int) func() error {
		if meanwhile == nil || time.Now().After(ripe) {
			return nil
		}
		s := meanwhile()
		return func() error { return t.tryOne(s, strconv.Itoa(lane)) }
	})
	if err != nil {
		return err
	}
	time.Sleep(time.Until(ripe))
	err = t.inLanes(func(int) func() error {
		if len(plays) == 0 || plays[0].has("FLUSHALL") {
			return nil
		}
		p := plays[0]
		plays = plays[1:]
		return func() error { return t.judge(p, flushRepeats) }
	})
	if err == nil && len(plays) > 0 {
		err = t.tolerate(t.judge(plays[0], flushRepeats))
	}
	return err
}

// inLanes runs tasks side by side, until one fails or next returns nil. The calls of next do not overlap.
func (t *trial) inLanes(next func(lane int) func() error) (first error) {
	var mu sync.Mutex
	var running sync.WaitGroup
	take := func(lane int, err error) func() error {
		mu.Lock()
		defer mu.Unlock()
		if first = cmp.Or(first, err); first != nil {
			return nil
		}
		return next(lane)
	}
	for lane := range lanes {
		running.Go(func() {
			for task := take(lane, nil); task != nil; {
				task = take(lane, t.tolerate(task()))
			}
		})
	}
	running.Wait()
	return first
}

// tryOne runs a story that does not wait.
func (t *trial) tryOne(s story, db string) error {
	p, err := t.prepare(s, db)
	if err != nil {
		return err
	}
	return t.judge(p, flushRepeats)
}

// tolerate counts the errors that prove nothing, and returns the others.
func (t *trial) tolerate(err error) error {
	switch {
	case errors.Is(err, errDisturbed):
		t.tally.skip("disturbed")
		return t.checkAlive()
	case errors.Is(err, linear.ErrUndecided):
		t.tally.skip("undecided")
		return nil
	}
	return err
}

func (t *trial) prepare(s story, db string) (*play, error) {
	p := &play{story: s, name: fmt.Sprintf("k%08x:", rand.Uint32()), db: db}
	err := p.prepare(t.serving()[0])
	if s.hasKeyThatIs(flushed) {
		t.lastFlush.Store(time.Now().UnixNano())
	}
	return p, err
}

// flushRepeats is how often a story runs again that only flushOfOthers explains. That depends on the names of the
// keys, so it does not happen each time.
const flushRepeats = 2

// judge runs a story whose keys are ready.
func (t *trial) judge(p *play, repeats int) error {
	nodes := t.serving()
	err := p.run(nodes)
	if p.has("FLUSHDB", "FLUSHALL") {
		t.lastFlush.Store(time.Now().UnixNano())
	}
	defer p.clear(nodes[0])
	if err != nil {
		return err
	}
	t.tally.count(p, t.condition)
	err = t.redis.check(p, false)
	if i := slices.IndexFunc(p.requests, (*request).isFailedFlush); i >= 0 {
		if p.requests[i].isUnknown() {
			time.Sleep(flushEndsIn) // or it could meet the next story
		}
		if _, differs := err.(*linear.Mismatch); differs {
			return errDisturbed
		}
	}
	if _, differs := err.(*linear.Mismatch); differs && repeats > 0 && time.Since(time.Unix(0, t.lastFlush.Load())) < flushShowsFor {
		if t.redis.check(p, true) == nil {
			t.tally.skip("repeated")
			return t.repeat(p, repeats-1)
		}
	}
	hasCaughtUp := t.condition == idle || t.condition == busy // see countLags
	if err == nil && hasCaughtUp && t.countWithin > 0 {
		err = p.checkCount(nodes[0], t.countWithin)
	}
	if _, differs := err.(*linear.Mismatch); differs || errors.Is(err, errMiscount) {
		return &difference{p, err}
	}
	return err
}

func (t *trial) repeat(first *play, repeats int) error {
	p, err := t.prepare(first.story, first.db)
	if err != nil {
		return err
	}
	if p.waits() {
		time.Sleep(ripensIn)
	}
	return t.judge(p, repeats)
}
