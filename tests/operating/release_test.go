package operating

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/process"
)

// released is the commit with which every later release must be compatible: its data, and its nodes
// in a mixed cluster.
const released = "15aa04e"

// buildReleased builds the program of the released commit. If the history lacks that commit, as in
// a shallow clone, it returns the current program.
func buildReleased(t *testing.T) (program string) {
	t.Helper()
	source := t.TempDir()
	git := exec.Command("git", "archive", released)
	git.Dir = "../.." // otherwise the archive contains only this directory
	archive, err := git.Output()
	if err != nil {
		t.Logf("the history has no %s: %v; the present program takes its place", released, err)
		return process.Binary()
	}
	tar := exec.Command("tar", "-x", "-C", source)
	tar.Stdin = bytes.NewReader(archive)
	if out, err := tar.CombinedOutput(); err != nil {
		t.Fatalf("unpack %s: %v\n%s", released, err, out)
	}
	program = filepath.Join(source, "released")
	build := exec.Command("go", "build", "-pgo=off", "-o", program, ".")
	build.Dir = source
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", released, err, out)
	}
	return program
}

// TestUpgradeFromTheRelease upgrades a cluster of the released version node by node under a client.
// The client may see only closed connections. In the mixed cluster, all nodes must serve the data
// that either version has written.
func TestUpgradeFromTheRelease(t *testing.T) {
	t.Parallel()
	program := buildReleased(t)
	var nodes []*process.Node
	for _, name := range []string{"n1", "n2", "n3"} {
		n := process.New(t, name, slices.Clip(tolerantTimeouts)...)
		n.Program = program
		if len(nodes) > 0 {
			n.Settings = append(n.Settings, "cluster.join="+nodes[0].Gossip)
		}
		n.Start()
		nodes = append(nodes, n)
	}
	process.AwaitAll(t, nodes)
	w, hot := startWriter(t, nodes), startHotKeys(t, nodes)
	c := process.Dial(t, nodes[2].Client)
	c.Expect("SET before x EX 100000", "OK")
	c.Expect("INCRBY counter 5", "5")
	w.awaitWrites(300)
	for _, n := range nodes {
		n.Stop()
		w.awaitWrites(100)
		n.Program = ""
		n.Start()
		useSeveralKeys(t, n)
		awaitLevel(t, nodes)
		w.awaitWrites(100)
		for _, at := range nodes {
			process.Dial(t, at.Client).Expect("GET before", "x")
			useSeveralKeys(t, at)
		}
		if n != nodes[2] && program != process.Binary() {
			for _, command := range []string{"WATCH before", "EVAL return 0", "SET before y IFEQ x", "DELEX before", "QUORUM STRICT GET before", "RESTORE k 0 v", "HSET hash field x"} {
				process.Dial(t, n.Client).ExpectPrefix(command, "-ERR this command is not available until every node")
			}
		}
		process.Dial(t, n.Client).ExpectPrefix("INCR counter", "")
		if n != nodes[2] && program != process.Binary() {
			process.Dial(t, n.Client).ExpectPrefix("ACL SETUSER app", "-ERR users are refused until every node enforces them")
		}
	}
	hot.stopOnceSynced()
	w.stopWithoutErrors()
	for _, n := range nodes {
		checkKeys(t, n, "ALL", w.count())
		process.Dial(t, n.Client).Expect("GET counter", "8")
		process.Dial(t, n.Client).Expect("WATCH before", "OK")
		process.Dial(t, n.Client).Expect("SADD set "+n.Name, "1")
	}
	process.Dial(t, nodes[0].Client).Expect("ACL SETUSER app on >p", "OK")
	for _, n := range nodes {
		login(t, n, "app p")
	}
	old := process.New(t, "old", nodes[2].Settings...)
	if old.Program = program; program != process.Binary() && (old.TryStart() == nil || !strings.Contains(old.Output(), "this node speaks 8")) {
		t.Error("a cluster with users does not refuse the released version")
	}
}

// useSeveralKeys sends the commands that are transactions once all nodes are upgraded.
func useSeveralKeys(t *testing.T, n *process.Node) {
	t.Helper()
	c := process.Dial(t, n.Client)
	c.Expect("MSET {m}a 1 {m}b 2", "OK")
	c.Expect("RENAME {m}a {m}c", "OK")
	c.Expect("COPY {m}b {m}d", "1")
	c.Expect("MSETNX {m}a 3 {m}e 4", "1")
	c.Expect("MGET {m}a {m}b {m}c {m}d {m}e", "[3 2 1 2 4]")
	c.Expect("DEL {m}a {m}b {m}c {m}d {m}e", "5")
}
