// Command statements counts the Go statements on the path of each operation of package costs, on real nodes of this
// tree and of the last release. It marks the paths that have grown, and names the files that execute more.
//
//	go run ./tests/costs/statements [-against COMMIT]
//
// It runs in the root of the repository. The distinct statements of a path say how much code must stay in the
// processor's caches. They have followed the CPU time of a write more closely than the executed ones.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"

	"kvstore/tests/costs"
	"kvstore/tests/lab"
)

// attempts is how often an operation is measured. The least counts, because a busy machine only adds work.
const attempts = 3

func main() {
	against := flag.String("against", lab.LastRelease, "the commit to compare with")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *against)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "statements:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, against string) error {
	dir, err := os.MkdirTemp("", "kvstore-costs-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	programs, err := buildBoth(ctx, against, dir)
	if err != nil {
		return err
	}
	fmt.Printf("%-28s%30s%30s\n%-28s%[5]s%[5]s\n", "statements on all nodes", "distinct", "executed", "",
		fmt.Sprintf("%12.8s%10s%8s", against, "now", ""))
	for _, mode := range costs.Modes() {
		if err := compareIn(ctx, mode, programs); err != nil {
			return err
		}
	}
	return nil
}

// buildBoth returns the programs of a commit and of this tree, with counters.
func buildBoth(ctx context.Context, commit, dir string) (programs [2]string, err error) {
	const counted = "./tests/costs/counted"
	released := filepath.Join(dir, "source")
	if err := os.CopyFS(filepath.Join(released, counted), os.DirFS(counted)); err != nil {
		return programs, err
	}
	if err := lab.CheckOut(commit, released); err != nil {
		return programs, err
	}
	for i, source := range []string{released, "."} {
		programs[i] = filepath.Join(dir, []string{"released", "new"}[i])
		build := exec.CommandContext(ctx, "go", "build", "-cover", "-covermode=atomic", "-trimpath", "-buildvcs=false", "-o", programs[i], counted)
		build.Dir = source
		if out, err := build.CombinedOutput(); err != nil {
			return programs, fmt.Errorf("build %s: %w\n%s", source, err, out)
		}
	}
	return programs, nil
}

// compareIn prints the rows of one mode. The two clusters take turns, so that they meet the same load.
func compareIn(ctx context.Context, mode string, programs [2]string) error {
	var clusters [2]*cluster
	for i, program := range programs {
		clusters[i] = &cluster{dir: program + "-" + mode}
		defer clusters[i].stop()
		if err := clusters[i].start(ctx, program, mode); err != nil {
			return err
		}
	}
	for _, down := range []bool{false, true} {
		for _, c := range clusters {
			if err := c.settle(ctx, down); err != nil {
				return err
			}
		}
		for _, o := range costs.Operations() {
			var cheapest [2]path
			for attempt := range attempts {
				for i, c := range clusters {
					p, err := c.measure(ctx, o)
					if err != nil {
						return fmt.Errorf("%s: %w", o.NameIn(mode, down), err)
					}
					if attempt > 0 {
						p = p.orLess(cheapest[i])
					}
					cheapest[i] = p
				}
			}
			fmt.Printf("%-28s%s\n", o.NameIn(mode, down), compare(cheapest[0], cheapest[1]))
		}
	}
	return nil
}
