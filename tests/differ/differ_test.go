package main

import (
	"bufio"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/server/command"
	"kvstore/tests/lab"
	"kvstore/tests/linear"
	"kvstore/tests/need"
)

func someStories() (stories []story) {
	for i := range len(tour) + len(shapes) {
		l := lifeOf(1, i)
		d := newDrawer(l.setup)
		for _, v := range l.visits {
			some, meanwhile := d.round(v.condition, true)
			stories = append(stories, some...)
			for range batch {
				stories = append(stories, meanwhile())
			}
		}
	}
	return stories
}

func TestEachCommandIsDrawnOrLeftOut(t *testing.T) {
	need.Long(t)
	sent, reasons := map[string]bool{}, maps.Clone(leftOut)
	for _, s := range someStories() {
		for _, st := range s.steps {
			calls := st.request("k")
			calls[0] = slices.Concat(spellings[st.spelling].wrapper, calls[0])
			for _, args := range slices.Concat(calls, st.calls) {
				c := commandOf(args)
				if c == nil {
					t.Fatalf("%q is no call", args)
				}
				sent[c.FullName()] = true
			}
		}
	}
	for i := range table.Len() {
		c := table.ByIndex(i)
		if delete(reasons, leftOutAs(c)); usesData(c) && sent[c.FullName()] == (leftOutAs(c) != "") {
			t.Errorf("%s: drawn: %v, left out as %q", c.FullName(), sent[c.FullName()], leftOutAs(c))
		}
	}
	if len(reasons) > 0 {
		t.Errorf("no command is left out as %v", reasons)
	}
}

func TestANewCommandNeedsNoForms(t *testing.T) {
	novel := *table.Lookup([]byte("get"))
	novel.Args = []command.Arg{{Name: "k", Type: command.ArgKey}, {Name: "novelty", Type: command.ArgInteger, Token: "NEW"}}
	d := newDrawer(setup{})
	d.Keys = []string{"@0"}
	if args := d.drawCall(&novel); len(args) != 4 || args[1] != "@0" || args[2] != "NEW" || strings.Trim(args[3], "-0123456789") != "" {
		t.Errorf("drawn as %q", args)
	}
}

func TestEachExcuseIsInTheManual(t *testing.T) {
	pages, _ := filepath.Glob("../../docs/use/*.md") // fails only for a bad pattern
	var manual []byte
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		manual = append(manual, text...)
	}
	source, err := os.ReadFile("excuses.go")
	if n := strings.Count(string(source), " excuse = "); err != nil || n != len(excuses) {
		t.Errorf("%d excuses are declared, and %d listed; %v", n, len(excuses), err)
	}
	for _, e := range excuses {
		if n := strings.Count(string(manual), string(e)); n != 1 {
			t.Errorf("%d passages of the manual say %q", n, e)
		}
	}
}

func TestThePrintedStoryIsTheStory(t *testing.T) {
	need.Long(t)
	for _, s := range someStories() {
		read, err := parseStory(s.String())
		isSame := func(a, b step) bool {
			return a.spelling == b.spelling && a.follows == b.follows && a.givesUp == b.givesUp && slices.EqualFunc(a.calls, b.calls, slices.Equal)
		}
		if err != nil || read.String() != s.String() || !slices.EqualFunc(read.steps, s.steps, isSame) || strings.Contains(s.String(), "'") {
			t.Fatalf("%v\nis read as\n%v\n%v", s, read, err)
		}
	}
	for _, text := range []string{"setup redis 0 release 1", "setup redis 1 release 1 / cluster down", "cluster calm", "key @9 present small set", "4 plain GET @0", "1 plain GET @0 ; GET @1", "1 sung GET @0", "1"} {
		if _, err := parseStory(text); err == nil {
			t.Errorf("%q is a story", text)
		}
	}
}

