//go:build linux

// Command rebalance measures the cost of adding a node to a serving cluster and of removing it
// again, beside a Redis Cluster on the same machine.
//
//	go run ./benchmarks/rebalance [-keys 200000] [-rate 2000] [-quiet 8s] [-rounds 3] [-systems NAMES]
//	                              [-returns] [-kvstore FILE,...] [-settings section.key=value,...] [-dir DIR] [-v]
//
// Servers are processes on free loopback ports with data in a temporary directory. The systems do
// the same work in turns:
//
//	kvstore           three nodes, N=3 R=2 W=2, with the profile dynamo; each client is
//	                  connected to one of these three, and to the next when that fails
//	kvstore-routed    the same with clients that route by CLUSTER SLOTS
//	redis             three masters, appendonly, without replicas; clients route by slot and
//	                  follow MOVED and ASK
//
// With -kvstore the program measures other builds instead of the working tree, each as a system of
// its own: two revisions side by side.
//
// # The work
//
// First all keys are set: 16 bytes, with values of 64 to 256 bytes. Then 32 clients write and read
// them, half of each, at a fixed rate until the end. The schedule of the requests is fixed. A
// latency counts from when the request was due, even if the client sent it late because the one
// before took long. So a pause of a second shows in all the requests that it delayed. Clients
// repeat nothing. Each key belongs to one client, which knows the versions that it may read: an
// older one than was acknowledged is stale.
//
// A fourth node joins after a quiet time, and leaves after another; a third quiet time follows. A
// kvstore node starts with cluster.join and leaves by kvstore cluster decommission. The change ends
// when nothing moves and the former owners have dropped their partitions. Redis runs redis-cli
// --cluster add-node and rebalance --cluster-use-empty-masters, then rebalance to weight 0 and
// del-node, with all other options at their defaults. The change ends with redis-cli. At the end
// every key is read: a key is lost if it is missing or older than what was acknowledged.
//
// With -returns no node joins or leaves. The third node is killed before the keys are set, so that
// it misses all of them, and starts again after a quiet time with two nodes. "is back" lasts from
// then until no node keeps a hint for it. The hints that it takes count as moved, and the least is
// a copy of every key.
//
// # The table
//
// "moved" are the keys and bytes that went from node to node. "least" are the bytes that had to:
// the keys and values, without the versions of keys, of the fourth node's share, as a mean over all
// partitions. kvstore keeps three copies and moves three quarters as many keys as there are. Redis
// keeps one copy and moves a quarter. kvstore counts what its transfers move
// (kvstore_transfer_bytes_total). For Redis the keys that changed their master count. "CPU" is the
// processor time of all servers during the change, less that of a quiet time of the same length,
// for each key moved.
//
// Latencies are in milliseconds. "quiet p99" is that of the quiet times before and after the change,
// and "of quiet" divides the p99 by it. The table has the medians of the rounds, with the range for
// that ratio. For errors, stale and lost it has the sums.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
)

// changeWithin is how long a node may take to join, leave or catch up.
const changeWithin = 10 * time.Minute

// bench is one run of the program.
type bench struct {
	keys, rate, rounds          int
	quiet                       time.Duration
	warmUp                      time.Duration // of work that does not count
	systems, settings, programs []string
	dir                         string
	returns, verbose            bool
	out, progress               io.Writer
}

// systemType is a kind of cluster to measure.
type systemType struct {
	name  string
	start func(ctx context.Context, dir string) (system, error)
}

func main() { harness.Main("rebalance", run) }

