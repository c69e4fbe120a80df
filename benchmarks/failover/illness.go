//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
	"kvstore/tests/lab"
)

const (
	noticedWithin = 5 * time.Second // an illness may harm the clients of other nodes for so long
	measuredFor   = 6 * time.Second
)

// ward is a cluster of three nodes, whose last one falls ill.
type ward struct {
	network *lab.Net
	nodes   []*lab.Node
	disk    *disk // of the last node, if it needs one
}

// illness is a row of the table.
type illness struct {
	title     string
	needsDisk bool // and storage.fsync = "always"
	begin     func(w *ward) error
}

var illnesses = [...]illness{
	{"link of 150 ms", false, onLink(lab.Rule{Delay: 75 * time.Millisecond})},
	{"30 % packet loss", false, onLink(lab.Rule{Loss: 0.3})},
	{"hung disk, `fsync = \"always\"`", true, func(w *ward) error { return w.disk.hang() }},
	{"clock 2 s behind", false, func(w *ward) error { return w.nodes[2].Signal(syscall.SIGUSR2) }},
}

// onLink applies a rule between the last node and the others.
func onLink(r lab.Rule) func(*ward) error {
	return func(w *ward) error {
		w.network.Around(w.nodes[2].Host, r)
		return nil
	}
}

// suffering is what the clients of the healthy nodes have seen.
type suffering struct {
	early, late  int // errors before and after noticedWithin
	ill, dead    time.Duration
	acknowledged int
	lost         int
}

// allIllnesses measures each illness in both modes.
func (b *bench) allIllnesses(ctx context.Context) error {
	b.program = filepath.Join(b.dir, "kvstore")
	if out, err := exec.CommandContext(ctx, "go", "build", "-tags", "clockstep", "-o", b.program, "kvstore").CombinedOutput(); err != nil {
		return fmt.Errorf("build kvstore: %w: %s", err, out)
	}
	harness.DescribeMachine(ctx, b.out, b.dir, "no other program")
	table := harness.Table{Text: 2}
	table.Add("one node has", "mode", "errors in 5 s", "errors later", "p99 later", "over p99 with a dead node", "acknowledged writes", "of those lost")
	for i, ill := range illnesses {
		for _, mode := range []string{"sloppy", "strict"} {
			fmt.Fprintf(b.progress, "%s, %s ...\n", ill.title, mode)
			s, err := b.oneIllness(ctx, ill, mode, filepath.Join(b.dir, fmt.Sprint(mode, i)))
			if err != nil {
				return fmt.Errorf("%s: %w", ill.title, err)
			}
			table.Add(ill.title, mode, publish.Count(s.early), publish.Count(s.late), fmt.Sprintf("%.1f ms", 1000*s.ill.Seconds()),
				fmt.Sprintf("%.2f", s.ill.Seconds()/s.dead.Seconds()), publish.Count(s.acknowledged), publish.Count(s.lost))
		}
	}
	return table.Write(b.out)
}

// oneIllness makes a node of a new cluster ill, and then kills it.
func (b *bench) oneIllness(ctx context.Context, ill illness, mode, dir string) (s suffering, err error) {
	w := &ward{}
	defer func() { err = errors.Join(err, w.close()) }()
	if err := w.start(ctx, b.program, dir, mode, ill.needsDisk); err != nil {
		return s, err
	}
	workers := startWorkers(&system{newClient: clientsOf(w.nodes[:2])}, workerCount)
	err = harness.Sleep(ctx, warmUp)
	began := time.Now()
	err = errors.Join(err, ill.begin(w), harness.Sleep(ctx, noticedWithin+measuredFor), w.killLast())
	killed := time.Now()
	err = errors.Join(err, harness.Sleep(ctx, noticedWithin+measuredFor))
	var all []request
	for _, worker := range workers {
		worker.finish()
		defer worker.client.Close()
		all = append(all, worker.requests...)
		s.acknowledged += len(slices.Concat(worker.acknowledged[:]...))
	}
	if b.verbose {
		printSlow(b.progress, workers, began)
	}
	if err != nil {
		return s, err
	}
	_, s.early = summarize(all, began, noticedWithin)
	s.ill, s.late = summarize(all, began.Add(noticedWithin), measuredFor)
	s.dead, _ = summarize(all, killed.Add(noticedWithin), measuredFor)
	s.lost, err = countLost(workers)
	return s, err
}

// summarize returns the p99 and the errors of the requests that have begun in a span of time.
func summarize(all []request, from time.Time, length time.Duration) (p99 time.Duration, failed int) {
	var times []time.Duration
	for _, r := range all {
		if since := r.began.Sub(from); since >= 0 && since < length {
			if times = append(times, r.took); r.err != nil {
				failed++
			}
		}
	}
	if slices.Sort(times); len(times) > 0 {
		p99 = times[99*len(times)/100]
	}
	return p99, failed
}

func (w *ward) start(ctx context.Context, program, dir, mode string, needsDisk bool) (err error) {
	if w.network, err = lab.New(); err != nil {
		return err
	}
	settings := []string{harness.Dynamo, harness.EverySecond, "replication.mode=" + mode}
	if needsDisk {
		if w.disk, err = mountDisk(filepath.Join(dir, "n3")); err != nil {
			return err
		}
		settings = append(settings, harness.Durable)
	}
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	w.nodes, err = w.network.Cluster(ctx, program, dir, 3, settings...)
	return err
}

// killLast kills the ill node. A process cannot end while it waits for its disk.
func (w *ward) killLast() error {
	err := errors.Join(w.nodes[2].Signal(syscall.SIGKILL), w.disk.resume())
	w.nodes[2].Kill()
	w.network.Heal()
	return err
}

func (w *ward) close() error {
	err := w.disk.resume()
	for _, n := range w.nodes {
		n.Kill()
	}
	if w.network != nil {
		w.network.Close()
	}
	return errors.Join(err, w.disk.unmount())
}
