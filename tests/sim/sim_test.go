package sim

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"kvstore/tests/need"
)

var (
	seeds    = flag.Int("seeds", 1, "how many seeds to run")
	fromSeed = flag.Uint64("seed", 1, "the first seed")
	stride   = flag.Uint64("stride", 1, "distance between seeds; lets several processes share them")
	only     = flag.String("profile", "", "run only seeds of this profile")
	logFile  = flag.String("log", "", "a file for the logs of the nodes")
	doubles  = flag.Bool("double", false, "double the partitions in every run, instead of a quarter")
	redis    = flag.Bool("redis", false, "use the profile redis in every run that can, instead of an eighth")
	stepping = flag.Bool("clocks", false, "step all clocks in every run that can, instead of an eighth")
	caches   = flag.Bool("protect", false, "put a full cache beside the protected keys of every run that can, instead of an eighth of the short ones")
	filters  = flag.Bool("filters", false, "use Bloom filters in every run that can, instead of a quarter")
	shrinks  = flag.Int("shrink", 40, "how many runs may be used to shrink a failure")

	// These flags select what a shrunk run keeps of its seed's run.
	strikes = flag.String("strikes", "", "only these faults of the plan, by number; none: no fault")
	length  = flag.Duration("length", 0, "a shorter run")
	ops     = flag.Int("ops", 0, "fewer operations")
	clients = flag.Int("clients", 0, "fewer clients")
	keys    = flag.String("keys", "", "work on these keys only")
)

// configured returns the configuration of a seed, as shortened by the flags.
func configured(t *testing.T, seed uint64) Config {
	c := FromSeed(seed)
	c.mayDouble(*doubles)
	c.mayUseRedis(*redis)
	c.mayAddFilters(*filters)
	c.mayAddCache(*caches)
	c.mayStepClocks(*stepping)
	c.GatherFor = [...]time.Duration{0, 2, 6, 10, 20}[seed%5] * time.Millisecond
	c.MaxUnderWay = [...]int{0, 0, 256, 32}[seed/5%4] // so that clients wait for their turns under faults too
	if *strikes != "" {
		var numbers []int
		for s := range strings.SplitSeq(*strikes, ",") {
			if n, err := strconv.Atoi(s); err == nil {
				numbers = append(numbers, n)
			} else if s != "none" {
				t.Fatal(err)
			}
		}
		c.Plan = c.Plan.keep(numbers)
	}
	if *length > 0 {
		c.Plan.Length = *length
	}
	if *ops > 0 {
		c.Ops = *ops
	}
	if *clients > 0 {
		*c.clients() = *clients
	}
	for i := range c.Keys {
		c.Keys[i].Idle = *keys != "" && !slices.Contains(strings.Split(*keys, ","), c.Keys[i].Name)
	}
	return c
}

// simulate runs a configuration in a synctest bubble.
func simulate(t *testing.T, c Config) *Result {
	t.Helper()
	return simulateBy(t, c, Run)
}

// simulateBy is simulate with another function in the place of Run.
func simulateBy(t *testing.T, c Config, run func(Config) *Result) (r *Result) {
	t.Helper()
	inBubble(t, c, func(_ *testing.T, c Config) { r = run(c) })
	return r
}

// inBubble runs a function in a synctest bubble whose chance comes from the seed. Every run begins here.
func inBubble(t *testing.T, c Config, run func(*testing.T, Config)) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	cryptotest.SetGlobalRandom(t, c.Seed)
	if *logFile != "" {
		f, err := os.Create(*logFile)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		c.Log = f
	}
	explainFailure(t)
	defer varyThresholds(t, c.Seed)()
	varyLog(t, &c)
	collectGarbage()
	defer replay(c.Seed)()
	synctest.Test(t, func(t *testing.T) { run(t, c) })
}

// report fails the test for each violation and writes the story to a file.
func report(t *testing.T, r *Result) {
	t.Helper()
	t.Log(r.Summary())
	bad := r.Verify()
	if len(bad) == 0 {
		return
	}
	name := filepath.Join(os.TempDir(), fmt.Sprintf("kvstore-sim-%d.txt", r.Config.Seed))
	story := strings.Join(r.Story, "\n") + "\n"
	for _, v := range bad {
		t.Error(v)
		story += v.String() + "\n"
	}
	if err := os.WriteFile(name, []byte(story), 0o644); err != nil {
		t.Error(err)
	}
	t.Errorf("the story is in %s", name)
}

// shrinkFailure shrinks a failing run.
func shrinkFailure(t *testing.T, r *Result) *Result {
	bad := r.Verify()
	if len(bad) == 0 || *shrinks == 0 {
		return r
	}
	began := time.Now()
	least := Shrink(r.Config, *shrinks, func(c Config) bool {
		smaller := simulate(t, c)
		same := slices.ContainsFunc(smaller.Verify(), func(v Violation) bool { return v.Invariant == bad[0].Invariant })
		if same {
			r = smaller
		}
		return same
	})
	t.Logf("the failure was shrunk in %v", time.Since(began).Round(time.Second))
	repeatWith(t, least.Flags())
	for _, s := range least.Plan.Strikes {
		t.Log(s)
	}
	return r
}

// The garbage collector runs between seeds once the heap exceeds gcThreshold, and during a seed
// only if it exceeds heapLimit.
const gcThreshold, heapLimit = 48 << 20, 640 << 20

// collectGarbage collects the garbage of earlier seeds.
func collectGarbage() {
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	if metrics.Read(heap); heap[0].Value.Uint64() > gcThreshold {
		runtime.GC()
	}
}

// limitGC disables regular garbage collection in a test and its subtests, and leaves it to
// collectGarbage. Little of what a seed allocates stays alive, and regular collections take a tenth
// of its time.
func limitGC(t *testing.T) {
	percent, limit := debug.SetGCPercent(-1), debug.SetMemoryLimit(heapLimit)
	t.Cleanup(func() {
		debug.SetGCPercent(percent)
		debug.SetMemoryLimit(limit)
	})
}

// TestSim runs seeds and checks every invariant.
func TestSim(t *testing.T) {
	need.Long(t)
	need.MoreSeeds(t)
	limitGC(t)
	p, gathered := progress{began: time.Now(), seeds: *seeds}, 0
	values, sectors, outages, fills := 0, 0, 0, 0
	for seed := *fromSeed; p.done < p.seeds; seed += *stride {
		ok := true
		if c := configured(t, seed); *only == "" || c.Profile == *only {
			ok = t.Run(fmt.Sprintf("%d %s", seed, c.Profile), func(t *testing.T) {
				repeatWith(t, c.Flags())
				r := simulate(t, c)
				gathered += int(min(r.Metrics["gathered"], 1))
				values += int(min(r.Metrics[RotValues.String()], 1))
				sectors += int(min(r.Metrics[BadSector.String()], 1))
				outages += int(min(r.Metrics[DeviceOutage.String()], 1))
				fills += int(min(r.Metrics[RotBesideFill.String()], 1))
				report(t, shrinkFailure(t, r))
			})
		}
		if line := p.seedDone(seed, ok, time.Now()); line != "" {
			fmt.Fprintln(os.Stderr, line)
		}
	}
	if *seeds > 1 {
		fmt.Fprintf(os.Stderr, "%s; %d with gathered writes, %d with damaged value tables, %d with bad sectors, %d with outages of devices, %d with damage beside a fill\n",
			p.end(time.Now()), gathered, values, sectors, outages, fills)
	}
}
