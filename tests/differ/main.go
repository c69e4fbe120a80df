// Command differ looks for answers of a cluster that one Redis could not give. `make differ` runs it.
//
// It starts one cluster after another (setup.go), and takes each through some conditions (conditions.go). It draws
// stories: the states of up to three keys, and steps for up to three clients at different nodes. The commands and
// their arguments come from the server's table (table.go, draw_call.go). Each step has a spelling (spell.go), and
// each key a state (keys.go).
//
// After a story it reads all data. Package linear then searches for an order of the requests that is consistent with
// real time and with each pipeline, and in which a real Redis gives the same replies (judge.go). That order must
// explain the messages of a subscriber too (messages.go). A request with an unknown outcome may or may not be part of
// it. excuses.go has the differences that the manual states.
//
// A lone node judges the types of modules. Kvrocks first judges the Bloom filters of that node (filters.go).
//
// Errors of the cluster, hints and recoveries need a fault that explains them (faults.go). Reads must store nothing
// (weigh.go).
//
// At the first difference it shrinks the story, prints it with the command that repeats it, and exits with 1. The
// seed decides the clusters and their stories, but not their timing.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"kvstore/tests/lab"
)

const (
	// phase is how long a cluster stays in a condition, after the first tour. It exceeds aftermath.
	phase = 8 * time.Second
	// shrinkWithin limits the search for a shorter story, and shrinkPatience each of its steps.
	shrinkWithin, shrinkPatience = 90 * time.Second, 15 * time.Second
)

// search is a run of the command.
type search struct {
	programs map[string]string // by build
	kvrocks  string            // its program, or ""
	dir      string
	seed     uint64
	end      time.Time
	goesOn   bool // after a difference
	redis    *judge
	modules  *judge
	tally    tally
}

func main() {
	var s search
	program := flag.String("kvstore", "./kvstore", "the program to test, built with invariants")
	releaseProgram := flag.String("release", "", "its release build; the default is the same program")
	redisProgram := flag.String("redis", "redis-server", "the program of Redis 8.8")
	flag.StringVar(&s.kvrocks, "kvrocks", "", "the program of Kvrocks, which judges Bloom filters")
	length := flag.Duration("for", time.Minute, "how long to run")
	only := flag.String("story", "", "repeat this story; without steps, draw stories for its cluster")
	flag.Uint64Var(&s.seed, "seed", uint64(time.Now().Unix()), "the seed of the clusters and stories")
	flag.BoolVar(&s.goesOn, "all", false, "go on after a difference, and list the kinds that were found")
	flag.Parse()
	s.programs = map[string]string{checked: *program, release: cmp.Or(*releaseProgram, *program)}
	var err error
	if s.dir, err = os.MkdirTemp("", "differ"); err == nil {
		fmt.Printf("seed %d, for %v\n", s.seed, *length)
		began := time.Now()
		s.end = began.Add(*length)
		err = s.run(*redisProgram, *only)
		fmt.Printf("after %.0f s, %v\n", time.Since(began).Seconds(), &s.tally)
	}
	if err = errors.Join(err, s.tally.verdict()); err != nil {
		fmt.Printf("FAIL: %v\nThe logs of the nodes are in %s.\n", err, s.dir)
		os.Exit(1)
	}
	os.RemoveAll(s.dir)
}

func (s *search) hasTime() bool { return time.Now().Before(s.end) }

func (s *search) run(redisProgram, only string) (err error) {
	if s.redis, err = startRedis(redisProgram, s.dir); err != nil {
		return err
	}
	defer s.redis.Kill()
	if s.modules, err = startLoneNode(s.programs[release], s.dir); err != nil {
		return err
	}
	defer s.modules.Kill()
	if only != "" {
		return s.repeat(only)
	}
	if s.kvrocks != "" {
		err = s.compareFilters()
	}
	for i := 0; err == nil && s.hasTime(); i++ {
		l := lifeOf(s.seed, i)
		err = s.onCluster(l.setup, i, func(t *trial) error { return t.explore(l) })
	}
	if err == nil {
		fmt.Println("commands without a successful call:", s.tally.neverSucceeded())
	}
	return err
}

// repeat runs one story again and again.
func (s *search) repeat(text string) error {
	only, err := parseStory(text)
	if err != nil {
		return err
	}
	return s.onCluster(only.setup, 0, func(t *trial) (err error) {
		next := func() ([]story, func() story) { return slices.Repeat([]story{only}, batch), nil }
		if d := newDrawer(only.setup); len(only.steps) == 0 {
			next = func() ([]story, func() story) { return d.round(only.cluster, t.condition != only.cluster) }
		}
		for err == nil && s.hasTime() {
			err = t.stay(only.cluster, phase, next)
		}
		return err
	})
}

// onCluster starts a cluster for a task, and shrinks what the task finds.
func (s *search) onCluster(with setup, number int, task func(*trial) error) error {
	fmt.Printf("%s %v\n", time.Now().Format(time.TimeOnly), with)
	dir := filepath.Join(s.dir, strconv.Itoa(number))
	c, err := startCluster(s.programs[with.build], dir, with)
	t := &trial{search: s, cluster: c, countWithin: lab.Patience / 2}
	if err == nil {
		err = task(t)
	}
	if d, differs := errors.AsType[*difference](err); differs && len(d.steps) > 0 {
		err = t.shrink(d)
	}
	if err = errors.Join(err, c.close()); err != nil {
		return fmt.Errorf("%w\n\n%v: %s", err, with, with.choices())
	}
	return nil
}

// explore draws stories, and takes the cluster through its conditions.
func (t *trial) explore(l life) error {
	d := newDrawer(l.setup)
	for _, v := range l.visits {
		next := func() ([]story, func() story) { return d.round(v.condition, t.condition != v.condition) }
		if err := t.stay(v.condition, v.length, next); err != nil {
			return err
		}
	}
	return nil
}

// stay runs rounds of stories in a condition: at least one, unless the search is over. The first round enters it.
func (t *trial) stay(in condition, length time.Duration, next func() ([]story, func() story)) error {
	if !t.hasTime() {
		return nil
	}
	err := t.leave()
	fmt.Printf("%s   %s\n", time.Now().Format(time.TimeOnly), in)
	for since := time.Now(); err == nil; {
		if err = t.tryAll(next()); time.Since(since) >= length || !t.hasTime() || in == filling && t.isFilled() {
			break
		}
	}
	return err
}

func (t *trial) shrink(d *difference) *difference {
	fmt.Printf("a difference: %v\n\nshrinking it\n", d)
	if t.countWithin = 0; errors.Is(d.cause, errMiscount) {
		t.countWithin, t.startsEmpty = countedIn, true
	}
	t.end = time.Now().Add(shrinkWithin)
	shrunk := shrink(d, shrinkWithin, shrinkPatience, func(stories []story) error { return t.tryAll(stories, nil) })
	if shrunk == d {
		fmt.Println("No shorter story shows it. It may be a rare race, or the result of an earlier story.")
	}
	return shrunk
}
