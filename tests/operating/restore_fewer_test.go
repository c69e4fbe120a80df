package operating

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// Six nodes are restored at other addresses. While only three run, no key reads as missing. Then the test
// follows "Restore onto fewer machines" of the manual.
func TestRestoreOntoFewerMachines(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const keys = 300
	settings := []string{process.RedisCluster, "server.routing=proxy", "cluster.partitions=32"} // see partitionsOf
	old := process.Cluster(t, 6, settings...)
	c := process.Dial(t, old[0].Client)
	for i := range keys {
		c.Expect("QUORUM CALL all all SET "+keyOf(i)+" "+keyOf(i), "OK")
	}
	var archive []byte
	said, file := "", filepath.Join(t.TempDir(), "all.tar")
	process.Await(t, func() bool {
		var err error
		archive, said, err = piped(t, nil, "backup", "-", "--admin.listen="+old[0].Admin)
		return err == nil
	}, func() string { return said })
	if err := os.WriteFile(file, archive, 0o600); err != nil {
		t.Fatal(err)
	}
	lacking := strings.Join(slices.Sorted(slices.Values(regexp.MustCompile(`\bn\d\b`).FindAllString(c.Do("QUORUM", "KEY", keyOf(0)), -1))), ", ")
	var first, rest []*process.Node
	for _, n := range old {
		destroy(t, n)
		m := process.New(t, n.Name, settings...)
		mustRun(t, "restore", file, "--all=monday", "--node.name="+m.Name, "--storage.dir="+m.Data())
		if strings.Contains(lacking, m.Name) {
			rest = append(rest, m)
		} else {
			first = append(first, m)
		}
	}
	all := append(first[:3:3], rest...)
	for _, n := range all[1:] {
		n.Settings = append(n.Settings[:len(settings):len(settings)], "cluster.join="+first[0].Gossip)
	}
	for _, n := range first {
		n.Launch()
	}
	process.Await(t, func() bool {
		said, _ = kvstore(t, "status", "--admin.listen="+first[0].Admin)
		return strings.Contains(said, "3 alive, 3 dead") && strings.Contains(said, "no restored replica: restore and start "+lacking+"\n")
	}, func() string { return said })
	if said, err := kvstore(t, "health", "--admin.listen="+first[0].Admin); err == nil {
		t.Errorf("health says %s", said)
	}
	c = process.Dial(t, first[0].Client)
	for _, command := range []string{"GET " + keyOf(0), "INCR " + keyOf(0), "SET " + keyOf(0) + " x", "DBSIZE", "KEYS *"} {
		c.ExpectPrefix(command, "-NOQUORUM")
	}

	for _, n := range rest {
		n.Launch()
	}
	process.AwaitAll(t, all)
	mustRun(t, "cluster", "commit", "--decommission="+rest[0].Name, "--decommission="+rest[1].Name, "--decommission="+rest[2].Name, "--yes", "--admin.listen="+first[0].Admin)
	for _, n := range rest {
		if err := n.Wait(); err != nil {
			t.Fatal(err)
		}
	}
	for i := range keys {
		c.Expect("QUORUM CALL all all GET "+keyOf(i), keyOf(i))
	}
}

// A partition whose only replica is started empty answers no reads, until the operator gives up its keys. Dynamo
// refuses each read at once, where a strict node first waits for a leader.
func TestRestoreWithAnEmptyNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const keys = 100
	nodes, dir := process.Cluster(t, 3, append([]string{"replication.n=1"}, smallDynamo...)...), t.TempDir()
	c := process.Dial(t, nodes[0].Client)
	for i := range keys {
		c.Expect("SET "+keyOf(i)+" v", "OK")
	}
	upload(t, nodes[0], dir)
	for i, n := range nodes {
		if destroy(t, n); i < 2 {
			mustRun(t, "restore", dir, "--all=monday", "--node.name="+n.Name, "--storage.dir="+n.Data())
		}
	}
	for _, n := range nodes {
		n.Launch()
	}
	replies := func() (missing, refused int) {
		c := process.Dial(t, nodes[0].Client)
		for i := range keys {
			if reply := c.Do("QUORUM", "CALL", "one", "one", "GET", keyOf(i)); reply == "(nil)" {
				missing++
			} else if reply != "v" {
				refused++
			}
		}
		return missing, refused
	}
	awaitStatus(t, nodes[0], "all were started empty: restore n3")
	missing, lacking := replies()
	if missing > 0 || lacking == 0 {
		t.Errorf("%d keys read as missing, and %d get an error", missing, lacking)
	}
	mustRun(t, "repair", "--forget-lost", "--admin.listen="+nodes[0].Admin)
	if missing, refused := replies(); missing != lacking || refused > 0 {
		t.Errorf("afterwards %d of %d keys read as missing, and %d get an error", missing, lacking, refused)
	}
}
