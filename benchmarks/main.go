//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
)

// allParts are the values of -only.
const allParts = "headline, types, one, three, copies, application, tail, strict, programs, jobs, bullmq, json, filters, batches, loops, tls, client, hot, pipeline, suite, steady, large, memory, overload, scale, capacity, ways, pgo"

// roundsOf returns the number of rounds for a value of -only.
func roundsOf(part string) int {
	switch part {
	case "application", "filters", "batches":
		return 3
	case "capacity":
		return capacityRounds
	}
	return 5
}

// options are the flags, and the sizes that follow from them.
type options struct {
	rounds   int
	short    bool
	only     string
	memory   bool
	program  string // kvstore, built
	against  string
	publish  bool
	match    *regexp.Regexp // of the workloads to measure
	delay    time.Duration  // between nodes, in each direction
	csv      string
	profiles string
	dir      string

	keys       int           // in the key space that runs draw from
	routedKeys int           // the same for each slot: redis-benchmark --cluster puts the slot into the key
	runTime    time.Duration // intended length of a run
}

// bench is one run of the program.
type bench struct {
	options
	dir           string          // of the data
	kvrocks       string          // its name and version; "" if it is not installed
	machine       strings.Builder // its description
	out, progress io.Writer
	comparisons   []*comparison
	roundTrip     time.Duration // between the servers of the part application, as measured
}

func main() { harness.Main("benchmarks", run) }

