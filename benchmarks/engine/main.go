// Command engine compares the storage engine with other embedded engines.
//
//	go run . [-short] [-rounds N] [-engines LIST] [-workloads LIST] [-csv FILE]
//
// Run it in benchmarks/engine. That is a module of its own, so that kvstore does not depend on the
// other engines.
//
// # A run
//
// Each engine runs in a process of its own, which has its own processor time and memory. This
// process is the program itself, started again as a child (child.go, parent.go). A stage
// (stages.go) is a list of workloads (workload.go) on the same data, which is loaded once for each
// engine, with the same keys, values and options.
//
// The engines take turns in each round, so that other work on the machine disturbs all of them. The
// tables have the medians of the ratios within the rounds. An engine that fails or hangs is
// reported and left out of the rest of the workload. The program continues, and fails at its end.
//
// A child measures the latency of each operation as its caller sees it. It measures processor time,
// allocations and bytes written until its background work is done.
//
// Keys are those of the server: a uniform token of 8 bytes, the database, "key:%012d", and the
// kind. Values compress to a half. The engines sync their logs only in the durable workloads;
// package engines says what each promises.
//
// # The tables
//
// CPU, allocations and bytes written are for one operation. "stored" is the size of the files at
// the end. "memory" is the peak of resident memory. For engines that map their files (bbolt,
// Badger) it includes the page cache. In reopen the operations are the recovered records, and the
// longest stall is the time until the first read.
//
// A run over all keys that takes too long is cut short; its rate is that of the part it did. The
// summary has the median, least and largest ratio of the rounds. "(of 3)" marks an engine that had
// three rounds only, because the time of the workload was running out.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"kvstore/benchmarks/engine/internal/engines"
	"kvstore/benchmarks/harness"
)

// childFlag makes the program a child.
const childFlag = "-child"

type options struct {
	engines, workloads []string
	rounds             int
	keys, large        int
	time, limit        time.Duration
	csv, dir, profiles string
}

// bench is one run of the program.
type bench struct {
	options  options
	dir      string
	out      io.Writer
	runs     []run
	began    time.Time
	total    int // workloads
	done     int // workloads
	failures int // runs that an engine failed
}

// run is one measurement with its place in the tables.
type run struct {
	workload, engine string
	round            int
	measurement
}

func main() {
	if len(os.Args) == 2 && os.Args[1] == childFlag {
		if err := runChild(os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, "engine:", err)
			os.Exit(1)
		}
		return
	}
	harness.Main("engine", compare)
}

func parse(args []string, stderr io.Writer) (o options, err error) {
	f := flag.NewFlagSet("engine", flag.ContinueOnError)
	f.SetOutput(stderr)
	short := f.Bool("short", false, "one round of short runs on 200,000 keys, for a quick look; the figures are too noisy to quote")
	names := f.String("engines", strings.Join(engines.Names(), ","), "the engines to run, separated by commas")
	only := f.String("workloads", "", "the workloads to run, separated by commas (default all)")
	f.IntVar(&o.rounds, "rounds", 0, "runs of each workload (default 5, with -short 1)")
	f.IntVar(&o.keys, "keys", 0, "keys in the data (default 1,000,000, with -short 200,000)")
	f.IntVar(&o.large, "large", 0, "keys of 1 KB in the data that does not fit into the cache (default 500,000, with -short 200,000)")
	f.DurationVar(&o.time, "time", 0, "length of a run; a run over all keys may take three times as long (default 1s, with -short 0.5s)")
	f.DurationVar(&o.limit, "limit", 24*time.Minute, "time for the whole program, shared by the workloads: late workloads have fewer rounds")
	f.StringVar(&o.csv, "csv", "", "write every run to `file`")
	f.StringVar(&o.dir, "dir", "", "put the data into a temporary directory under `directory`")
	f.StringVar(&o.profiles, "profile", "", "write a CPU profile of every run into `directory`")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	orDefault(&o.rounds, 5, 1, *short)
	orDefault(&o.keys, 1_000_000, 200_000, *short)
	orDefault(&o.large, 500_000, 200_000, *short)
	orDefault(&o.time, time.Second, 500*time.Millisecond, *short)
	o.engines = strings.Split(*names, ",")
	if *only != "" {
		o.workloads = strings.Split(*only, ",")
	}
	switch {
	case f.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q", f.Arg(0))
	case o.rounds < 1 || o.keys < 1 || o.large < 1 || o.time <= 0:
		return o, errors.New("-rounds, -keys, -large and -time are 1 and more")
	}
	return o, engines.Check(o.engines)
}

func orDefault[T int | time.Duration](field *T, long, short T, isShort bool) {
	switch {
	case *field != 0:
	case isShort:
		*field = short
	default:
		*field = long
	}
}

func compare(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	list, err := chosen(stages(&o), o.workloads)
	if err != nil {
		return err
	}
	if o.profiles != "" {
		if err := os.MkdirAll(o.profiles, 0o755); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp(o.dir, "kvstore-engine-")
	if err != nil {
		return fmt.Errorf("make a directory for the data: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	b := &bench{options: o, dir: dir, out: stdout, began: time.Now()}
	fmt.Fprintf(stdout, "%s; %d rounds, %d keys, %v a run\n", b.began.UTC().Format("2006-01-02 15:04 UTC"), o.rounds, o.keys, o.time)
	harness.DescribeMachine(ctx, stdout, dir, strings.Join(rivals(), ", "))
	for i := range list {
		b.total += len(list[i].workloads)
	}
	for i := range list {
		if err = b.runStage(ctx, &list[i]); err != nil {
			break
		}
		b.done += len(list[i].workloads)
		b.printStage(&list[i])
	}
	if len(b.runs) > 0 {
		b.printSummary(list)
		if o.csv != "" {
			err = errors.Join(err, b.writeCSV())
		}
	}
	fmt.Fprintf(stdout, "\n%.0f s\n", time.Since(b.began).Seconds())
	if b.failures > 0 {
		err = errors.Join(err, fmt.Errorf("%d runs failed", b.failures))
	}
	return err
}

// rivals lists the other engines with the versions that this program was built with.
func rivals() (found []string) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return nil
	}
	for _, name := range engines.Names()[1:] {
		for _, m := range info.Deps {
			if strings.Contains(m.Path+"/", "/"+name+"/") {
				found = append(found, name+" "+m.Version)
			}
		}
	}
	return found
}

// late is the part of a workload's time after which only kvstore and its rival have more rounds.
const late = 0.75

// used returns how much of the time for the first done workloads has passed: 1 is all of it.
func (b *bench) used(done int) float64 {
	share := float64(done) / float64(max(b.total, 1))
	return float64(time.Since(b.began)) / (share * float64(b.options.limit))
}

// turns returns the engines of a round, in another order each time. Every engine has a first round.
// When most of the workload's time is used, only kvstore and its rival continue, because the aims
// need both. When all is used the workload ends. done counts the workloads up to and including this
// one.
func (b *bench) turns(round, done int) []string {
	turns := slices.Clone(b.options.engines)
	switch used := b.used(done); {
	case round == 0:
	case used > 1:
		return nil
	case used > late:
		turns = slices.DeleteFunc(turns, func(name string) bool { return name != engines.Ours && name != rival })
	}
	rand.New(rand.NewPCG(uint64(round), 0)).Shuffle(len(turns), func(i, j int) { turns[i], turns[j] = turns[j], turns[i] })
	return turns
}

func (b *bench) record(workload, engine string, round int, m measurement) {
	b.runs = append(b.runs, run{workload, engine, round, m})
}
