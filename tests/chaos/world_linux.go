package chaos

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"kvstore/tests/lab"
)

// diskSize is the size of the small disk. It has room for all data of a run.
const diskSize = "256m"

// healWithin limits the time until a cluster is whole again.
const healWithin = 3 * time.Minute

// world is the cluster under test.
type world struct {
	net       *lab.Net
	program   string
	dir       string
	start     time.Time
	smallDisk int    // index of the node with a small disk; -1: none
	mounted   string // mount point of the small disk
	normal    func() // restores the network as it is without faults; nil: lab.Net.Heal is enough

	mu       sync.Mutex
	nodes    []*lab.Node        // guarded by mu: the nodes that clients know; the slice is replaced, never changed
	all      map[*lab.Node]bool // guarded by mu: the current and all former nodes
	events   []string           // guarded by mu
	down     map[*lab.Node]bool // guarded by mu; nodes that were stopped
	failures []error            // guarded by mu
	whole    time.Duration      // time from the end of the faults until the nodes were connected; set by heal
	level    time.Duration      // time until all hints were delivered; set by heal
}

// newWorld creates the network for a cluster with its data in dir.
func newWorld(program, dir string) (*world, error) {
	w := &world{program: program, dir: dir, smallDisk: -1, start: time.Now(), down: map[*lab.Node]bool{}, all: map[*lab.Node]bool{}}
	var err error
	w.net, err = lab.New()
	return w, err
}

// startNodes starts the cluster.
func (w *world) startNodes(ctx context.Context, nodes int, settings ...string) error {
	if w.smallDisk >= 0 {
		small := filepath.Join(w.dir, fmt.Sprintf("n%d", w.smallDisk+1))
		if err := os.Mkdir(small, 0o700); err != nil {
			return err
		}
		// The mount disappears with the mount namespace of this program.
		if err := syscall.Mount("small", small, "tmpfs", 0, "mode=700,size="+diskSize); err != nil {
			return fmt.Errorf("make a small disk: %w", err)
		}
		w.mounted = small
	}
	all, err := w.net.Cluster(ctx, w.program, w.dir, nodes, slices.Concat(smallMemory(), settings)...)
	w.setNodes(all)
	w.start = time.Now()
	return err
}

// dynamo is the setting of the tests whose workloads or checks are about sloppy writes.
const dynamo = "cluster.profile=dynamo"

// smallMemory returns settings that keep nodes small, so that they flush and compact.
func smallMemory() []string {
	return []string{"storage.memtable_size=4MiB", "storage.cache_size=16MiB"}
}

// currentNodes returns the nodes that clients know.
func (w *world) currentNodes() []*lab.Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes
}

// endpointsOf returns the doors of the given nodes.
func endpointsOf(nodes []*lab.Node) (doors []endpoint) {
	for _, n := range nodes {
		doors = append(doors, endpoint{n.Name, n.Client})
	}
	return doors
}

// setNodes sets the nodes that clients know.
func (w *world) setNodes(nodes []*lab.Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes = slices.Clone(nodes)
	for _, n := range nodes {
		w.all[n] = true
	}
}

// close kills all processes and removes the small disk.
func (w *world) close() error {
	for n := range w.all {
		n.Kill()
	}
	w.net.Close()
	if w.mounted == "" {
		return nil
	}
	if err := syscall.Unmount(w.mounted, 0); err != nil {
		return fmt.Errorf("remove the small disk: %w", err)
	}
	return nil
}

// log appends a line to the story of the run.
func (w *world) log(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, fmt.Sprintf("%8.3f ", time.Since(w.start).Seconds())+fmt.Sprintf(format, args...))
}

// fail records an error that must not occur.
func (w *world) fail(err error) {
	w.log("PROBLEM: %v", err)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failures = append(w.failures, err)
}

// event is the beginning or the end of a fault.
type event struct {
	at  time.Duration
	do  func(fault) error
	of  fault
	how string
}

// runFaults runs a schedule of faults.
func (w *world) runFaults(ctx context.Context, faults []fault) {
	var events []event
	for _, f := range faults {
		events = append(events, event{f.at, w.begin, f, "begins"}, event{f.at + f.length, w.end, f, "ends"})
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	begun := time.Now()
	for _, e := range events {
		select {
		case <-time.After(time.Until(begun.Add(e.at))):
		case <-ctx.Done():
			return
		}
		w.log("%s: %v", e.how, e.of)
		if err := e.do(e.of); err != nil {
			w.fail(fmt.Errorf("%v %s: %w", e.of, e.how, err))
		}
		w.detectCrashes()
	}
}

// detectCrashes detects nodes that have ended unexpectedly.
func (w *world) detectCrashes() {
	for _, n := range w.currentNodes() {
		w.mu.Lock()
		down := w.down[n]
		w.mu.Unlock()
		if !down && !n.Running() {
			w.setDown(n, true)
			w.fail(fmt.Errorf("%s ended unexpectedly: see %s", n.Name, n.Log()))
		}
	}
}

func (w *world) setDown(n *lab.Node, yes bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.down[n] = yes
}

// heal ends all network faults. It waits until the cluster is whole and all hints are delivered.
func (w *world) heal(ctx context.Context) error {
	w.net.Heal()
	if w.normal != nil {
		w.normal()
	}
	healed := time.Now()
	w.log("the network faults end")
	if err := lab.AwaitWhole(ctx, w.currentNodes()); err != nil {
		return err
	}
	w.log("the nodes are connected")
	w.whole = time.Since(healed)
	if err := lab.AwaitHanded(ctx, w.currentNodes()); err != nil {
		return err
	}
	w.log("no hint is left")
	w.level = time.Since(healed)
	return nil
}
