//go:build linux

// Command failover measures what clients notice when a node is lost, beside Redis on the
// same machine.
//
//	go run ./benchmarks/failover [-faults kill,busy,blackhole,pause,restart,cut] [-systems NAMES] [-rounds N] [-dir DIR] [-v] [-publish]
//	go run ./benchmarks/failover -ill [-dir DIR] [-v]
//
// Each server is a process on a host of its own (package lab), and the clients are on another host.
// Five systems do the same work:
//
//	profile           three nodes with cluster.profile = "redis", which lose their leader
//	tls               the same, and clients use TLS
//	kvstore           three nodes, N=3 R=2 W=2, with the profile dynamo
//	sentinel          a master and two replicas, appendonly, each beside a Sentinel with
//	                  down-after-milliseconds and failover-timeout of 1 s
//	redis             three masters and three replicas, appendonly, the default
//	                  cluster-node-timeout of 15 s
//	redis-1s          the same with cluster-node-timeout 1 s
//
// # The work
//
// Five clients write and read in turns. Each sends a request every millisecond, or later if the one
// before took longer. Each write sets a new key, and each read gets the last key that was
// acknowledged. Keys have one of six hash tags, whose slots are spread evenly: a sixth of the keys
// may be out of service while the others are not.
//
// A client gives up a connection after 200 ms and a request after 500 ms. It repeats nothing: a
// failure counts as an error, and the next request is another one.
//
// A client of kvstore is connected to one node, and to the next one when that fails. Clients of
// Redis Cluster route by slot and follow redirections. They share a map of the slots, and read it
// again after each failure. Those of Sentinel ask for the master after each failure.
//
// # The faults
//
// A node, or the first master, is lost during the work: by kill -9, by SIGSTOP, or by a switch that
// drops all packets from and to its host. The fault ends after a time in which the system can
// recover. Another fault is a graceful restart: SIGTERM and a start. Before it Redis runs CLUSTER
// FAILOVER on the replica, or SENTINEL FAILOVER. The fault "busy" is a kill with fifty clients. In the fault
// "cut", the node reaches no other server, but keeps its clients.
//
// # The table
//
// A gap is the longest time in which a client had no successful write, or read, in one of the six
// parts of its keys. Without a fault it is about 12 ms. "gap before" is the longest gap before the
// fault: if it is much more, other work on the machine disturbs all figures. Requests over 100 ms
// count whether they succeeded or not. A write is lost if it was acknowledged and is missing after
// the fault.
//
// The program prints a row for each round. With -publish it measures three rounds, and the pages get
// their medians and ranges. Acknowledged and lost writes are the sums there, so that no loss hides. The cut has a
// table of its own, without times. So "-publish -faults cut" needs no idle machine.
//
// # Illnesses
//
// With -ill, one of three nodes of kvstore falls ill, and the clients use only the other two. After 11 s the ill
// node is killed. The table compares the last 6 s of the illness with the same span after the kill.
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
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
	"kvstore/tests/lab"
)

const (
	warmUp     = 3 * time.Second
	afterwards = 3 * time.Second // the work continues after the system has recovered
)

var (
	allFaults  = []string{"kill", "busy", "blackhole", "pause", "restart", "cut"}
	allSystems = []string{"profile", "tls", "kvstore", "sentinel", "redis", "redis-1s"}
)

// bench is one run of the program.
type bench struct {
	faults, systems       []string
	rounds                int
	dir, program          string
	verbose, publish, ill bool
	out, progress         io.Writer
}

func main() { harness.Main("failover", run) }

func parse(args []string, stderr io.Writer) (*bench, error) {
	b := &bench{}
	f := flag.NewFlagSet("failover", flag.ContinueOnError)
	f.SetOutput(stderr)
	only := f.String("faults", strings.Join(allFaults, ","), "the `faults` to measure")
	which := f.String("systems", strings.Join(allSystems, ","), "the `systems` to measure")
	f.IntVar(&b.rounds, "rounds", 0, "how often each fault is measured (default 1, or 3 with -publish)")
	f.BoolVar(&b.ill, "ill", false, "measure illnesses of a node instead; needs root")
	f.BoolVar(&b.verbose, "v", false, "also print the requests that failed or took over 100 ms, by the time since the fault")
	f.BoolVar(&b.publish, "publish", false, "write the results into "+page)
	f.StringVar(&b.program, "program", "", "measure the faults of the kvstore in `file`, not of the working tree; -ill ignores it")
	f.StringVar(&b.dir, "dir", "", "put the data into a temporary directory under `directory`")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	b.faults, b.systems = strings.Split(*only, ","), strings.Split(*which, ",")
	for _, name := range b.faults {
		if !slices.Contains(allFaults, name) {
			return nil, fmt.Errorf("-faults: %q is none of %s", name, strings.Join(allFaults, ", "))
		}
	}
	for _, name := range b.systems {
		if !slices.Contains(allSystems, name) {
			return nil, fmt.Errorf("-systems: %q is none of %s", name, strings.Join(allSystems, ", "))
		}
	}
	if b.rounds < 0 {
		return nil, fmt.Errorf("-rounds = %d: allowed are 1 and more", b.rounds)
	}
	if b.publish {
		b.rounds = cmp.Or(b.rounds, publish.Rounds)
		return b, b.checkPublishable()
	}
	b.rounds = max(b.rounds, 1)
	return b, nil
}

