package operating

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// kvstore runs a command and returns its output and its result.
func kvstore(t *testing.T, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), process.Binary(), args...)
	cmd.Dir = t.TempDir()
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// mustRun is like kvstore, but fails the test if the command fails.
func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	out, err := kvstore(t, args...)
	if err != nil {
		t.Fatalf("kvstore %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func backUp(t *testing.T, n *process.Node) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "backup-"+n.Name)
	mustRun(t, "backup", "--node", dir, "--admin.listen="+n.Admin)
	return dir
}

// destroy kills a node and deletes its data.
func destroy(t *testing.T, n *process.Node) {
	t.Helper()
	n.Kill()
	if err := os.RemoveAll(n.Data()); err != nil {
		t.Fatal(err)
	}
}

// TestRestoreOneNode backs up a node during writes, deletes its data and restores the backup.
// The node must return as the same member. It must have the writes since the backup, and must not
// have the keys deleted since.
func TestRestoreOneNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	w := startWriter(t, nodes[:2])
	w.awaitWrites(200)
	c := process.Dial(t, nodes[0].Client)
	c.Expect("QUORUM CALL quorum all SET deleted x", "OK") // W=all, so that the backup contains it
	c.Expect("QUORUM CALL quorum all SET replaced x", "OK")
	dir := backUp(t, nodes[2])
	c.Expect("DEL deleted", "1")
	c.Expect("SET replaced y", "OK")
	w.awaitWrites(200)
	destroy(t, nodes[2])
	w.awaitWrites(200)
	mustRun(t, "restore", dir, "--storage.dir="+nodes[2].Data())
	nodes[2].Start()
	process.AwaitAll(t, nodes)
	w.stop()
	awaitLevel(t, nodes)
	checkKeys(t, nodes[2], "ONE", w.count())
	own := process.Dial(t, nodes[2].Client)
	own.Expect("QUORUM SET R one", "OK") // only its own copy, which no read repairs
	own.Expect("GET deleted", "(nil)")
	own.Expect("GET replaced", "y")
	if out := mustRun(t, "status", "--admin.listen="+nodes[2].Admin); !strings.Contains(out, "3 nodes, all alive") {
		t.Errorf("the cluster afterwards:\n%s", out)
	}
}

// TestRestoreAllNodes backs up all nodes in turn during writes, and deletes their data. From
// the backups it creates a cluster with another name and other addresses. The new cluster must have
// all writes from before the first backup, and the profile. Its ring must accept changes.
func TestRestoreAllNodes(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	w := startWriter(t, nodes)
	w.awaitWrites(200)
	before := w.count()
	writeSiblings(t, nodes[0])
	var dirs []string
	for _, n := range nodes {
		dirs = append(dirs, backUp(t, n))
		w.awaitWrites(50)
	}
	w.stopWithoutErrors()
	for _, n := range nodes {
		destroy(t, n)
	}
	var restored []*process.Node
	for i, n := range nodes {
		m := process.New(t, n.Name, "cluster.name=again")
		if i > 0 {
			m.Settings = append(m.Settings, "cluster.join="+restored[0].Gossip)
		}
		restored = append(restored, m)
		expectFailure(t, "add --accept-single-nodes", "restore", dirs[i], "--all=monday", "--storage.dir="+m.Data())
		out := mustRun(t, "restore", dirs[i], "--all=monday", "--accept-single-nodes", "--cluster.name=again", "--storage.dir="+m.Data())
		if !strings.Contains(out, "cluster again has the new id") {
			t.Errorf("restore says %s", out)
		}
	}
	started := make(chan error, len(restored))
	for _, n := range restored { // no node serves before it finds another one
		go func() { started <- n.TryStart() }()
	}
	for range restored {
		if err := <-started; err != nil {
			t.Fatal(err)
		}
	}
	process.AwaitAll(t, restored)
	all := []string{"MGET"}
	for i := range before {
		all = append(all, keyOf(i))
	}
	for _, n := range restored {
		c, reply := process.Dial(t, n.Client), ""
		process.Await(t, func() bool { // until enough copies of each partition are filled
			reply = c.Do(all...)
			return !strings.Contains(reply, "NOQUORUM")
		}, func() string { return n.Name + " answers " + reply })
		checkKeys(t, n, "QUORUM", before)
		expectSiblings(t, n)
	}
	expectConduct(t, conductOfNew["redis"], restored...)
	c := process.Dial(t, restored[1].Client)
	c.Expect("SET after x", "OK")
	process.Await(t, func() bool {
		_, err := kvstore(t, "cluster", "weight", "n3", "2", "--yes", "--admin.listen="+restored[0].Admin)
		return err == nil
	}, func() string { return "the ring of the restored cluster does not change" })
}

