// Package process is package lab for tests on the loopback interface: an error fails the test, and
// its end cleans up. It builds the program once.
//
// A test package calls Main from its TestMain. A Node can be started, killed, stopped and
// restarted. At the end of its test, a running node is killed by its process ID. Single and Cluster
// start the usual clusters. Conn is a client that exposes the exact replies, and can send single
// bytes.
//
// A Node and a Conn belong to one goroutine at a time, except Kill.
package process

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/need"
)

// patience is the time limit for every expected event. It is far longer than needed, for machines
// that are busy with other tests.
const patience = 2 * time.Minute

// pause is the time between checks of a condition that signals no event.
const pause = 10 * time.Millisecond

// binaryVariable names the program under test. Without it, this package builds a program.
const binaryVariable = "KVTEST_BINARY"

// buildDir is the directory of the built program. Main creates and removes it.
var buildDir string

// Main runs the tests and exits.
func Main(m *testing.M) {
	var err error
	if buildDir, err = os.MkdirTemp("", "kvstore-test-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	// The build must not use up a test's time limits. In the quick suite, most packages need no program.
	if !need.IsQuick() {
		Binary()
	}
	code := m.Run()
	os.RemoveAll(buildDir)
	os.Exit(code)
}

// Binary returns the path of the program under test. It exits if the program does not compile.
func Binary() string {
	if path := os.Getenv(binaryVariable); path != "" {
		return path
	}
	return build()
}

var build = sync.OnceValue(func() string {
	path := filepath.Join(buildDir, "kvstore")
	if out, err := exec.Command("go", "build", "-ldflags=-w", "-o", path, "kvstore").CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "build kvstore: %v\n%s", err, out)
		os.RemoveAll(buildDir)
		os.Exit(1)
	}
	return path
})

// These settings name a profile. Without one, a new cluster has the profile redis, or dynamo if 0.9.0 or earlier founds it.
const (
	Dynamo       = "cluster.profile=dynamo"
	RedisCluster = "cluster.profile=redis-cluster"
)

// Node is a kvstore process. Its addresses stay the same after a restart.
type Node struct {
	Name                       string
	Dir                        string // contains data/
	Client, Admin, Gossip, RPC string // addresses
	Settings                   []string
	Program                    string // program for the next start; "" for Binary

	t     testing.TB
	under []string // a command that runs the program; see Under
	lab   lab.Node // as of the last start
}

// New prepares a node without starting it. Settings have the form section.key=value; see also Dynamo.
func New(t testing.TB, name string, settings ...string) *Node {
	t.Helper()
	n := &Node{Name: name, Dir: t.TempDir(), Settings: settings, t: t}
	n.Client, n.Admin, n.Gossip, n.RPC = FreeAddress(t), FreeAddress(t), FreeAddress(t), FreeAddress(t)
	n.updateLab()
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() {
			t.Logf("what %s wrote:\n%s", n.Name, n.Output())
		}
	})
	return n
}

// Data returns the data directory.
func (n *Node) Data() string { return filepath.Join(n.Dir, "data") }

// Under makes a command run the program. The program and its arguments are appended to the
// arguments of the command, which must then become the program, as env and nice do.
func (n *Node) Under(command ...string) *Node {
	n.under = command
	return n
}

// updateLab passes on the fields that a test may change between starts.
func (n *Node) updateLab() {
	n.lab.Name, n.lab.Dir, n.lab.Client, n.lab.Admin = n.Name, n.Dir, n.Client, n.Admin
}

// launch starts the process.
func (n *Node) launch() error {
	n.updateLab()
	n.lab.Configure(cmp.Or(n.Program, Binary()), n.Gossip, n.RPC, n.Settings...)
	n.lab.Command = slices.Concat(n.under, n.lab.Command)
	return n.lab.Start()
}

// Launch starts the process and does not wait until it serves.
func (n *Node) Launch() {
	n.t.Helper()
	if err := n.launch(); err != nil {
		n.t.Fatalf("launch %s: %v", n.Name, err)
	}
}

// Start starts the node and fails the test if it does not serve.
func (n *Node) Start() *Node {
	n.t.Helper()
	if err := n.TryStart(); err != nil {
		n.t.Fatalf("start %s: %v", n.Name, err)
	}
	return n
}