func run(ctx context.Context, args []string, out, progress io.Writer) error {
	b, err := parse(args, progress)
	if err != nil {
		return err
	}
	inside, code, err := lab.Enter()
	if err != nil {
		return err
	}
	if !inside { // the program has run inside, and printed its errors
		os.Exit(code)
	}
	return harness.WithDir(ctx, b.dir, func(dir string) error {
		b.dir, b.out, b.progress = dir, out, progress
		if b.ill {
			return b.allIllnesses(ctx)
		}
		return b.all(ctx)
	})
}

// build compiles kvstore, unless a flag has named a program.
func (b *bench) build(ctx context.Context) (err error) {
	if b.program == "" {
		b.program, err = harness.Build(ctx, b.dir)
	} else {
		b.program, err = filepath.Abs(b.program)
	}
	return err
}

func (b *bench) all(ctx context.Context) error {
	if err := b.build(ctx); err != nil {
		return err
	}
	if err := b.awaitIdle(ctx); err != nil {
		return err
	}
	var machine strings.Builder
	var outcomes []outcome
	harness.DescribeMachine(ctx, io.MultiWriter(b.out, &machine), b.dir, harness.RedisVersion(ctx))
	table := harness.Table{Text: 2}
	table.Add("fault", "system", "gap before", "gap in writes", "gap in reads", "over 100 ms", "errors", "acknowledged", "lost", "requests")
	for _, fault := range slices.Repeat(b.faults, b.rounds) {
		for _, s := range systems {
			if !slices.Contains(b.systemsFor(fault), s.name) {
				continue
			}
			fmt.Fprintf(b.progress, "%s, %s ...\n", fault, s.name)
			r, err := b.one(ctx, fault, s)
			if err != nil {
				return fmt.Errorf("%s of %s: %w", fault, s.name, err)
			}
			outcomes = append(outcomes, outcome{fault, s.name, r})
			row := []string{fault, s.name}
			for _, gap := range []time.Duration{r.quietGap, r.writeGap, r.readGap} {
				row = append(row, gap.Round(time.Millisecond).String())
			}
			for _, count := range []int{r.slow, r.errors, r.acknowledged, r.lost, r.requests} {
				row = append(row, strconv.Itoa(count))
			}
			table.Add(row...)
			fmt.Fprintf(b.progress, "  gaps %s, %d over 100 ms, %d lost; errors: %v\n", strings.Join(row[2:5], ", "), r.slow, r.lost, r.kinds)
		}
	}
	if err := table.Write(b.out); err != nil || !b.publish {
		return err
	}
	return b.writePages(machine.String(), outcomes)
}

// one measures one fault in a new cluster.
func (b *bench) one(ctx context.Context, fault string, t systemType) (r result, err error) {
	network, err := lab.New()
	if err != nil {
		return r, err
	}
	defer network.Close()
	starting, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	dir, err := os.MkdirTemp(b.dir, fault+"-"+t.name+"-")
	if err != nil {
		return r, err
	}
	s, err := t.start(starting, network, b.program, dir)
	if err != nil {
		return r, err
	}
	defer s.close()
	count := workerCount
	if fault == "busy" {
		count = busyWorkers
	}
	workers := startWorkers(s, count)
	defer func() {
		for _, w := range workers {
			w.client.Close()
		}
	}()
	err = harness.Sleep(ctx, warmUp)
	lost := time.Now()
	if err == nil {
		err = s.suffer(ctx, fault, t.outage, network)
	}
	for _, w := range workers {
		w.finish()
		r.add(w, lost)
	}
	if b.verbose {
		printSlow(b.progress, workers, lost)
	}
	if err != nil {
		return r, err
	}
	r.lost, err = countLost(workers)
	return r, err
}

// suffer makes a fault happen to the victim, undoes it after the outage, and waits until the system
// has recovered.
func (s *system) suffer(ctx context.Context, fault string, outage time.Duration, n *lab.Net) error {
	var errs []error
	switch v := s.victim; fault {
	case "kill", "busy":
		v.Kill()
		errs = append(errs, harness.Sleep(ctx, outage), v.Start())
	case "pause":
		errs = append(errs, v.Signal(syscall.SIGSTOP), harness.Sleep(ctx, outage), v.Signal(syscall.SIGCONT))
	case "blackhole":
		n.Around(v.Host, lab.Rule{Cut: true})
		errs = append(errs, harness.Sleep(ctx, outage))
		n.Heal()
	case "cut":
		for _, other := range s.servers {
			n.Both(v.Host, other.Host, lab.Rule{Cut: other != v})
		}
		errs = append(errs, harness.Sleep(ctx, outage))
		n.Heal()
	case "restart":
		stopping, cancel := context.WithTimeout(ctx, lab.Patience)
		defer cancel()
		errs = append(errs, s.prepare(stopping), v.Stop(stopping), v.Start())
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	recovering, cancel := context.WithTimeout(ctx, 2*lab.Patience)
	defer cancel()
	return errors.Join(s.awaitWhole(recovering), harness.Sleep(ctx, afterwards))
}
