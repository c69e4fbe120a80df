package script

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// fullAfter is how long a disk must reject writes before the test considers it full. A compaction
// that finds no space frees what it has written, and the node retries the disk once a second.
const fullAfter = 2500 * time.Millisecond

const diskIsFull = "-MISCONF refused: the disk is full"

// TestFullDisk checks that a node with a full disk rejects writes with MISCONF and serves reads. No
// acknowledged write may be lost. Once space is free, writes must succeed again without a restart.
//
// The disk is a small tmpfs in the node's own mount namespace. It disappears with the node, and the
// test accesses it through /proc.
func TestFullDisk(t *testing.T) {
	need.Root(t)
	t.Parallel()
	n := process.New(t, "n1", "storage.memtable_size=1MiB", "storage.compression=none")
	namespace := []string{"unshare", "--mount"}
	if os.Getuid() != 0 {
		namespace = append(namespace, "--user", "--map-root-user")
	}
	if out, err := exec.Command(namespace[0], append(namespace[1:], "true")...).CombinedOutput(); err != nil {
		t.Fatalf("this test mounts a small tmpfs, for which it must be root or allowed to make a user namespace: %v: %s", err, out)
	}
	mount := `mkdir -p "$0" && mount -t tmpfs -o size=48m tmpfs "$0" && head -c 12000000 /dev/zero >"$0/ballast" && exec "$@"`
	n.Under(append(namespace, "bash", "-c", mount, n.Data())...)
	n.Start()
	inside := filepath.Join("/proc", fmt.Sprint(n.Pid()), "root", n.Data())

	c := process.Dial(t, n.Client)
	random := rand.New(rand.NewPCG(1, 2))
	value := func(i int) string { return fmt.Sprintf("%d:%s", i, strings.Repeat(fmt.Sprint(i), 20000)) }
	var written []int
	i := 0
	fill := func() {
		refusal, since := "", time.Time{}
		for i < 1000 && (since.IsZero() || time.Since(since) < fullAfter) {
			got, err := c.Try("SET", fmt.Sprintf("key:%d", i), value(i))
			switch {
			case err != nil: // the log was full during the write: the outcome is unknown
				c = process.Dial(t, n.Client)
			case got == "OK":
				written = append(written, i)
				since = time.Time{}
				i++
			case since.IsZero():
				refusal, since = got, time.Now()
			default:
				time.Sleep(50 * time.Millisecond)
			}
		}
		if refusal != diskIsFull {
			t.Fatalf("after %d writes: %q", len(written), refusal)
		}
		t.Logf("after %d writes: %s", len(written), refusal)
	}
	check := func() {
		t.Helper()
		random.Shuffle(len(written), func(i, j int) { written[i], written[j] = written[j], written[i] })
		for _, i := range written {
			if got := c.Do("GET", fmt.Sprintf("key:%d", i)); got != value(i) {
				t.Fatalf("key:%d reads as %.60q of %d bytes", i, got, len(got))
			}
		}
	}
	// The node may find room by itself, because a flush frees a log. Only a round that ends full counts.
	for isFull := false; !isFull; isFull = c.Do("SET", "another", "x") == diskIsFull {
		fill()
		check()
		c.Expect("PING", "PONG")
		key := fmt.Sprint("key:", slices.Min(written))
		process.Await(t, func() bool { return c.Do("DEL", key) == "1" }, func() string { return "DEL on a full disk: " + c.Do("DEL", key) })
		c.Expect("GET "+key, "(nil)")
		written = slices.Sorted(slices.Values(written))[1:]
	}
	if !strings.Contains(n.Output(), "no space left on device") {
		t.Errorf("the log does not say what the disk said:\n%s", n.Output())
	}

	if err := os.Remove(filepath.Join(inside, "ballast")); err != nil {
		t.Fatal(err)
	}
	process.Await(t, func() bool { return c.Do("SET", "another", "x") == "OK" }, func() string { return "with space again: " + c.Do("SET", "another", "x") })
	c.Expect("GET another", "x")
	check()
}
