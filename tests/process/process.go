// Package process runs kvstore as its users do. It builds the program once. Nodes are processes
// with their own directories and free ports of the loopback interface, and a small client connects
// to them.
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
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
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
)

// patience is the time limit for every expected event. It is far longer than needed, for machines
// that are busy with other tests.
const patience = 2 * time.Minute

// pause is the time between checks of a condition that signals no event.
const pause = 10 * time.Millisecond

// web has a short timeout, because another program may listen on the address of a node.
var web = http.Client{Timeout: time.Second}

// binaryVariable names the program under test. If it is set before Main runs, Main does not build a
// program.
const binaryVariable = "KVTEST_BINARY"

// Main builds the program, runs the tests and exits.
func Main(m *testing.M) {
	if Binary() != "" {
		os.Exit(m.Run())
	}
	dir, err := os.MkdirTemp("", "kvstore-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	binary := filepath.Join(dir, "kvstore")
	code := 1
	if out, err := exec.Command("go", "build", "-o", binary, "kvstore").CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "build kvstore: %v\n%s", err, out)
	} else if err := os.Setenv(binaryVariable, binary); err != nil {
		fmt.Fprintln(os.Stderr, err)
	} else {
		code = m.Run()
	}
	os.RemoveAll(dir)
	os.Exit(code)
}

// Binary returns the path of the program under test.
func Binary() string { return os.Getenv(binaryVariable) }

// Node is a kvstore process. Its addresses stay the same after a restart.
type Node struct {
	Name                       string
	Dir                        string // contains data/ and log
	Client, Admin, Gossip, RPC string // addresses
	Settings                   []string
	Program                    string // program for the next start; "" for Binary

	t     testing.TB
	under []string // a command that runs the program; see Under

	mu     sync.Mutex
	cmd    *exec.Cmd
	exited chan struct{} // closed by the goroutine that waits for cmd
	err    error         // result of cmd; set before exited is closed
}

// New prepares a node without starting it. Settings have the form section.key=value.
func New(t testing.TB, name string, settings ...string) *Node {
	t.Helper()
	ports := freePorts(t, 4)
	n := &Node{Name: name, Dir: t.TempDir(), Settings: settings, t: t}
	for i, p := range []*string{&n.Client, &n.Admin, &n.Gossip, &n.RPC} {
		*p = net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[i]))
	}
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

// launch starts the process.
func (n *Node) launch() error {
	args := []string{"server", "--node.name=" + n.Name, "--server.listen=" + n.Client, "--admin.listen=" + n.Admin,
		"--cluster.gossip=" + n.Gossip, "--cluster.rpc=" + n.RPC, "--storage.dir=" + n.Data()}
	for _, s := range n.Settings {
		args = append(args, "--"+s)
	}
	args = slices.Concat(n.under, []string{cmp.Or(n.Program, Binary())}, args)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = n.Dir
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "KVSTORE_") {
			cmd.Env = append(cmd.Env, e)
		}
	}
	cmd.SysProcAttr = dieWithParent()
	log, err := os.OpenFile(filepath.Join(n.Dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	n.mu.Lock()
	n.cmd, n.exited, n.err = cmd, exited, nil
	n.mu.Unlock()
	go func() {
		err := cmd.Wait()
		n.mu.Lock()
		n.err = err
		n.mu.Unlock()
		close(exited)
	}()
	return nil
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
		case <-n.exited:
			lines := strings.Split(strings.TrimSpace(n.Output()), "\n")
			return fmt.Errorf("ended: %v: %s", n.err, lines[len(lines)-1])
		case <-time.After(pause):
		}
		if response, err := web.Get("http://" + n.Admin + "/readyz"); err == nil {
			response.Body.Close()
			if response.StatusCode == http.StatusOK {
				return nil
			}
		}
	}
	n.Kill()
	return errors.New("does not serve")
}

// Pid returns the process ID.
func (n *Node) Pid() int { return n.cmd.Process.Pid }