func parse(args []string, stderr io.Writer) (options, error) {
	o := options{keys: 1_000_000, routedKeys: 20, runTime: 1800 * time.Millisecond, match: regexp.MustCompile("")}
	f := flag.NewFlagSet("benchmarks", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.IntVar(&o.rounds, "rounds", 0, "runs per `target` and workload (default 5, 3 with -only application, filters or batches, 20 with capacity, or 2 with -short)")
	f.BoolVar(&o.short, "short", false, "shorter runs on fewer keys, for a quick look; the figures are too noisy to quote")
	f.StringVar(&o.only, "only", "", "measure one `part`: "+allParts)
	f.Func("match", "measure only the workloads that match `regexp`, such as 'POP.* -P 16'", func(text string) (err error) {
		o.match, err = regexp.Compile(text)
		return err
	})
	f.DurationVar(&o.delay, "delay", 0, "`time` that a message takes between two nodes, or a master and its replica (default 10ms for hot, 500us for application)")
	f.BoolVar(&o.memory, "memory", false, "also load 10 million keys, and show resident memory and the start after kill -9")
	f.StringVar(&o.program, "program", "", "measure the executable `file` instead of building the working tree")
	f.StringVar(&o.against, "against", "", "compare with another build of kvstore, the executable `file`, instead of Redis")
	f.BoolVar(&o.publish, "publish", false, "write the results into the pages; the parts are "+strings.Join(publishedParts, ", ")+", or with -only one of them, capacity or ways")
	f.StringVar(&o.csv, "csv", "", "write every run to `file`")
	f.StringVar(&o.profiles, "profile", "", "write profiles of the kvstore nodes, one run of each workload, to `directory`")
	f.StringVar(&o.dir, "dir", "", "put the data into a temporary directory under `directory`")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if o.publish {
		o.runTime = time.Second
	}
	if o.short {
		o.keys, o.routedKeys, o.runTime = 200_000, 4, 600*time.Millisecond
	}
	if o.only == "hot" && o.delay == 0 {
		o.delay = 10 * time.Millisecond
	}
	if o.rounds == 0 {
		o.rounds = roundsOf(o.only)
		if o.short {
			o.rounds = 2
		}
	}
	switch {
	case f.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q", f.Arg(0))
	case o.delay < 0:
		return o, fmt.Errorf("-delay = %v: allowed are 0 and more", o.delay)
	case o.rounds < 1:
		return o, fmt.Errorf("-rounds = %d: allowed are 1 and more", o.rounds)
	case o.only != "" && !slices.Contains(strings.Split(allParts, ", "), o.only):
		return o, fmt.Errorf("-only = %q: allowed are %s", o.only, allParts)
	case o.only == "pgo" && o.profiles == "":
		return o, errors.New("-only pgo needs -profile")
	case o.publish && !o.isPublishable():
		return o, fmt.Errorf("-publish goes with -only %s, capacity or ways, but not with other parts, -against, -delay, -match or -short", strings.Join(publishedParts, ", "))
	case o.against != "" && (o.memory || o.only != "" && o.only != "one" && o.only != "three"):
		return o, errors.New("-against compares the parts one and three only")
	case o.publish:
		return o, publish.CheckRounds(o.rounds)
	}
	return o, nil
}

// isPublishable reports whether the options measure what the pages describe.
func (o options) isPublishable() bool {
	whole := slices.Contains(append([]string{"", "capacity", "ways"}, publishedParts...), o.only) && o.match.String() == ""
	usual := o.against == "" && o.delay == 0
	return whole && usual && !o.short
}

// parts returns the parts to measure, by the names that -only takes.
func (o options) parts() []string {
	switch {
	case o.only != "":
		return []string{o.only}
	case o.publish:
		return publishedParts
	case o.memory:
		return []string{"one", "three", "programs", "jobs", "json", "loops", "tls", "client", "suite", "memory"}
	case o.against != "":
		return []string{"one", "three"}
	}
	return []string{"one", "three", "programs", "jobs", "json", "loops", "tls", "client", "suite"}
}

func run(ctx context.Context, args []string, out, progress io.Writer) error {
	o, err := parse(args, progress)
	if err != nil {
		return err
	}
	started := time.Now()
	err = harness.WithDir(ctx, o.dir, func(dir string) error {
		b := &bench{options: o, dir: dir, out: out, progress: progress}
		err := b.all(ctx)
		if o.csv != "" && len(b.comparisons) > 0 {
			err = errors.Join(err, writeCSV(o.csv, b.comparisons))
		}
		return err
	})
	if err == nil {
		fmt.Fprintf(out, "\n%.0f s\n", time.Since(started).Seconds())
	}
	return err
}

func (b *bench) all(ctx context.Context) (err error) {
	b.kvrocks = harness.KvrocksVersion(ctx)
	if b.publish {
		if err := b.checkPublishable(); err != nil {
			return err
		}
	}
	if b.only == "capacity" {
		if err := harness.CheckQuotas(); err != nil {
			return err
		}
	}
	switch {
	case b.program != "":
	case b.only == "ways":
		b.program, err = harness.BuildWith(ctx, b.dir, "-tags=vary")
	default:
		b.program, err = harness.Build(ctx, b.dir)
	}
	if err == nil && b.publish {
		err = harness.AwaitIdle(ctx, b.progress)
	}
	if err != nil {
		return err
	}
	harness.DescribeMachine(ctx, io.MultiWriter(b.out, &b.machine), b.dir, harness.RedisVersion(ctx)+", "+cmp.Or(b.kvrocks, "no Kvrocks"))
	for _, part := range b.parts() {
		earlier := len(b.comparisons)
		switch {
		case part == "headline":
			err = b.part(ctx, "strings", b.startEqualCopies)
		case part == "types":
			err = b.partOf(ctx, "types", b.startSizes, typeStages())
		case part == "copies":
			err = b.partOf(ctx, "three copies", b.startCopies, copyStages())
		case part == "application":
			err = b.application(ctx)
		case part == "capacity":
			err = b.capacity(ctx)
		case part == "ways":
			err = b.ways(ctx)
		case part == "pgo":
			err = b.profileForCompiler(ctx)
		case part == "tail":
			err = b.tail(ctx)
		case part == "scale":
			err = b.scale(ctx)
		case part == "memory":
			err = b.memory(ctx)
		case part == "programs":
			err = b.partOf(ctx, "programs", b.startSizes, programStages())
		case part == "jobs":
			err = b.partOf(ctx, "job queue", b.startPrimaries, []stage{{workloads: []workload{{"jobs", 1}, {"jobs, hash tag", 1}}}})
		case part == "bullmq":
			err = b.bullMQ(ctx)
		case part == "json":
			err = b.partOf(ctx, "json", b.startWithModules, documentStages())
		case part == "filters":
			err = b.filters(ctx)
		case part == "batches":
			err = b.filterBatches(ctx)
		case part == "loops", part == "tls", part == "client":
			err = b.setups(ctx, part)
		case part == "hot":
			err = b.hotKeys(ctx)
		case part == "strict":
			err = b.part(ctx, "modes, three nodes", b.startModes)
		case part == "pipeline":
			err = b.longPipeline(ctx)
		case part == "suite":
			err = b.suite(ctx)
		case part == "steady":
			err = b.steady(ctx)
		case part == "large":
			err = b.large(ctx)
		case part == "overload":
			err = b.overload(ctx)
		case part == "one" && b.against == "":
			err = b.part(ctx, "one node", b.startPair)
		case part == "one":
			err = b.part(ctx, "one node", b.startBuilds(1, false))
		case b.against == "":
			err = b.part(ctx, "three nodes", b.startClusters)
		default:
			if err = b.part(ctx, "three nodes, all clients at one", b.startBuilds(3, false)); err == nil {
				err = b.part(ctx, "three nodes, routed", b.startBuilds(3, true))
			}
		}
		if err == nil && b.publish {
			err = b.writePages(part, b.comparisons[earlier:])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// say prints a line about the progress.
func (b *bench) say(format string, args ...any) { fmt.Fprintf(b.progress, "# "+format+"\n", args...) }