func TestShrinkKeepsOnlyWhatMatters(t *testing.T) {
	s, err := parseStory("key @0 expired large hash / key @1 disk small set / 1 strict WATCH @0 / 2 plain DEL @1 / 1+ multi GET @1 ; INCR @0")
	if err != nil {
		t.Fatal(err)
	}
	runs := 0
	d := shrink(&difference{play: &play{story: s}}, time.Minute, 0, func(stories []story) error {
		runs++
		for _, s := range stories {
			if isRace := runs%2 == 0; isRace && s.hasKeyThatIs(expired) && s.has("WATCH") && s.has("INCR") {
				return &difference{play: &play{story: s}}
			}
		}
		return nil
	})
	if got := d.story.String(); got != "setup redis 3 invariants 0 / cluster idle / key @0 expired small hash / 1 plain WATCH @0 / 1 plain INCR @0" {
		t.Error(got)
	}
}

func TestComparisonOfReplies(t *testing.T) {
	read := func(lines string) lab.Reply {
		r, err := lab.ReadReply(bufio.NewReader(strings.NewReader(strings.ReplaceAll(lines, ",", "\r\n") + "\r\n")))
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	for _, c := range []struct {
		step, got, want string
		agree           bool
	}{
		{"plain GET k", "+1", "+2", false},
		{"plain GET k", "+1", ":1", false},
		{"plain GET k", "$0,", "$-1", false},
		{"plain GET k", "-ERR a", "-ERR b", true},
		{"plain GET k", "-ERR a", "-WRONGTYPE a", false},
		{"plain TTL k", ":20000", ":19990", true},
		{"plain TTL k", ":20000", ":40000", false},
		{"plain TTL k", ":-1", ":-2", false},
		{"plain LRANGE k 0 1", "*2,+a,+b", "*2,+b,+a", false},
		{"plain HGETALL k", "*4,+a,+1,+b,+2", "*4,+b,+2,+a,+1", true},
		{"plain HGETALL k", "*4,+a,+1,+b,+2", "*4,+a,+2,+b,+1", false},
		{"plain SCAN 0", "*2,+7,*0", "*2,+0,*1,+a", true},
		{"plain SCAN 0", "*2,+0,*0", "*2,+0,*1,+a", false},
		{"plain SCAN 0", "*2,+7,*1,+b", "*2,+0,*1,+a", false},
		{"plain KEYS *", "*1,+a", "*0", false},
		{"plain XPENDING k g - + 9", "*1,*4,+1-0,+c,:5,:1", "*1,*4,+1-0,+c,:9,:1", true},
		{"plain XPENDING k g - + 9", "*1,*4,+1-0,+c,:5,:1", "*1,*4,+1-0,+c,:5,:2", false},
		{"plain XINFO GROUPS k", "*1,*4,+name,+g,+lag,:1", "*1,*4,+name,+g,+lag,:2", true},
		{"plain XINFO GROUPS k", "*1,*4,+name,+g,+pending,:1", "*1,*4,+name,+g,+pending,:2", false},
		{"multi GET k", "*-1", "*1,$-1", false},
		{"multi SMEMBERS k ; GET j", "*2,*2,+a,+b,+1", "*2,*2,+b,+a,+1", true},
		{"multi SMEMBERS k ; GET j", "*2,*0,+1", "*2,*0,+2", false},
	} {
		s, _ := parseStory("1 " + c.step)
		if got := (comparison{}).ofStep(s.steps[0], read(c.got), read(c.want)); got != c.agree {
			t.Errorf("%s: %s and %s agree: %v", c.step, c.got, c.want, got)
		}
	}
}

func TestWatchIsExcusedOnlyBesideItsCause(t *testing.T) {
	at := func(call, end time.Duration, outcome linear.Outcome, text string) *request {
		return &request{Op: linear.Op{Call: call, Return: end, Outcome: outcome}, step: step{calls: [][]string{strings.Fields(text)}}}
	}
	const done = linear.Acknowledged
	exec := at(20, 21, done, "GET k")
	exec.watches = []*request{at(10, 11, done, "WATCH k")}
	for other, want := range map[*request]bool{
		at(12, 13, done, "XACK k g 1"): true, at(1, 2, linear.TimedOut, "XACK k g 1"): true, at(1, 2, done, "XACK k g 1"): false,
		at(22, 23, done, "XACK k g 1"): false, at(12, 13, done, "XACK j g 1"): false, at(12, 13, done, "SET k v"): false,
	} {
		if got := exec.watchesLoosely([]*request{exec, other}); got != want {
			t.Errorf("beside %v: %v", other, got)
		}
	}
}
