package script

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// processorTime returns the processor time that a node has used.
func processorTime(t *testing.T, n *process.Node) time.Duration {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	ticks := 0
	for _, f := range fields[11:13] { // utime and stime, in hundredths of a second
		n, err := strconv.Atoi(f)
		if err != nil {
			t.Fatal(err)
		}
		ticks += n
	}
	return time.Duration(ticks) * 10 * time.Millisecond
}

// TestOutOfDescriptors takes all file descriptors from a node. Once its log and memtable are
// full, the node must reject writes, serve reads and not busy-loop. When descriptors are available
// again, it must accept writes, clients and other nodes without a restart.
func TestOutOfDescriptors(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t, "storage.memtable_size=1MiB")
	active := process.Dial(t, n.Client)
	active.Expect("SET kept 1", "OK")
	var before unix.Rlimit
	if err := unix.Prlimit(n.Pid(), unix.RLIMIT_NOFILE, nil, &before); err != nil {
		t.Fatal(err)
	}
	if err := unix.Prlimit(n.Pid(), unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 4, Max: before.Max}, nil); err != nil {
		t.Fatal(err)
	}
	// The file of the clock may need a descriptor before the log does. The reply then names that too.
	refused := regexp.MustCompile(`^-OVERLOADED refused: (reserve timestamps .*)?the node is short of file descriptors or memory$`)
	value, got := strings.Repeat("v", 20_000), "OK"
	for i := 0; got == "OK" && i < 1000; i++ {
		got = active.Do("SET", fmt.Sprint("key", i), value)
	}
	if !refused.MatchString(got) {
		t.Errorf("a write without descriptors: %s", got)
	}
	active.Expect("GET kept", "1")
	used := processorTime(t, n)
	waiting, err := process.TryDial(t, n.Client) // the kernel accepts the connection; the node cannot yet
	if err != nil {
		t.Fatal(err)
	}
	defer waiting.Close()
	time.Sleep(2 * time.Second)
	if used = processorTime(t, n) - used; used > time.Second {
		t.Errorf("in two seconds of waiting for descriptors it used %v of a processor", used)
	}
	if err := unix.Prlimit(n.Pid(), unix.RLIMIT_NOFILE, &before, nil); err != nil {
		t.Fatal(err)
	}
	waiting.Expect("GET kept", "1")
	process.Await(t, func() bool { return waiting.Do("SET", "after", value) == "OK" }, func() string {
		return "there are descriptors again, and a write answers " + waiting.Do("SET", "after", value)
	})
	process.AwaitAll(t, []*process.Node{n, process.New(t, "n2", "cluster.join="+n.Gossip).Start()})
}
