package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvstore/tests/linear"
	"kvstore/tests/need"
)

var strictSeeds = flag.Int("strict", 1, "how many seeds TestStrict runs")

// simulateStrict runs a configuration in a synctest bubble, and checks the history that run returns.
func simulateStrict(t *testing.T, c Config, run func(*strictRun) []*linear.Op) (s *strictRun) {
	var history []*linear.Op
	inBubble(t, c, func(_ *testing.T, c Config) {
		s = newStrictRun(c, strictWorkload(rand.New(rand.NewPCG(c.Seed, 5))))
		history = run(s)
	})
	if err := linear.Check(history, s.bounds); err != nil {
		s.failures = append(s.failures, Violation{"strict", err.Error()})
	}
	return s
}

// report fails the test for each violation, and writes the story to a file.
func (s *strictRun) report(t *testing.T) {
	t.Helper()
	t.Logf("%d machines, N=%d: %s", s.c.Machines, s.c.N, s.result(nil).Summary())
	for _, v := range s.failures {
		t.Error(v)
	}
	if s.failed() {
		name := filepath.Join(os.TempDir(), fmt.Sprintf("kvstore-strict-%d.txt", s.c.Seed))
		if err := os.WriteFile(name, []byte(strings.Join(s.story, "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
		t.Logf("the story is in %s", name)
	}
}

// TestStrict checks every reply on strict keys under all faults; see package linear.
func TestStrict(t *testing.T) {
	need.MoreSeeds(t)
	limitGC(t)
	p := progress{began: time.Now(), seeds: *strictSeeds}
	var outcomes [3]int
	for seed := *fromSeed; p.done < p.seeds; seed += *stride {
		c := strictConfig(seed)
		c.mayDouble(*doubles)
		ok := t.Run(fmt.Sprint(seed, " ", c.Profile), func(t *testing.T) {
			repeatWith(t, fmt.Sprint("-strict=1 -seed=", seed))
			s := simulateStrict(t, c, (*strictRun).run)
			s.report(t)
			for _, sent := range s.commands {
				outcomes[sent.Outcome]++
			}
		})
		if line := p.seedDone(seed, ok, time.Now()); line != "" {
			fmt.Fprintln(os.Stderr, line)
		}
	}
	fmt.Fprintf(os.Stderr, "%s; commands: %d acknowledged, %d unknown, %d refused\n", p.end(time.Now()), outcomes[Acknowledged], outcomes[Unknown], outcomes[Refused])
	if p.seeds >= len(strictProfiles()) && 2*outcomes[Acknowledged] < outcomes[Unknown]+outcomes[Refused] {
		t.Error("less than a third of the commands were acknowledged, so the runs prove little")
	}
}

// Once a leader has swept its partition, every strict write takes one round trip. Otherwise TestStrict
// would check only the slow path. How many writes come before that depends on the scheduler.
func TestStrictWritesTakeOneRoundTrip(t *testing.T) {
	c := strictConfig(0)
	c.Partitions, c.Plan.Strikes = 1, nil // so the first write begins the only term
	simulateStrict(t, c, func(s *strictRun) []*linear.Op {
		defer s.close()
		if !s.form() || !s.converge() {
			return nil
		}
		count := func() (writes, readFirst uint64) {
			for _, m := range s.machines {
				writes += m.up().Coordination.Metrics.StrictWrites.Load()
				readFirst += m.up().Coordination.Metrics.StrictCollects.Load()
			}
			return writes, readFirst
		}
		s.allow(0, 50)
		s.runFor(2 * time.Second)
		early, earlyReadFirst := count()
		s.allow(0, 1000)
		s.runPlan()
		if writes, readFirst := count(); writes-early < 100 || readFirst != earlyReadFirst {
			t.Errorf("%d of %d writes have read a majority first", readFirst-earlyReadFirst, writes-early)
		}
		s.recordReplies()
		return s.load.History()
	}).report(t)
}
