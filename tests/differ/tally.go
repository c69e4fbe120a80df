package main

import (
	"fmt"
	"sync"

	"kvstore/tests/lab"
)

// tally counts what a trial has done. Its zero value is ready, and safe for concurrent use.
type tally struct {
	mu                sync.Mutex
	stories           map[string]int  // by the condition of the cluster, or by why they prove nothing
	succeeded         map[string]bool // by the name of a command
	requests, unknown int
}

// lock locks the tally for a change.
func (t *tally) lock() {
	if t.mu.Lock(); t.stories == nil {
		t.stories, t.succeeded = map[string]int{}, map[string]bool{}
	}
}

func (t *tally) skip(why string) {
	t.lock()
	defer t.mu.Unlock()
	t.stories[why]++
}

func (t *tally) count(p *play, in condition) {
	t.lock()
	defer t.mu.Unlock()
	t.stories[string(in)]++
	for _, q := range p.requests {
		if t.requests++; q.isUnknown() && q.Reply != "" { // see firstLooks
			t.unknown++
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
	return fmt.Sprintf("%d requests, %d of them with an unknown outcome, in the stories %s", t.requests, t.unknown, fmt.Sprint(t.stories)[len("map"):])
}