// TryStart starts the node and waits until it serves. If the process ends first, the error contains
// the last line of its output.
func (n *Node) TryStart() error {
	if err := n.launch(); err != nil {
		return err
	}
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); {
		select {
		case <-n.lab.Done():
			lines := strings.Split(strings.TrimSpace(n.Output()), "\n")
			return fmt.Errorf("ended: %v: %s", n.lab.Err(), lines[len(lines)-1])
		case <-time.After(pause):
		}
		if n.lab.IsReady() {
			return nil
		}
	}
	n.Kill()
	return errors.New("does not serve")
}

// Pid returns the process ID.
func (n *Node) Pid() int { return n.lab.Pid() }

// Signal sends a signal to the process.
func (n *Node) Signal(s syscall.Signal) {
	n.t.Helper()
	if err := n.lab.Signal(s); err != nil {
		n.t.Fatal(err)
	}
}

// Kill ends the process like kill -9 and waits until it has ended. It does nothing if the process
// is not running.
func (n *Node) Kill() { n.lab.Kill() }

// Ended waits for the end of the process, up to patience, and returns its result.
func (n *Node) Ended() (ended bool, err error) {
	select {
	case <-n.lab.Done():
		return true, n.lab.Err()
	case <-time.After(patience):
		return false, nil
	}
}

// Wait waits until the process ends by itself, and returns its result.
func (n *Node) Wait() error {
	n.t.Helper()
	ended, err := n.Ended()
	if !ended {
		n.t.Fatalf("%s does not end", n.Name)
	}
	return err
}

// Stop shuts the node down in order.
func (n *Node) Stop() {
	n.t.Helper()
	n.Signal(syscall.SIGTERM)
	if err := n.Wait(); err != nil {
		n.t.Fatalf("stop %s: %v", n.Name, err)
	}
}

// Log returns the name of the file with the Output.
func (n *Node) Log() string { return n.lab.Log() }

// Output returns the output of all runs of the node.
func (n *Node) Output() string {
	b, err := os.ReadFile(n.Log())
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// Memory returns the resident memory of the process in bytes.
func (n *Node) Memory() int64 {
	n.t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", n.Pid()))
	if err != nil {
		n.t.Fatal(err)
	}
	pages, err := strconv.ParseInt(strings.Fields(string(b))[1], 10, 64)
	if err != nil {
		n.t.Fatal(err)
	}
	return pages * int64(os.Getpagesize())
}

// Single starts a cluster of one node.
func Single(t testing.TB, settings ...string) *Node {
	t.Helper()
	return New(t, "single", settings...).Start()
}

// Cluster starts size nodes and waits until all are connected.
func Cluster(t testing.TB, size int, settings ...string) []*Node {
	t.Helper()
	var nodes []*Node
	for i := range size {
		n := New(t, "n"+strconv.Itoa(i+1), settings...)
		if i > 0 {
			n.Settings = append(n.Settings[:len(settings):len(settings)], "cluster.join="+nodes[0].Gossip)
		}
		nodes = append(nodes, n.Start())
	}
	AwaitAll(t, nodes)
	return nodes
}

// AwaitAll waits until each of the nodes is connected to all others and all have the same ring.
func AwaitAll(t testing.TB, nodes []*Node) {
	t.Helper()
	last := ""
	Await(t, func() bool {
		epochs := map[int]bool{}
		for _, n := range nodes {
			epoch, err := n.lab.CheckWhole(len(nodes))
			if err != nil {
				last = err.Error()
				return false
			}
			epochs[epoch] = true
		}
		last = fmt.Sprint("its rings have the epochs ", epochs)
		return len(epochs) == 1
	}, func() string { return "the cluster is not whole: " + last })
}

// Await waits until a condition outside of this process holds.
func Await(t testing.TB, holds func() bool, why func() string) {
	t.Helper()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(pause) {
		if holds() {
			return
		}
	}
	t.Fatal(why())
}

// FreeAddress returns an address of the loopback interface that no node has.
func FreeAddress(t testing.TB) string {
	t.Helper()
	addresses, err := lab.FreeAddresses(nil, 1)
	if err != nil {
		t.Fatal(err)
	}
	return addresses[0]
}
