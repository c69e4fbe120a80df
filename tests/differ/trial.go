package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"kvstore/cluster/owner/term"
	"kvstore/tests/lab"
	"kvstore/tests/linear"
)

const (
	// batch is the number of stories whose keys wait together, each in a database of its own.
	batch = 14
	// ripensIn is the time after which an expired key is gone under any leader, and DBSIZE knows it.
	ripensIn = term.ExpiryMargin + time.Second
	// flushShowsFor is how long after a flush flushOfOthers can hold.
	flushShowsFor = 10 * time.Second
)

// trial runs stories on a cluster, and judges them.
type trial struct {
	*cluster
	redis       *redis
	countWithin time.Duration // see play.checkCount
	lastFlush   time.Time

	judged            map[condition]int
	succeeded         map[string]bool // by the name of a command
	requests, unknown int
	void, undecided   int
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

// tryAll runs stories in their order, up to the first *difference or other error. While their keys wait, it calls
// meanwhile, which may use tryOne for stories without FLUSHALL.
func (t *trial) tryAll(stories []story, meanwhile func() error) error {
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

func (t *trial) tryBatch(stories []story, meanwhile func() error) error {
	var plays []*play
	var ripe time.Time
	needsDisk := false
	for i, s := range stories {
		p, err := t.prepare(s, strconv.Itoa(1+i))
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
	for time.Now().Before(ripe) {
		if err := meanwhile(); err != nil {
			return err
		}
	}
	for _, p := range plays {
		if err := t.tolerate(t.judge(p, flushRepeats)); err != nil {
			return err
		}
	}
	return nil
}

// pause is a meanwhile that does nothing.
func pause() error {
	time.Sleep(lab.Pause)
	return nil
}

// tryOne is tryAll for a story that does not wait.
func (t *trial) tryOne(s story) error {
	p, err := t.prepare(s, "0")
	if err == nil {
		err = t.judge(p, flushRepeats)
	}
	return t.tolerate(err)
}

// tolerate counts the errors that prove nothing, and returns the others.
func (t *trial) tolerate(err error) error {
	switch {
	case errors.Is(err, errDisturbed):
		t.void++
		return t.checkAlive()
	case errors.Is(err, linear.ErrUndecided):
		t.undecided++
		return nil
	}
	return err
}

func (t *trial) prepare(s story, db string) (*play, error) {
	p := &play{story: s, name: fmt.Sprintf("k%08x:", rand.Uint32()), db: db}
	err := p.prepare(t.serving()[0])
	if s.hasKeyThatIs(flushed) {
		t.lastFlush = time.Now()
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
		t.lastFlush = time.Now()
	}
	defer p.clear(nodes[0])
	if err != nil {
		return err
	}
	t.count(p)
	err = t.redis.check(p, false)
	if _, differs := err.(*linear.Mismatch); differs && repeats > 0 && time.Since(t.lastFlush) < flushShowsFor {
		if t.redis.check(p, true) == nil {
			return t.repeat(p, repeats-1)
		}
	}
	if err == nil && (t.condition == idle || t.condition == busy) { // see countLags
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

func (t *trial) count(p *play) {
	t.judged[t.condition]++
	for _, q := range p.requests {
		if t.requests++; q.isUnknown() {
			t.unknown++
		}
		replies := q.reply.Items
		if !spellings[q.spelling].several {
			replies = []lab.Reply{q.reply}
		}
		for i, r := range replies {
			if c := commandOf(q.calls[i]); c != nil && !r.Error {
				t.succeeded[c.FullName()] = true
			}
		}
	}
}

// neverSucceeded names the commands that were not drawn, or only with arguments that fail; see forms.
func (t *trial) neverSucceeded() (names []string) {
	for _, c := range drawnCommands() {
		if !t.succeeded[c.FullName()] {
			names = append(names, c.FullName())
		}
	}
	return names
}

func (t *trial) String() string {
	var b strings.Builder
	for _, c := range conditions {
		fmt.Fprintf(&b, "%d %s, ", t.judged[c], c)
	}
	return fmt.Sprintf("stories: %s%d disturbed, %d undecided; %d requests, %d with an unknown outcome", &b, t.void, t.undecided, t.requests, t.unknown)
}
