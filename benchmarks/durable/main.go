//go:build linux

// Command durable measures writes that survive a power failure: three nodes of kvstore beside Redis,
// Kvrocks and etcd. Each system acknowledges a write once two of its three servers have flushed it.
//
//	make bench-durable FLAGS='-program ./kvstore -delays 2ms -rounds 1'
//
// The program is a module of its own, so that kvstore does not depend on etcd and gRPC. It runs in
// the root of the repository, and needs redis-server, kvrocks and etcd in the path. The make target
// provides all three.
//
// For each kind of disk the program starts all systems anew (systems.go). On a slow disk each
// server has a delayed device of its own (device.go), which needs root. For each load (loads.go)
// the systems warm up, and then take turns in every round. In a run (run.go) each client sends its
// next request when it has the reply to the last. The tables (report.go) have the medians of the
// rounds.
//
// With -failover the program kills the leaders of kvstore and etcd instead (failover.go). With -against it
// compares two builds of kvstore, also on hot keys, and needs no peers (against.go).
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
)

var block = publish.Block{Page: publish.ResultsPage, Name: "durable"}

const (
	usualDelays = "0,10ms,2ms" // the machine's disk comes first, because the devices leave it work
	usualPeers  = "redis,kvrocks,etcd"
	// warmUp lets a system adapt to its disk and to a load.
	warmUp = 300 * time.Millisecond
)

// bench is one run of the program.
type bench struct {
	delays       []time.Duration // of the devices; 0 stands for the machine's disk
	peers        []system
	rounds       int
	runTime      time.Duration
	dir, program string
	against      string         // another build of kvstore
	match        *regexp.Regexp // of the loads that -against measures
	failover     bool
	publish      bool
	progress     io.Writer
}

func main() {
	if os.Args[0] == deviceProcess {
		harness.Main(deviceProcess, serveDevice)
		return
	}
	harness.Main("durable", run)
}

func parse(args []string, stderr io.Writer) (*bench, error) {
	b := &bench{progress: stderr, match: regexp.MustCompile("")}
	f := flag.NewFlagSet("durable", flag.ContinueOnError)
	f.SetOutput(stderr)
	delays := f.String("delays", "", "the `times` that a device takes for a request; 0 is the machine's disk, which needs no root (default "+
		usualDelays+", or "+failoverDelays+" with -failover)")
	names := f.String("peers", "", "the `peers` to measure (default "+usualPeers+", or "+failoverPeers+" with -failover)")
	f.BoolVar(&b.failover, "failover", false, "measure the pause in writes after a kill of the leader, and no rates")
	seconds := f.Float64("seconds", 1, "the `length` of a run")
	f.IntVar(&b.rounds, "rounds", publish.Rounds, "the `number` of runs for each system, disk and load")
	f.StringVar(&b.program, "program", "", "measure the executable `file` instead of building the working tree")
	f.StringVar(&b.against, "against", "", "compare with another build of kvstore, the executable `file`, on the machine's disk")
	f.Func("match", "with -against, measure only the loads that match `regexp`", func(text string) (err error) {
		b.match, err = regexp.Compile(text)
		return err
	})
	f.StringVar(&b.dir, "dir", "", "put the data into a temporary directory under `directory`")
	f.BoolVar(&b.publish, "publish", false, "write the tables into "+block.Page+", or with -failover into "+failoverBlock.Page)
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	b.runTime = time.Duration(*seconds * float64(time.Second))
	defaultDelays, allowedPeers, published := usualDelays, usualPeers, block
	if b.failover {
		defaultDelays, allowedPeers, published = failoverDelays, failoverPeers, failoverBlock
	}
	for text := range strings.SplitSeq(cmp.Or(*delays, defaultDelays), ",") {
		delay, err := time.ParseDuration(text)
		if err != nil || delay < 0 {
			return nil, fmt.Errorf("-delays = %q: allowed are times of 0 and more, as in %s", *delays, defaultDelays)
		}
		b.delays = append(b.delays, delay)
	}
	for name := range strings.SplitSeq(cmp.Or(*names, allowedPeers), ",") {
		if !slices.Contains(strings.Split(allowedPeers, ","), name) {
			return nil, fmt.Errorf("-peers = %q: allowed are %s", *names, allowedPeers)
		}
		i := slices.IndexFunc(peers, func(s system) bool { return s.name == name })
		b.peers = append(b.peers, peers[i])
	}
	switch {
	case f.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q", f.Arg(0))
	case b.rounds < 1 || b.runTime <= 0:
		return nil, errors.New("-rounds and -seconds must be positive")
	case b.against != "" && (b.publish || b.failover || *delays+*names != ""):
		return nil, errors.New("-against does not go with -publish, -failover, -delays or -peers")
	case b.against != "":
		b.delays, b.peers = []time.Duration{0}, nil
	case b.match.String() != "":
		return nil, errors.New("-match needs -against")
	case b.publish && (*delays != "" || *names != ""):
		return nil, errors.New("-publish does not go with -delays or -peers")
	case b.publish:
		return b, errors.Join(publish.CheckRounds(b.rounds), publish.Check(published))
	}
	return b, nil
}

