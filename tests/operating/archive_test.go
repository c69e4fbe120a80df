package operating

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// piped runs a command with some input, and returns its output and its messages.
func piped(t *testing.T, in []byte, args ...string) (out []byte, messages string, err error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), process.Binary(), args...)
	cmd.Dir, cmd.Stdin, cmd.Stderr = t.TempDir(), bytes.NewReader(in), &stderr
	out, err = cmd.Output()
	return out, stderr.String(), err
}

// newVolume gives a node the directory of a new file system.
func newVolume(t *testing.T, n *process.Node) {
	if err := os.MkdirAll(filepath.Join(n.Data(), "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
}

func expectOnly(t *testing.T, dir, name string) {
	t.Helper()
	if left, _ := os.ReadDir(dir); len(left) != 1 || left[0].Name() != name {
		t.Errorf("%s has %v, want only %s", dir, left, name)
	}
}

// One command backs up a cluster to standard output, and each node takes its part from standard input.
func TestArchiveOfCluster(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes, value := process.Cluster(t, 3), text(300_000)
	c := process.Dial(t, nodes[0].Client)
	for i := range 8 {
		c.Do("SET", fmt.Sprint(i), text(300_000+2*i))
	}
	var archive []byte
	var said string
	backUpAll := func() (err error) {
		archive, said, err = piped(t, nil, "backup", "-", "--admin.listen="+nodes[0].Admin)
		return err
	}
	process.Await(t, func() bool { return backUpAll() == nil }, func() string { return said }) // a new cluster may still move data
	if err := backUpAll(); err != nil || !strings.HasPrefix(said, "archive: n1, n2, n3, ") {
		t.Fatalf("a second backup: %v, %s", err, said)
	}
	whole := archive
	for _, n := range nodes {
		if _, err := os.Stat(filepath.Join(n.Data(), "backup.tmp")); err == nil {
			t.Errorf("%s keeps its backup", n.Name)
		}
	}
	destroy(t, nodes[1])
	destroy(t, nodes[2])
	if err := backUpAll(); err == nil || !strings.Contains(said, "n3") || len(archive) > 0 {
		t.Errorf("a backup without a majority: %v, %d bytes, %s", err, len(archive), said)
	}

	restore := func(n *process.Node, name string, archive []byte) (string, error) {
		_, said, err := piped(t, archive, "restore", "-", "--all=monday", "--node.name="+name, "--storage.dir="+n.Data())
		return said, err
	}
	flipped := bytes.Clone(whole)
	flipped[bytes.LastIndex(whole, []byte(`"history"`))]++
	newVolume(t, nodes[2])
	for _, bad := range []struct {
		name, want string
		archive    []byte
	}{{"n1", "cut short", whole[:len(whole)/2]}, {"n3", "is damaged", flipped}, {"n4", "but not n4", whole}, {"n3", "not an archive", nil}} {
		if said, err := restore(nodes[2], bad.name, bad.archive); err == nil || !strings.Contains(said, bad.want) {
			t.Errorf("restore says %v, %s; want %s", err, said, bad.want)
		}
		expectOnly(t, nodes[2].Data(), "lost+found")
	}
	destroy(t, nodes[0])
	for _, n := range nodes {
		newVolume(t, n)
		if said, err := restore(n, n.Name, whole); err != nil {
			t.Fatal(err, said)
		}
	}
	for _, n := range nodes {
		n.Launch()
	}
	process.AwaitAll(t, nodes)
	if got := process.Dial(t, nodes[2].Client).Do("GET", "0"); got != value {
		t.Errorf("the restored cluster has %.100s", got)
	}
}

// An archive of one node is restored under any configured name, also from a file. The backup of a process
// that was killed does not stay.
func TestArchiveOfNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t)
	process.Dial(t, n.Client).Expect("SET k v", "OK")
	n.Kill()
	left, file := filepath.Join(n.Data(), "backup.tmp"), filepath.Join(t.TempDir(), "n1.tar")
	if err := os.CopyFS(left, fstest.MapFS{"000001.sst": {}}); err != nil {
		t.Fatal(err)
	}
	archive, said, err := piped(t, nil, "backup", "-", "--admin.listen="+n.Start().Admin)
	if err != nil || os.WriteFile(file, archive, 0o600) != nil {
		t.Fatal(err, said)
	}
	destroy(t, n)
	expectFailure(t, "but not n2", "restore", file, "--all=monday", "--node.name=n2", "--storage.dir="+n.Data())
	mustRun(t, "restore", file, "--storage.dir="+n.Data())
	process.Dial(t, n.Start().Client).Expect("GET k", "v")
}

// A cluster is backed up during strict transactions, while one node is down. That node begins empty after the restore.
func TestArchiveWithoutOneNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	awaitLevel(t, nodes)
	destroy(t, nodes[2])
	c, keys := process.Dial(t, nodes[1].Client), strings.Fields("a b c d e f")
	add := append([]string{"EVAL", "for _, k in ipairs(KEYS) do redis.call('incr', k) end return 1", "6"}, keys...)
	var archive []byte
	var said string
	done := make(chan error, 1)
	for began := false; len(done) == 0; began = true {
		if reply := c.Do(add...); reply != "1" {
			t.Fatalf("during the backup: %s", reply)
		}
		if !began {
			go func() {
				var err error
				archive, said, err = piped(t, nil, "backup", "-", "--admin.listen="+nodes[0].Admin)
				done <- err
			}()
		}
	}
	if <-done != nil || !strings.Contains(said, "the archive lacks n3") {
		t.Fatalf("the backup says %s", said)
	}
	for _, n := range nodes[:2] {
		destroy(t, n)
		out, said, err := piped(t, archive, "restore", "-", "--all=monday", "--node.name="+n.Name, "--storage.dir="+n.Data())
		if err != nil || !bytes.Contains(out, []byte("the archive lacks n3")) {
			t.Fatalf("the restore: %v, %s%s", err, out, said)
		}
	}
	for _, n := range nodes {
		n.Launch()
	}
	process.AwaitAll(t, nodes)
	awaitLevel(t, nodes)
	c = process.Dial(t, nodes[2].Client)
	var first string
	process.Await(t, func() bool { first = c.Do(add...); return first == "1" }, func() string { return first })
	if first = c.Do("GET", keys[0]); first == "1" {
		t.Error("the restored cluster is empty")
	}
	for _, key := range keys {
		c.Expect("GET "+key, first)
	}
}
