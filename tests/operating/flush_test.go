package operating

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func checkpointsOf(n *process.Node) []string {
	dirs, _ := filepath.Glob(n.Data() + "/flushed-*")
	return dirs
}

// The test follows "Undo a flush" of the manual.
func TestUndoAFlush(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const keys = 200
	nodes := process.Cluster(t, 3)
	awaitLevel(t, nodes)
	c := process.Dial(t, nodes[0].Client)
	for i := range keys {
		c.Expect("SET "+keyOf(i)+" "+keyOf(i), "OK")
	}
	address := regexp.MustCompile(` addr=(\S+)`).FindStringSubmatch(c.Do("CLIENT", "INFO"))[1]
	c.Send("FLUSHALL", "SET "+keyOf(0)+" later", "SET later x", "FLUSHALL")
	c.ExpectNext("OK", "OK", "OK", "OK")
	c.Send("MULTI", "SET a b", "FLUSHDB", "EXEC")
	c.ExpectNext("OK", "QUEUED", "QUEUED", "[OK OK]")
	for _, command := range []string{"FLUSHALL", "FLUSHDB"} {
		line := regexp.MustCompile(`(?m)^.*` + command + `.*$`)
		process.Await(t, func() bool {
			said := line.FindString(nodes[0].Output())
			return strings.Contains(said, address) && strings.Contains(said, "default")
		}, func() string { return "the log does not say who sent " + command })
	}
	for _, n := range nodes {
		awaitStatus(t, n, " keys here) can be undone for 23h, from "+n.Data()+"/flushed-")
		n.Kill()
	}
	for i, n := range nodes {
		from := checkpointsOf(n)[0]
		if i == 0 { // a new directory works too
			from = strings.Replace(from, n.Data(), n.Data()+".old", 1)
			if err := os.Rename(n.Data(), n.Data()+".old"); err != nil {
				t.Fatal(err)
			}
		}
		mustRun(t, "backup", "verify", from)
		expectFailure(t, "--all=WORD", "restore", from, "--storage.dir="+n.Data())
		mustRun(t, "restore", from, "--all=undo", "--storage.dir="+n.Data())
		n.Launch()
	}
	process.AwaitAll(t, nodes)
	checkKeys(t, nodes[1], "QUORUM", keys)
	c = process.Dial(t, nodes[2].Client)
	c.Expect("EXISTS later", "0")

	if said := mustRun(t, "backup", "drop-flushed", "--admin.listen="+nodes[2].Admin); !strings.Contains(said, "dropped 2 checkpoints") {
		t.Errorf("the drop of the used checkpoints says %s", said)
	}
	if left, _ := filepath.Glob(nodes[2].Data() + "/replaced-*"); left != nil {
		t.Errorf("%s is left", left)
	}
	awaitErased(t, nodes[2]) // it would drop the next checkpoints too
	c.Expect("CONFIG SET storage.keep_flushed 0s", "OK")
	c.Expect("FLUSHALL", "OK")
	if said := mustRun(t, "backup", "drop-flushed", "--admin.listen="+nodes[2].Admin); !strings.Contains(said, "dropped 2 checkpoints") {
		t.Errorf("the drop says %s", said)
	}
	for _, n := range nodes {
		if left := checkpointsOf(n); left != nil {
			t.Errorf("%s keeps %s", n.Name, left)
		}
	}
}
