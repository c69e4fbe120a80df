package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/tests/lab"
)

// aftermath is how long after its end a fault may cause errors, hints and recoveries.
const aftermath = 5 * time.Second

// everyNode stands for the node of a fault that concerns several.
const everyNode = "*"

// fault is a time in which a node did not work.
type fault struct {
	node     string
	from, to time.Time // to is zero while it lasts
	isStall  bool      // the machine has caused it
}

// faults is the record of a cluster's faults. It is safe for concurrent use.
type faults struct {
	mu  sync.Mutex
	all []fault
}

// begin records a fault that lasts until end is called.
func (f *faults) begin(node string) (end func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := len(f.all)
	f.all = append(f.all, fault{node: node, from: time.Now()})
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.all[i].to = time.Now()
	}
}

// during returns the faults that can show between two times.
func (f *faults) during(from, to time.Time) []fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.all), func(o fault) bool {
		return o.from.After(to) || !o.to.IsZero() && from.Sub(o.to) > aftermath
	})
}

// since returns the faults that can have shown since a time. It first gives watch the time to notice a stall.
func (f *faults) since(from time.Time) []fault {
	if len(f.during(from, time.Now())) == 0 {
		time.Sleep(2 * catchUp)
	}
	return f.during(from, time.Now())
}

// stall is the silence after which a write takes a fallback, and leaves a hint.
const stall = liveness.PingEvery

// catchUp is the time that a healthy replica or message gets to follow a reply.
const catchUp = 2 * stall

// pauseWarning is what a node logs when its own clock shows that it stood still.
const pauseWarning = "the process did not run for a while"

// watch records the stalls of the machine until ctx ends. The evidence is a late timer of this process, or a node's
// pauseWarning. A slow reply is none.
func (f *faults) watch(ctx context.Context, nodes []*lab.Node) {
	const every = stall / 4
	read := map[*lab.Node]int64{}
	for last := time.Now(); ctx.Err() == nil; {
		sleep(ctx, every)
		now := time.Now()
		if now.Sub(last) > stall {
			f.noteStall(everyNode, last)
		}
		for _, n := range nodes {
			if info, err := os.Stat(n.Log()); err != nil || info.Size() == read[n] {
				continue
			}
			if log, err := os.ReadFile(n.Log()); err == nil {
				if bytes.Contains(log[read[n]:], []byte(pauseWarning)) {
					f.noteStall(n.Name, last.Add(-time.Second))
				}
				read[n] = int64(len(log))
			}
		}
		last = now
	}
}

func (f *faults) noteStall(node string, from time.Time) {
	isKnown := func(o fault) bool { return o.node == node && (o.to.IsZero() || o.to.After(from)) }
	f.mu.Lock()
	defer f.mu.Unlock()
	if node == everyNode || !slices.ContainsFunc(f.all, isKnown) {
		fmt.Printf("%s the machine has stalled node %s\n", time.Now().Format(time.TimeOnly), node)
		f.all = append(f.all, fault{node, from, time.Now(), true})
	}
}

// lost is the class of a failure without a reply.
const lost = "lost connection"

// failure is an error of the cluster that one request has got.
type failure struct {
	node        string
	class, text string
	from, to    time.Time
	flushes     bool
	isLarge     bool // it may concern a large collection, or have a long reply
}

func (f *failure) Error() string {
	return fmt.Sprintf("at %s, after %v at %s: %s", f.to.Format("15:04:05.000"), f.to.Sub(f.from).Round(time.Millisecond), f.node, f.text)
}

// isExplainedBy reports whether the manual lists the failure for the faults of its time.
func (f *failure) isExplainedBy(faults []fault) bool {
	if len(faults) == 0 {
		return false
	}
	if slices.ContainsFunc(faults, func(o fault) bool { return o.node == everyNode || o.node != faults[0].node }) {
		return true // no majority may be left
	}
	isOwn := faults[0].node == f.node
	switch f.class {
	case "TIMEOUT":
		return true // see othersTimeOut
	case lost:
		return isOwn || f.isLarge // see ownClientsLose and longReplyEnds
	case "NOQUORUM":
		return isOwn || f.flushes || f.isLarge // see sideWithoutQuorum, flushMeetsFailure and collectionLags
	case "NOSCRIPT", "ERR":
		return isOwn // see oldFunction
	}
	return false
}

var errUnexplained = errors.New("no fault explains an error of the cluster")

// explain returns errUnexplained unless a fault explains a failure.
func (f *faults) explain(e *failure) error {
	if !e.isExplainedBy(f.during(e.from, e.to)) {
		time.Sleep(2 * catchUp) // for watch
	}
	if known := f.during(e.from, e.to); !e.isExplainedBy(known) {
		return fmt.Errorf("%w: %s, with %d faults", errUnexplained, e.Error(), len(known))
	}
	return nil
}

var (
	errRecovery = errors.New("a healthy cluster recovers a journal")
	errHint     = errors.New("a healthy cluster keeps a hint")
)

// leadReturnsWithin is how long after a fault a node gets its leads back. It has to be well for half a minute, and
// transfers are a minute apart.
const leadReturnsWithin = 100 * time.Second

// checkCalm returns an error if the cluster has taken a path for failures since the last call, and had no fault.
func (c *cluster) checkCalm() error {
	before, since := c.calm, c.calmAt
	if c.calm, c.calmAt = nil, time.Now(); c.lacksNode() || c.condition == paused || c.condition == shaken {
		return nil
	}
	var err error
	if c.calm, err = measure(c.nodes); err != nil || before == nil {
		return err
	}
	if n := c.calm.growth(before, "journal_recoveries_total"); n > 0 {
		err = fmt.Errorf("%w: %d times", errRecovery, n)
	} else if n := c.calm.growth(before, "hints", "hints_sent_total", "hints_dropped_total"); n > 0 {
		err = fmt.Errorf("%w: %d times", errHint, n)
	}
	excusedSince := since
	if c.calm.growth(before, "elections_total") > 0 { // the new leader finishes the open runs
		excusedSince = since.Add(-leadReturnsWithin)
	}
	if err == nil || len(c.faults.since(excusedSince)) > 0 {
		return nil
	}
	return c.differs(fmt.Errorf("%w since %s", err, since.Format(time.TimeOnly)))
}
