package main

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Metrics count for a whole node. So a story that can show what its reads store is weighed: it runs alone.

var (
	errReadStores = errors.New("reads store a value")
	errReadLogs   = errors.New("a write logs a value that was only read")
)

// heavyLen is the least size of a key whose value stands out in a log.
const heavyLen = 200

// writes reports whether a call that is no read names a key.
func (s step) writes(name string) bool {
	return slices.ContainsFunc(s.calls, func(args []string) bool { return isWrite(args) && slices.Contains(keysOf(args), name) })
}

// onlyReads reports whether nothing changes the story's keys, neither a step nor a deadline. A transaction that
// publishes stores a marker for its retry.
func (s story) onlyReads() bool {
	writes := slices.ContainsFunc(s.steps, func(st step) bool { return slices.ContainsFunc(st.calls, isWrite) })
	return !writes && !s.has("PUBLISH") && !s.hasKeyThatIs(expired) && !s.hasKeyThatIs(lapsed)
}

// heavyKey returns the index of a long string that the story only reads, or -1.
func (s story) heavyKey() int {
	return slices.IndexFunc(s.keys, func(k key) bool {
		isWritten := slices.ContainsFunc(s.steps, func(st step) bool { return st.writes(k.name) })
		return k.kind == "string" && k.state == present && k.len() >= heavyLen && !isWritten
	})
}

func (s story) isWeighed() bool {
	isQuiet := slices.Contains([]condition{idle, failover, restarted}, s.cluster)
	return isQuiet && !s.has("FLUSHDB", "FLUSHALL") && (s.onlyReads() || s.heavyKey() >= 0 && s.hasOneClient())
}

// weigh judges a story that runs alone. If it only reads, no node may write a record again. Otherwise it must log no
// more than it does with a short value in the place of its heavyKey.
func (t *trial) weigh(p *play) error {
	carried, logged, err := t.weight(p)
	switch {
	case err != nil:
		return err
	case p.onlyReads() && carried > 0:
		if slices.ContainsFunc(t.faults.since(p.began), func(f fault) bool { return f.isStall }) {
			return nil // a replica may have missed the value
		}
		return &difference{p, fmt.Errorf("%w: %d records, with %d bytes of log", errReadStores, carried, logged)}
	case p.heavyKey() < 0:
		return nil
	}
	light := p.story
	light.keys = slices.Clone(p.keys)
	light.keys[p.heavyKey()].size = small
	// Background work logs too, so the excess has to show each time.
	const times = 4
	size, excess := p.keys[p.heavyKey()].len()*bytesPerElement, logged
	for i := 0; i < times && excess >= size; i++ {
		with, err := t.logged(p.story, p.db)
		if err != nil {
			return err
		}
		without, err := t.logged(light, p.db)
		if err != nil {
			return err
		}
		excess = with - without
	}
	if excess < size {
		return nil
	}
	return &difference{p, fmt.Errorf("%w: %d more bytes of log for a value of %d", errReadLogs, excess, size)}
}

func (t *trial) logged(s story, db string) (int, error) {
	p, err := t.prepare(s, db)
	if err != nil {
		return 0, err
	}
	time.Sleep(catchUp) // the last replica logs the preparation after its reply
	_, logged, err := t.weight(p)
	return logged, err
}

// weight judges a story. It returns how many records the nodes have written again meanwhile, and their bytes of log.
// Records do not count while a replica has late ones: the leader then has no other way to know that they are committed.
func (t *trial) weight(p *play) (carried, logged int, err error) {
	before, err := measure(t.serving())
	if err != nil {
		return 0, 0, err
	}
	if err := t.playAndJudge(p, flushRepeats); err != nil {
		return 0, 0, err
	}
	after, err := measure(t.serving())
	if err != nil {
		return 0, 0, err
	}
	t.tally.note("weighed")
	carried = after.growth(before, carries)
	if carried > 0 && before[late]+after[late] > 0 {
		t.tally.note("stored again beside late records")
		carried = 0
	}
	return carried, after.growth(before, logBytes), p.clear(t.serving()[0])
}
