package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"kvstore/tests/lab"
)

// tally counts what a trial has done. Its zero value is ready, and safe for concurrent use.
type tally struct {
	mu                          sync.Mutex
	stories                     map[string]int  // by the condition of the cluster, and by what else is of note
	succeeded                   map[string]bool // by the name of a command
	failures                    map[string]int  // by class
	found                       map[string]int  // the differences, by kind
	requests, givenUp, messages int
}

// lock locks the tally for a change.
func (t *tally) lock() {
	if t.mu.Lock(); t.stories == nil {
		t.stories, t.succeeded = map[string]int{}, map[string]bool{}
		t.failures, t.found = map[string]int{}, map[string]int{}
	}
}

func (t *tally) note(what string) {
	t.lock()
	defer t.mu.Unlock()
	t.stories[what]++
}

func (t *tally) count(p *play, in condition) {
	t.lock()
	defer t.mu.Unlock()
	t.stories[string(in)]++
	t.messages += len(p.heard)
	for _, q := range p.requests {
		if t.requests++; q.isGivenUp {
			t.givenUp++
		} else if q.class != "" {
			t.failures[q.class]++
		}
		replies := q.reply.Items
		if !spellings[q.spelling].several {
			replies = []lab.Reply{q.reply}
		}
		for i, r := range replies[:min(len(replies), len(q.calls))] {
			if c := commandOf(q.calls[i]); c != nil && !r.Error {
				t.succeeded[c.FullName()] = true
			}
		}
	}
}

// neverSucceeded names the commands that were not drawn, or only with arguments that fail; see forms.
func (t *tally) neverSucceeded() (names []string) {
	t.lock()
	defer t.mu.Unlock()
	for _, c := range drawnCommands() {
		if !t.succeeded[c.FullName()] {
			names = append(names, c.FullName())
		}
	}
	return names
}

func (t *tally) String() string {
	t.lock()
	defer t.mu.Unlock()
	return fmt.Sprintf("%d requests, %d of them given up, %d messages, the errors %s, in the stories %s",
		t.requests, t.givenUp, t.messages, fmt.Sprint(t.failures)[len("map"):], fmt.Sprint(t.stories)[len("map"):])
}

// find counts a difference, and reports whether it is among the first few of its kind.
func (t *tally) find(kind string) bool {
	t.lock()
	defer t.mu.Unlock()
	t.found[kind]++
	return t.found[kind] <= 3
}

// verdict returns an error that lists the kinds of differences, or says that nothing was tested.
func (t *tally) verdict() (err error) {
	t.lock()
	defer t.mu.Unlock()
	if t.requests == 0 {
		return errors.New("no story has run")
	}
	for _, kind := range slices.Sorted(maps.Keys(t.found)) {
		err = errors.Join(err, fmt.Errorf("%d times: %s", t.found[kind], kind))
	}
	return err
}