func run(ctx context.Context, args []string, out, progress io.Writer) error {
	b, err := parse(args, progress)
	if err != nil {
		return err
	}
	if slices.Max(b.delays) > 0 && os.Geteuid() != 0 {
		return errors.New("delayed devices need root; -delays 0 measures only the machine's disk")
	}
	versions, err := versionsOf(ctx, b.peers)
	if err != nil {
		return err
	}
	return harness.WithDir(ctx, b.dir, func(dir string) (err error) {
		if b.program == "" {
			b.program, err = harness.Build(ctx, dir)
		}
		if err == nil && b.publish {
			err = harness.AwaitIdle(ctx, progress)
		}
		if err != nil {
			return err
		}
		var machine strings.Builder
		harness.DescribeMachine(ctx, io.MultiWriter(out, &machine), dir, versions)
		if b.failover {
			return b.failovers(ctx, out, dir, machine.String())
		}
		if b.against != "" {
			return b.compare(ctx, out, dir)
		}
		var rows []row
		for i, delay := range b.delays {
			more, err := b.measureDisk(ctx, filepath.Join(dir, fmt.Sprint("disk", i+1)), delay)
			if err != nil {
				return fmt.Errorf("%s: %w", diskName(delay), err)
			}
			rows = append(rows, more...)
		}
		return b.report(out, machine.String(), rows)
	})
}

// measureDisk starts all systems on one kind of disk, and returns a row for each load.
func (b *bench) measureDisk(ctx context.Context, dir string, delay time.Duration) (rows []row, err error) {
	systems := append(slices.Clone(b.peers), b.kvstore(durableName, harness.Durable))
	if delay == 0 {
		systems = append(systems, b.kvstore(everySecondName, harness.EverySecond))
	}
	d := &disks{delay: delay}
	defer func() { err = errors.Join(err, d.close()) }()
	var clusters []*cluster
	for _, s := range systems {
		fmt.Fprintf(b.progress, "# %s: starting %s\n", diskName(delay), s.name)
		c, err := s.startLoaded(ctx, filepath.Join(dir, s.name), d)
		if err != nil {
			return nil, fmt.Errorf("start %s: %w", s.name, err)
		}
		defer c.close()
		clusters = append(clusters, c)
	}
	if err := d.slowDown(); err != nil {
		return nil, err
	}
	flush, err := d.timeFlush(dir)
	if err != nil {
		return nil, fmt.Errorf("time a flush: %w", err)
	}
	for _, l := range loads {
		r := row{delay: delay, flush: flush, load: l.name}
		if r.runs, err = b.measureLoad(ctx, clusters, l); err != nil {
			return nil, err
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// measureLoad returns the runs of each system that can serve a load. Round 0 is the warm-up.
func (b *bench) measureLoad(ctx context.Context, clusters []*cluster, l load) (map[string][]result, error) {
	runs := map[string][]result{}
	for round := range 1 + b.rounds {
		for _, c := range clusters {
			if l.puts == 0 && c.etcd != nil {
				continue
			}
			length := b.runTime
			if round == 0 {
				length = warmUp
			}
			r, err := c.run(ctx, l, length)
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w", c.name, l.name, err)
			}
			if round > 0 {
				fmt.Fprintf(b.progress, "# %s, %s: %.0f/s for %.1f s\n", l.name, c.name, r.rate(), r.took.Seconds())
				runs[c.name] = append(runs[c.name], r)
			}
		}
	}
	return runs, nil
}