// Signal sends a signal to the process.
func (n *Node) Signal(s syscall.Signal) {
	n.t.Helper()
	if err := n.cmd.Process.Signal(s); err != nil {
		n.t.Fatalf("signal %v to %s: %v", s, n.Name, err)
	}
}

// Kill ends the process like kill -9 and waits until it has ended. It does nothing if the process
// is not running.
func (n *Node) Kill() {
	n.mu.Lock()
	cmd, exited := n.cmd, n.exited
	n.mu.Unlock()
	if cmd == nil {
		return
	}
	_ = cmd.Process.Kill() // an error means that it has ended
	<-exited
}

// Ended waits for the end of the process, up to patience, and returns its result.
func (n *Node) Ended() (ended bool, err error) {
	select {
	case <-n.exited:
		return true, n.err
	case <-time.After(patience):
		return false, nil
	}
}

// Wait waits until the process ends by itself, and returns its result.
func (n *Node) Wait() error {
	n.t.Helper()
	select {
	case <-n.exited:
		return n.err
	case <-time.After(patience):
		n.t.Fatalf("%s does not end", n.Name)
		return nil
	}
}

// Stop shuts the node down in order.
func (n *Node) Stop() {
	n.t.Helper()
	n.Signal(syscall.SIGTERM)
	if err := n.Wait(); err != nil {
		n.t.Fatalf("stop %s: %v", n.Name, err)
	}
}

// Output returns the output of all runs of the node.
func (n *Node) Output() string {
	b, err := os.ReadFile(filepath.Join(n.Dir, "log"))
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
			list, err := n.nodes()
			if err != nil {
				last = err.Error()
				return false
			}
			epochs[list.Epoch] = true
			whole := 0
			for _, other := range list.Nodes {
				if other.State == "alive" && other.Member && (other.Connected || other.ID == list.Self) {
					whole++
				}
			}
			if last = fmt.Sprintf("%s sees %+v", n.Name, list); whole != len(nodes) {
				return false
			}
		}
		return len(epochs) == 1
	}, func() string { return "the cluster is not whole: " + last })
}

// nodeList is the part of a node's /v1/nodes response that is needed here.
type nodeList struct {
	Self  string
	Epoch int
	Nodes []struct {
		ID, Name, State   string
		Member, Connected bool
	}
}

func (n *Node) nodes() (nodeList, error) {
	response, err := web.Get("http://" + n.Admin + "/v1/nodes")
	if err != nil {
		return nodeList{}, err
	}
	defer response.Body.Close()
	var list nodeList
	return list, json.NewDecoder(response.Body).Decode(&list)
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

// ChildAttributes makes another program end with the test process, as nodes do.
func ChildAttributes() *syscall.SysProcAttr { return dieWithParent() }

// FreeAddress returns an address of the loopback interface that no node has.
func FreeAddress(t testing.TB) string {
	t.Helper()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(freePorts(t, 1)[0]))
}

// freePorts returns ports that are free for TCP and UDP. They are below the range that the kernel
// uses for outgoing connections. The search starts at a position derived from the process ID, so
// that concurrent test programs use different ports.
func freePorts(t testing.TB, count int) []int {
	t.Helper()
	const first, last = 10000, 22000 // kvstore demo uses ports above these
	var ports []int
	portMu.Lock()
	defer portMu.Unlock()
	for range last - first {
		if nextPort == 0 {
			nextPort = first + os.Getpid()*397%(last-first)
		} else if nextPort++; nextPort == last {
			nextPort = first
		}
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(nextPort))
		l, err := net.Listen("tcp", address)
		if err != nil {
			continue
		}
		p, err := net.ListenPacket("udp", address)
		l.Close()
		if err != nil {
			continue
		}
		p.Close()
		if ports = append(ports, nextPort); len(ports) == count {
			return ports
		}
	}
	t.Fatal("there are no free ports")
	return nil
}

var (
	portMu   sync.Mutex
	nextPort int // guarded by portMu; 0 before the first search
)