// TestRestoreSingleNodeCluster checks that the restore of a one-node cluster needs no further
// options.
func TestRestoreSingleNodeCluster(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t)
	process.Dial(t, n.Client).Expect("SET k v", "OK")
	dir := backUp(t, n)
	destroy(t, n)
	mustRun(t, "restore", dir, "--storage.dir="+n.Data())
	n.Start()
	process.Dial(t, n.Client).Expect("GET k", "v")
}

// TestInvalidBackupsAndRestores checks that impossible requests fail with an error of one line.
func TestInvalidBackupsAndRestores(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t, "storage.memtable_size=1MiB")
	dir := backUp(t, n)
	damaged := backUp(t, n)
	files, err := filepath.Glob(filepath.Join(damaged, "MANIFEST*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("%v, %v", files, err)
	}
	if err := os.WriteFile(files[0], []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	half := t.TempDir()
	if err := os.WriteFile(filepath.Join(half, "restoring"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	stopped := process.New(t, "stopped")
	at, to := "--admin.listen="+n.Admin, "--storage.dir="+filepath.Join(t.TempDir(), "new")
	for _, tc := range []struct {
		args []string
		want string
	}{
		{[]string{"backup", at}, "want a directory"},
		{[]string{"backup", "monday", at}, "give the whole path, such as /"},
		{[]string{"backup", "--node", dir, at}, "is not empty"},
		{[]string{"backup", "--node", "--cluster", dir, at}, "either"},
		{[]string{"backup", "--node", filepath.Join(n.Data(), "x"), at}, "in the node's own directory"},
		{[]string{"backup", filepath.Join(n.Data(), "x"), at}, "in the node's own directory"},
		{[]string{"backup", filepath.Join(file, "x"), at}, "not a directory"},
		{[]string{"restore", to}, "want the directory of a backup"},
		{[]string{"restore", n.Dir, to}, "is no backup"},
		{[]string{"restore", filepath.Join(file, "monday.tar"), to}, "monday.tar: not a directory"},
		{[]string{"restore", damaged, to}, "is damaged: it has 1 bytes"},
		{[]string{"restore", dir, "--storage.dir=" + n.Data()}, "is not empty"},
		{[]string{"restore", dir, to, "--ring=" + dir}, "--ring is for --all"},
		{[]string{"server", "--storage.dir=" + half, "--server.listen=" + stopped.Client, "--admin.listen=" + stopped.Admin,
			"--cluster.gossip=" + stopped.Gossip, "--cluster.rpc=" + stopped.RPC}, "was not restored to the end"},
	} {
		out, err := kvstore(t, tc.args...)
		lines := strings.Split(strings.TrimSpace(out), "\n")
		if err == nil || !strings.Contains(out, tc.want) || len(lines) != 1 && tc.args[0] != "server" {
			t.Errorf("kvstore %s: %v, want one line with %q:\n%s", strings.Join(tc.args, " "), err, tc.want, out)
		}
	}
	left, err := filepath.Glob(filepath.Join(strings.TrimPrefix(to, "--storage.dir="), "*"))
	if err != nil || !slices.Equal(left, nil) {
		t.Errorf("a refused restore left files: %v, %v", left, err)
	}
}