func parse(args []string, stderr io.Writer) (*bench, error) {
	b := &bench{warmUp: 2 * time.Second}
	f := flag.NewFlagSet("rebalance", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.IntVar(&b.keys, "keys", 200_000, "how many `keys` there are")
	f.IntVar(&b.rate, "rate", 2000, "`requests` a second, of all clients together")
	f.IntVar(&b.rounds, "rounds", 3, "how often every system is measured")
	f.DurationVar(&b.quiet, "quiet", 8*time.Second, "how long a quiet `time` is")
	f.BoolVar(&b.returns, "returns", false, "measure a node that comes back and has missed all keys, instead of one that joins and leaves")
	systems := f.String("systems", "", "the `systems` to measure: kvstore, kvstore-routed, redis; kvstore,redis when empty, kvstore with -returns")
	programs := f.String("kvstore", "", "`files` to measure instead of the working tree's kvstore")
	settings := f.String("settings", "", "`settings` of kvstore, section.key=value, with commas between")
	f.StringVar(&b.dir, "dir", "", "put the data into a temporary directory under `directory`")
	f.BoolVar(&b.verbose, "v", false, "also print the p99 of every second, and errors by their kind")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	list := func(text string) []string {
		return slices.DeleteFunc(strings.Split(text, ","), func(s string) bool { return s == "" })
	}
	if *systems == "" && b.returns {
		*systems = "kvstore"
	} else if *systems == "" {
		*systems = "kvstore,redis"
	}
	b.systems, b.programs, b.settings = list(*systems), list(*programs), list(*settings)
	switch {
	case b.returns && slices.Contains(b.systems, "redis"):
		return nil, errors.New("-returns measures kvstore only: a Redis master that comes back has missed nothing, because its slots took no writes")
	case f.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q", f.Arg(0))
	case b.keys < 1000:
		return nil, fmt.Errorf("-keys = %d: allowed are 1000 and more", b.keys)
	case b.rate < clientCount:
		return nil, fmt.Errorf("-rate = %d: allowed are %d and more", b.rate, clientCount)
	case b.rounds < 1:
		return nil, fmt.Errorf("-rounds = %d: allowed are 1 and more", b.rounds)
	}
	for _, name := range b.systems {
		if !slices.Contains([]string{"kvstore", "kvstore-routed", "redis"}, name) {
			return nil, fmt.Errorf("-systems: %q is none of kvstore, kvstore-routed, redis", name)
		}
	}
	return b, nil
}

func run(ctx context.Context, args []string, out, progress io.Writer) error {
	b, err := parse(args, progress)
	if err != nil {
		return err
	}
	return harness.WithDir(ctx, b.dir, func(dir string) error {
		b.dir, b.out, b.progress = dir, out, progress
		types, err := b.types(ctx)
		if err != nil {
			return err
		}
		harness.DescribeMachine(ctx, out, dir, harness.RedisVersion(ctx))
		fmt.Fprintf(out, "%d keys of %d bytes with values of %d to %d, %.0f MB; %d clients, %d requests a second, half of them writes; %d round(s)\n\n",
			b.keys, len(harness.Key(0)), minValue, minValue+valueSpread-1, float64(payload(b.keys))/1e6, clientCount, b.rate, b.rounds)
		return b.measure(ctx, types)
	})
}

// types returns the systems to measure. It builds kvstore if the working tree's is one of them.
func (b *bench) types(ctx context.Context) (types []systemType, err error) {
	programs := b.programs
	for _, name := range b.systems {
		if name == "redis" {
			types = append(types, systemType{name, startRedis})
			continue
		}
		if len(programs) == 0 {
			program, err := harness.Build(ctx, b.dir)
			if err != nil {
				return nil, err
			}
			programs = []string{program}
		}
		for _, program := range programs {
			t := systemType{name: name, start: func(ctx context.Context, dir string) (system, error) {
				return startKvstore(ctx, program, dir, name == "kvstore-routed", b.settings)
			}}
			if len(programs) > 1 {
				t.name += " " + program
			}
			types = append(types, t)
		}
	}
	return types, nil
}

// measure measures all systems in turns and prints the table.
func (b *bench) measure(ctx context.Context, types []systemType) error {
	results := make([][]result, len(types)) // by system and round
	for round := range b.rounds {
		for i, t := range types {
			fmt.Fprintf(b.progress, "round %d, %s ...\n", round+1, t.name)
			dir := filepath.Join(b.dir, fmt.Sprintf("round%d-system%d", round+1, i+1))
			r, err := b.one(ctx, t, dir)
			if err == nil {
				err = os.RemoveAll(dir) // the servers have ended
			}
			if err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
			results[i] = append(results[i], r)
		}
	}
	table := newTable()
	for i, t := range types {
		addRows(table, t.name, results[i])
	}
	return table.Write(b.out)
}

// one measures a new cluster.
func (b *bench) one(ctx context.Context, t systemType, dir string) (r result, err error) {
	s, err := t.start(ctx, dir)
	if err != nil {
		return r, err
	}
	defer s.close()
	if err := b.fill(ctx, s); err != nil {
		return r, fmt.Errorf("load: %w", err)
	}
	keys := newLedger(b.keys)
	m := &meter{bench: b, system: s, clients: startClients(s.newClient, keys, b.rate)}
	err = m.run(ctx)
	if err = errors.Join(err, m.clients.finish()); err != nil {
		return r, err
	}
	lost, err := keys.lost(ctx, s.route)
	if err != nil {
		return r, fmt.Errorf("read all keys: %w", err)
	}
	return m.result(lost), nil
}

// fill sets all keys. With -returns the third node is down meanwhile.
func (b *bench) fill(ctx context.Context, s system) error {
	ctx, cancel := context.WithTimeout(ctx, changeWithin)
	defer cancel()
	if b.returns {
		if err := s.lose(ctx); err != nil {
			return err
		}
	}
	first := func(n int) string { return valueOf(n, 0) }
	if err := harness.Load(ctx, harness.Numbers(0, b.keys, 1), s.route, first); err != nil || b.returns {
		return err
	}
	return s.settle(ctx)
}
