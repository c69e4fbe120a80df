package main

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/linear"
	"kvstore/tests/need"
)

func TestAnErrorNeedsAFaultThatExplainsIt(t *testing.T) {
	now := time.Now()
	ended := func(node string, ago time.Duration) fault {
		return fault{node: node, from: now.Add(-time.Hour), to: now.Add(-ago)}
	}
	for _, c := range []struct {
		class     string
		faults    []fault
		explained bool
	}{
		{"TIMEOUT", nil, false},
		{"TIMEOUT", []fault{ended("other", 4*time.Second)}, true},
		{"TIMEOUT", []fault{ended("other", 6*time.Second)}, false},
		{"TIMEOUT", []fault{{node: "other", from: now.Add(-time.Hour)}}, true},
		{"TIMEOUT", []fault{{node: "other", from: now.Add(time.Second)}}, false},
		{"NOQUORUM", []fault{ended("other", 0), ended("other", time.Second)}, false},
		{"NOQUORUM", []fault{ended("other", 0), ended("third", time.Second)}, true},
		{"OVERLOADED", []fault{ended("own", 0)}, false},
		{lost, []fault{ended("own", 0)}, true},
		{lost, []fault{ended("other", 0)}, false},
	} {
		f, record := failure{node: "own", class: c.class}, faults{all: c.faults}
		if got := f.isExplainedBy(record.during(now, now)); got != c.explained {
			t.Errorf("%s with %v: %v", c.class, c.faults, got)
		}
	}
}

// played returns a run in which the steps of a story have succeeded one after another.
func played(t *testing.T, text string) *play {
	s, err := parseStory(text)
	if err != nil {
		t.Fatal(err)
	}
	p := &play{story: s}
	for i, st := range s.steps {
		o := linear.Op{Call: time.Duration(i) * time.Second, Return: time.Duration(i)*time.Second + 1, Outcome: linear.Acknowledged}
		p.requests = append(p.requests, &request{Op: o, step: st, reply: lab.Reply{Items: make([]lab.Reply, len(st.calls))}})
	}
	return p
}

func TestEachMessageArrivesOnceAndInOrder(t *testing.T) {
	p := played(t, "1 plain PUBLISH @news a / 1 multi INCR @0 ; PUBLISH @news b / 2 script INCR @0 ; PUBLISH @news c / 2 discard PUBLISH @news d")
	p.requests[3].reply = lab.Reply{Text: "OK"}
	for heard, want := range map[string]error{"a b c": nil, "c a b": nil, "b a c": errDelivery, "a b": errDelivery, "a b c c": errDelivery, "a b c d": errDelivery} {
		if p.heard = strings.Fields(heard); !errors.Is(p.checkDelivery(), want) {
			t.Errorf("%s: %v", heard, p.checkDelivery())
		}
	}
	p.heard = []string{"a", "c", "b"}
	if got := p.heardBefore(p.requests[1]); len(got) != 1 || got[0] != p.requests[2] {
		t.Errorf("before b: %v", got)
	}
}

func TestAFailedFlushExcusesOnlyKeysWrittenMeanwhile(t *testing.T) {
	p := played(t, "2 plain INCR @0 / 1 plain FLUSHDB / 2 plain INCR @0 / 2 plain INCR @1 / 2 plain GET @0")
	flush := p.requests[1]
	if flush.Return = p.requests[2].Return; len(p.spoiltByFlush()) > 0 {
		t.Error("a slow flush is an excuse without a fault")
	}
	flush.meetsFault = true
	if got := p.spoiltByFlush(); len(got) != 2 || !got[p.requests[2]] || !got[p.requests[4]] {
		t.Errorf("excused: %v", got)
	}
}

func TestPacketsAreTheInput(t *testing.T) {
	input, most := []byte(letters(100)), 0
	for range 100 {
		cut := packets(input)
		if most = max(most, len(cut)); !bytes.Equal(bytes.Join(cut, nil), input) {
			t.Fatalf("%q", cut)
		}
	}
	if most < 2 {
		t.Error("no input is cut")
	}
}

func TestStoriesReachTheirLimits(t *testing.T) {
	need.Long(t)
	var size, steps int
	for _, s := range someStories() {
		for _, k := range s.keys {
			size = max(size, k.len())
		}
		for _, pipeline := range s.pipelinesOf(1) {
			steps = max(steps, len(pipeline))
		}
		if s.setup.profile == dynamo && !s.hasOneClient() {
			t.Fatalf("several clients in sloppy mode: %v", s)
		}
	}
	if size != 20_000 || steps != 500 {
		t.Errorf("up to %d elements, and pipelines of %d steps", size, steps)
	}
}
