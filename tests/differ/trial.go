package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/tests/linear"
)

const (
	// lanes is the number of stories that run at a time, and batch that of those whose keys wait meanwhile. Each has a
	// database of its own.
	lanes, batch = 4, 24
	// firstDB is the first of those databases.
	firstDB = 16
	// ripensIn is the time after which a TTL of 1 ms is over.
	ripensIn = 2 * time.Millisecond
	// countedIn is the time after which DBSIZE knows of an expired key.
	countedIn = 4 * time.Second
	// othersFor is how long further stories run after each batch.
	othersFor = 2 * time.Second
	// flushEndsIn is the time after which a flush with an unknown outcome no longer begins.
	flushEndsIn = 5 * time.Second
	// flushShowsFor is how long after a flush flushOfOthers can hold.
	flushShowsFor = 10 * time.Second
)

// trial runs stories on a cluster, and judges them.
type trial struct {
	*cluster
	*search
	countWithin time.Duration // see play.checkCount; 0 for no check
	startsEmpty bool          // each batch begins with FLUSHALL, so that no story gets the blame for an earlier one
	lastFlush   atomic.Int64  // Unix nanoseconds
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

// tryBatch runs stories with the same condition. If the cluster is in another one, their keys are written first.
func (t *trial) tryBatch(stories []story, meanwhile func() story) error {
	hasOlder := slices.ContainsFunc(stories, func(s story) bool { return s.hasKeyThatIs(older) })
	in := stories[0].cluster
	if in != t.condition || hasOlder {
		if err := t.leave(); err != nil {
			return err
		}
	}
	plays, ripe, err := t.prepareAll(stories)
	if err == nil && in != t.condition {
		err = t.tolerate(t.enter(in))
	}
	if err != nil {
		return err
	}
	time.Sleep(time.Until(ripe))
	if err := t.finishAll(plays); err != nil {
		return cmp.Or(t.checkAlive(), err)
	}
	until := time.Now().Add(othersFor)
	err = t.inLanes(func(lane int) func() error {
		if meanwhile == nil || time.Now().After(until) {
			return nil
		}
		s := meanwhile()
		return func() error { return t.tryOne(s, strconv.Itoa(firstDB+lane)) }
	})
	for err == nil && len(t.failed) > 0 {
		err = t.tolerate(<-t.failed)
	}
	if err = cmp.Or(t.checkAlive(), err); err != nil {
		return err
	}
	return t.tolerate(t.checkCalm())
}

// prepareAll writes the keys of stories, and returns when they will be in their states.
func (t *trial) prepareAll(stories []story) (plays []*play, ripe time.Time, err error) {
	if t.startsEmpty {
		t.lastFlush.Store(time.Now().UnixNano())
		if err := do(t.serving()[0], []string{"FLUSHALL"}); err != nil {
			return nil, ripe, t.tolerate(err)
		}
	}
	for i, s := range stories {
		if p, err := t.prepare(s, strconv.Itoa(firstDB+lanes+i)); err == nil {
			plays = append(plays, p)
		} else if err = t.tolerate(err); err != nil {
			return nil, ripe, err
		}
		if s.waits() {
			ripe = time.Now().Add(ripensIn)
		}
	}
	// Without data a fill would end at once.
	if slices.ContainsFunc(stories, func(s story) bool { return s.hasKeyThatIs(onDisk) || s.cluster == filling }) {
		err = t.tolerate(t.pushToDisk())
	}
	return plays, ripe, err
}

// finishAll runs stories whose keys are ready. Those that need the cluster for themselves come last.
func (t *trial) finishAll(plays []*play) error {
	var alone []*play
	err := t.inLanes(func(int) func() error {
		for len(plays) > 0 {
			p := plays[0]
			if plays = plays[1:]; !p.has("FLUSHALL") && !p.isWeighed() {
				return func() error { return t.finish(p, flushRepeats) }
			}
			alone = append(alone, p)
		}
		return nil
	})
	for _, p := range alone {
		switch {
		case err != nil, !t.hasTime():
		case p.isWeighed():
			err = t.tolerate(t.weigh(p))
		default:
			err = t.tolerate(t.finish(p, flushRepeats))
		}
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
	return t.finish(p, flushRepeats)
}

// tolerate counts the errors after which the search goes on, and returns the others.
func (t *trial) tolerate(err error) error {
	if f, failed := errors.AsType[*failure](err); failed {
		if err = t.faults.explain(f); err != nil {
			err = t.differs(err)
		} else if t.tally.note("cut short by a fault"); f.flushes {
			time.Sleep(flushEndsIn) // or it could meet the next story
		}
		err = cmp.Or(t.checkAlive(), err)
	}
	if d, differs := errors.AsType[*difference](err); differs && t.goesOn {
		if t.tally.find(d.kind()) {
			fmt.Printf("a difference: %v\nwith %s\n\n", d, d.setup.choices())
		}
		return t.checkAlive()
	}
	if errors.Is(err, linear.ErrUndecided) {
		t.tally.note("undecided")
		return nil
	}
	return err
}

func (t *trial) prepare(s story, db string) (*play, error) {
	p := &play{story: s, name: fmt.Sprintf("k%08x:", rand.Uint32()), db: db, slowTurns: t.slowTurns}
	err := p.prepare(t.serving()[0])
	if s.hasKeyThatIs(flushed) {
		t.lastFlush.Store(time.Now().UnixNano())
	}
	return p, p.sized(err)
}

// flushRepeats is how often a story runs again that only flushOfOthers explains. That depends on the names of the
// keys, so it does not happen each time.
const flushRepeats = 2

// finish runs a story whose keys are ready, and deletes them.
func (t *trial) finish(p *play, repeats int) error {
	err := t.playAndJudge(p, repeats)
	return cmp.Or(err, p.clear(t.serving()[0]))
}

func (t *trial) playAndJudge(p *play, repeats int) error {
	nodes := t.serving()
	err := p.run(nodes, &t.faults)
	if p.has("FLUSHDB", "FLUSHALL") {
		t.lastFlush.Store(time.Now().UnixNano())
	}
	if slices.ContainsFunc(p.requests, func(q *request) bool { return q.flushes() && q.isUnknown() }) {
		time.Sleep(flushEndsIn) // or it could meet the next story
	}
	if err != nil {
		return err
	}
	t.tally.count(p, t.condition)
	for _, q := range p.requests {
		if f := p.failureOf(q); f != nil {
			if err := t.faults.explain(f); err != nil {
				return &difference{p, err}
			}
		}
	}
	j := t.redis
	if p.usesModule() {
		j = t.modules
	}
	p.markFaults(&t.faults)
	err = j.verdict(p)
	if isDifference(err) && len(t.faults.since(p.began)) > 0 && p.markFaults(&t.faults) {
		err = j.verdict(p)
	}
	mayMeetFlush := p.has("WATCH") && time.Since(time.Unix(0, t.lastFlush.Load())) < flushShowsFor
	if isDifference(err) && repeats > 0 && mayMeetFlush && j.check(p, freeAborts) == nil && p.checkDelivery() == nil {
		t.tally.note("repeated")
		return t.playAgain(p, repeats-1)
	}
	hasCaughtUp := t.condition == idle || t.condition == busy // see countLags
	if err == nil && hasCaughtUp && t.countWithin > 0 {
		err = p.checkCount(nodes[0], t.countWithin)
	}
	return err
}

func isDifference(err error) bool {
	_, differs := err.(*difference)
	return differs
}

func (t *trial) playAgain(first *play, repeats int) error {
	p, err := t.prepare(first.story, first.db)
	if err != nil {
		return err
	}
	if p.waits() {
		time.Sleep(ripensIn)
	}
	return t.finish(p, repeats)
}
