// Command differ looks for answers of a strict cluster that one Redis could not give. `make differ` runs it.
//
// It draws a story: the states of up to three keys, and a few steps for up to three clients at different nodes. The
// commands and their arguments come from the server's table (table.go, draw_call.go). Each step has a spelling
// (spell.go), each key a state (keys.go), and the cluster a condition (cluster.go).
//
// After the run it reads all data. Package linear then searches for an order of the requests that is consistent with
// real time and with the order of each pipeline, and in which a real Redis gives the same replies (redis.go). A request with an unknown outcome may or may
// not be part of that order. excuses.go has the differences that the manual states.
//
// At the first difference it shrinks the story, prints it with the command that repeats it, and exits with 1. The
// seed decides the stories, but not their timing.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"time"

	"kvstore/tests/lab"
)

const (
	// phase is how long the cluster stays in a condition.
	phase = 6 * time.Second
	// shrinkWithin limits the search for a shorter story, and shrinkPatience each of its steps.
	shrinkWithin, shrinkPatience = 90 * time.Second, 15 * time.Second
)

func main() {
	program := flag.String("kvstore", "./kvstore", "the program to test")
	redisProgram := flag.String("redis", "redis-server", "the program of Redis 8.8")
	length := flag.Duration("for", time.Minute, "how long to run")
	seed := flag.Uint64("seed", uint64(time.Now().Unix()), "the seed of the stories")
	only := flag.String("story", "", "repeat this story, instead of drawing any")
	flag.Parse()
	dir, err := os.MkdirTemp("", "differ")
	if err == nil {
		fmt.Printf("seed %d, for %v\n", *seed, *length)
		err = compare(*program, *redisProgram, dir, func(t *trial) error {
			if *only != "" {
				return t.repeatUntil(*only, time.Now().Add(*length))
			}
			return t.explore(newDrawer(*seed), time.Now().Add(*length))
		})
	}
	if err != nil {
		fmt.Printf("FAIL: %v\nThe logs of the nodes are in %s.\n", err, dir)
		os.Exit(1)
	}
	os.RemoveAll(dir)
}

// compare starts the servers for a search, and shrinks what it finds.
func compare(program, redisProgram, dir string, search func(*trial) error) error {
	r, err := startRedis(redisProgram, dir)
	if err != nil {
		return err
	}
	defer r.Kill()
	c, err := startCluster(program, dir)
	defer c.close()
	if err != nil {
		return err
	}
	t, began := &trial{cluster: c, redis: r, countWithin: lab.Patience / 2}, time.Now()
	err = search(t)
	fmt.Printf("after %.0f s, %v\n", time.Since(began).Seconds(), &t.tally)
	d, differs := errors.AsType[*difference](err)
	if !differs {
		if err == nil && t.tally.requests == 0 {
			err = errors.New("no story has run")
		}
		return err
	}
	fmt.Printf("a difference: %v\n\nshrinking it\n", d)
	if t.countWithin = 0; errors.Is(d.cause, errMiscount) {
		t.countWithin, t.startsEmpty = 2*ripensIn, true
	}
	shrunk := shrink(d, shrinkWithin, shrinkPatience, func(stories []story) error { return t.tryAll(stories, nil) })
	if shrunk == d {
		fmt.Println("No shorter story shows it. It may be a rare race, or the result of an earlier story.")
	}
	return fmt.Errorf("%w\n\nSTORY='%v' make differ", shrunk, shrunk.story)
}

// repeatUntil runs one story again and again.
func (t *trial) repeatUntil(text string, end time.Time) error {
	s, err := parseStory(text)
	for err == nil && time.Now().Before(end) {
		err = t.enter(s.cluster)
		for since := time.Now(); err == nil && time.Since(since) < phase && t.isAsWanted(); {
			err = t.tryAll(slices.Repeat([]story{s}, batch), nil)
		}
	}
	return err
}

// explore draws stories, and takes the cluster through its conditions.
func (t *trial) explore(d *drawer, end time.Time) (err error) {
	// A node that was down returns once with an empty disk, and once with its old one.
	order := []condition{idle, busy, down, filling, paused, idle, down}
	for i := 0; err == nil && time.Now().Before(end); i++ {
		err = t.enter(order[i%len(order)])
		for since := time.Now(); err == nil && time.Since(since) < phase && time.Now().Before(end) && t.isAsWanted(); {
			err = t.round(d)
		}
	}
	if err == nil {
		fmt.Println("commands without a successful call:", t.tally.neverSucceeded())
	}
	return err
}

// round runs a batch of stories whose keys wait, and others meanwhile. FLUSHALL comes last, when no keys wait.
func (t *trial) round(d *drawer) error {
	draw := func(from ...string) story {
		s := d.story(t.condition, from)
		if d.oneIn(8) {
			return d.withFlush(s, "flushdb")
		}
		return s
	}
	var stories []story
	for range batch - 1 {
		stories = append(stories, draw(expired, expired, expired, lapsed, onDisk, onDisk, present))
	}
	stories = append(stories, d.withFlush(d.story(t.condition, states), "flushall"))
	return t.tryAll(stories, func() story {
		if d.oneIn(4) {
			return d.crossing(t.condition)
		}
		return draw(present, present, present, present, present, present, volatile, volatile, deleted, flushed)
	})
}
