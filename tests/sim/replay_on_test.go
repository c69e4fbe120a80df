//go:build replay

package sim

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
)

// exact says that runs depend on their seed only.
const exact = true

var (
	interleaving = flag.Uint64("interleaving", 0, "selects another order of goroutines for the same schedule")
	yieldEvery   = flag.Int("yields", -1, "a node's goroutine yields at one in this many operations on a lock; 0: never; -1: the seed decides")
	printOnly    = flag.Bool("fingerprints", false, "TestReplay only prints the fingerprint of each seed")
)

// replay makes the Go runtime take its choices from the seed, until stop is called. No garbage is
// collected meanwhile, because that would reorder goroutines and empty pools.
func replay(seed uint64) (stop func()) {
	seed ^= *interleaving << 32
	every := *yieldEvery
	if every < 0 {
		every = [...]int{0, 4, 16, 64}[rand.New(rand.NewPCG(seed, 7)).IntN(4)]
	}
	percent, limit := debug.SetGCPercent(-1), debug.SetMemoryLimit(math.MaxInt64)
	runtime.GC() // ends a collection that is under way
	startReplay(seed, uint32(every))
	return func() {
		stopReplay()
		debug.SetGCPercent(percent)
		debug.SetMemoryLimit(limit)
	}
}

// fingerprint covers the story, every operation with its times and reply, the counters and the disks.
func fingerprint(r *Result) string {
	h := sha256.New()
	fmt.Fprintln(h, r.Story, r.History, r.Commands, r.Metrics, r.Disks, r.Ended)
	return fmt.Sprintf("%x", h.Sum(nil)[:6])
}

// TestReplay checks that a seed runs alike after other seeds, and alone in a new process. The command
// that a failure prints relies on that.
func TestReplay(t *testing.T) {
	need.Machine(t, "the runtime of tests/sim/replay")
	count := uint64(len(profiles()))
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "seeds" {
			count = uint64(*seeds)
		}
	})
	for i := range count {
		c := configured(t, *fromSeed+i**stride)
		line := fmt.Sprintf("%d %s: %s\n", c.Seed, c.Profile, fingerprint(simulate(t, c)))
		if *printOnly {
			fmt.Print(line)
			continue
		}
		alone, err := exec.Command(os.Args[0], append(setFlags("seed", "seeds"), "-test.run=^TestReplay$", "-fingerprints", "-seeds=1", fmt.Sprint("-seed=", c.Seed))...).CombinedOutput()
		if t.Log(strings.TrimSpace(line)); err != nil || !strings.Contains(string(alone), line) {
			t.Errorf("the runs differ (%v):\n%s%s", err, line, alone)
		}
	}
}

// A node that ends cancels the contexts of all its calls, and so wakes their goroutines.
func TestContextsEndInTheOrderOfTheirAge(t *testing.T) {
	need.Machine(t, "the runtime of tests/sim/replay")
	parent, cancel := context.WithCancel(t.Context())
	ended := make(chan int, 1000) // more than the local run queue holds
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer replay(1)()
	for i := range cap(ended) {
		context.AfterFunc(parent, func() { ended <- i })
	}
	cancel()
	var order []int
	for range cap(ended) {
		order = append(order, <-ended)
	}
	if !slices.IsSorted(order) {
		t.Errorf("the contexts end in the order %v", order)
	}
}
