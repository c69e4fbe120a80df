package operating

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvstore/server/admin"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// upload backs up a cluster to a repository, once its ring rests.
func upload(t *testing.T, n *process.Node, args ...string) (u admin.Upload) {
	t.Helper()
	said := ""
	process.Await(t, func() bool {
		out, messages, err := piped(t, nil, append([]string{"backup", "--json", "--admin.listen=" + n.Admin}, args...)...)
		said = messages
		return err == nil && json.Unmarshal(out, &u) == nil
	}, func() string { return said })
	return u
}

func expectFailure(t *testing.T, want string, args ...string) {
	t.Helper()
	if said, err := kvstore(t, args...); err == nil || !strings.Contains(said, want) {
		t.Errorf("kvstore %s: %v, want %q in:\n%s", args, err, want, said)
	}
}

func awaitStatus(t *testing.T, n *process.Node, want string) {
	t.Helper()
	said := ""
	process.Await(t, func() bool {
		said, _ = kvstore(t, "status", "--admin.listen="+n.Admin)
		return strings.Contains(said, want)
	}, func() string { return said })
}

// A repository in a directory outlives the kill of the node that leads a backup, and a damaged file.
func TestRepositoryInADirectory(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes, dir := process.Cluster(t, 3), filepath.Join(t.TempDir(), "repository")
	c := process.Dial(t, nodes[1].Client)
	c.Expect("SET k old", "OK")
	process.Dial(t, nodes[2].Client).Expect("CONFIG SET backup.scheduled true backup.max_age 1ms", "OK")
	awaitStatus(t, nodes[0], "no backup of n3 has succeeded in ")
	upload(t, nodes[0], dir)
	awaitStatus(t, nodes[2], "\nlast backup: ")
	awaitStatus(t, nodes[0], "the last good backup of n3 is ")

	c.Expect("SET k new", "OK")
	var noise strings.Builder
	for noise.Len() < 1<<20 {
		noise.WriteString(rand.Text())
	}
	c.Do("QUORUM", "CALL", "all", "all", "SET", "large", noise.String())
	c.Expect("CONFIG SET transfer.rate 64KiB", "OK") // n2 holds the backup up
	killed := exec.CommandContext(t.Context(), process.Binary(), "backup", dir, "--admin.listen="+nodes[0].Admin)
	if err := killed.Start(); err != nil {
		t.Fatal(err)
	}
	process.Await(t, func() bool { _, err := os.Stat(filepath.Join(nodes[1].Data(), "backup.tmp")); return err == nil }, func() string { return "no backup begins" })
	expectFailure(t, "in use by a backup that node n1 began", "backup", "prune", dir, "--keep=0s")
	expectFailure(t, "in use by a backup that node n1 began", "backup", dir, "--admin.listen="+nodes[2].Admin)
	expectFailure(t, "under way already", "backup", dir, "--admin.listen="+nodes[0].Admin)
	if nodes[0].Kill(); killed.Wait() == nil {
		t.Error("the backup of a killed node has succeeded")
	}
	c.Expect("CONFIG SET transfer.rate 256MiB", "OK")
	nodes[0].Start()
	process.AwaitAll(t, nodes)
	if said := mustRun(t, "backup", dir, "--admin.listen="+nodes[0].Admin); !strings.Contains(said, ": n1, n2, n3 at ") {
		t.Errorf("the next backup says %s", said)
	}
	list := mustRun(t, "backup", "list", dir)
	first := regexp.MustCompile(`(?m)^(\S+) .* kvstore .* [0-9a-f]{16} +1$`).FindStringSubmatch(list)
	if strings.Count(list, " kvstore ") != 2 || first == nil {
		t.Fatalf("the list:\n%s", list)
	}
	mustRun(t, "backup", "verify", dir)

	for i, n := range nodes {
		destroy(t, n)
		mustRun(t, "restore", dir, []string{"--before=" + first[1], "--backup=1"}[i%2], "--all=monday", "--node.name="+n.Name, "--storage.dir="+n.Data())
	}
	for _, n := range nodes {
		n.Launch()
	}
	process.AwaitAll(t, nodes)
	process.Dial(t, nodes[2].Client).Expect("GET k", "old")

	if said := mustRun(t, "backup", "prune", dir, "--keep=0s"); !strings.Contains(said, "deleted 1 backup,") {
		t.Errorf("prune says %s", said)
	}
	mustRun(t, "backup", "verify", dir)
	stranger := "--admin.listen=" + process.Single(t).Admin
	expectFailure(t, "another cluster with the name", "backup", dir, stranger)
	mustRun(t, "backup", dir, "--new-lineage", stranger)
	expectFailure(t, "--backup=2 takes the backup of", "restore", dir, "--node.name=n1", "--storage.dir=new")
	tables, _ := filepath.Glob(dir + "/files/*/*.sst-*")
	for _, name := range tables {
		content, _ := os.ReadFile(name)
		content[0]++
		write(t, name, string(content))
	}
	mustRun(t, "backup", "verify", "--quick", dir)
	expectFailure(t, "is damaged", "backup", "verify", dir)
	target := filepath.Join(t.TempDir(), "new")
	expectFailure(t, "is damaged", "restore", dir, "--backup=2", "--node.name=n1", "--storage.dir="+target)
	if _, err := os.Stat(target); err == nil {
		t.Error("a failed restore leaves its directory")
	}
}

// A node that is being filled is left out, even if it leads the backup.
func TestBackupBesideANodeThatIsFilled(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	process.BeginLongFill(t, nodes[2])
	if b := upload(t, nodes[2], t.TempDir()).Backup; fmt.Sprint(b.Nodes, b.Absent, b.Minority) != "[n1 n2] [n3] false" {
		t.Errorf("in the repository: %+v", b)
	}
	if _, said, err := piped(t, nil, "backup", "-", "--admin.listen="+nodes[0].Admin); err != nil || !strings.Contains(said, "lacks n3") {
		t.Errorf("the archive: %v, %s", err, said)
	}
}

// One data centre is backed up while the other is away, and is restored as a cluster by itself.
func TestBackupOfOneDataCentre(t *testing.T) {
	need.Long(t)
	t.Parallel()
	var nodes []*process.Node
	for i, dc := range []string{"east", "east", "west", "west"} {
		n := process.New(t, fmt.Sprint(dc, i%2+1), append([]string{"node.dc=" + dc, "replication.per_dc=east=2,west=2", "replication.r=local_quorum", "replication.w=local_quorum"}, smallDynamo...)...)
		if nodes = append(nodes, n); i > 0 {
			n.Settings = append(n.Settings, "cluster.join="+nodes[0].Gossip)
		}
		n.Start()
	}
	process.AwaitAll(t, nodes)
	east, at, dir := nodes[:2], "--admin.listen="+nodes[0].Admin, t.TempDir()
	process.Dial(t, east[0].Client).Expect("SET k v", "OK")
	if b := upload(t, nodes[2], dir, "--dc=east").Backup; fmt.Sprint(b.Nodes, b.Minority) != "[east1 east2] false" {
		t.Errorf("led from the west: %+v", b)
	}
	destroy(t, nodes[2])
	destroy(t, nodes[3])
	if b := upload(t, east[0], dir, "--dc=east").Backup; fmt.Sprint(b.Absent, b.Minority) != "[west1 west2] true" {
		t.Errorf("without the west: %+v", b)
	}
	expectFailure(t, "cannot be reached", "backup", dir, at)
	for _, n := range east {
		destroy(t, n)
		mustRun(t, "restore", dir, "--dc=east", "--all=monday", "--node.name="+n.Name, "--storage.dir="+n.Data())
	}
	for _, n := range east {
		n.Launch()
	}
	awaitStatus(t, east[0], "2 alive, 2 dead")
	mustRun(t, "cluster", "recover", "--force", "--yes", at)
	awaitReply(t, process.Dial(t, east[1].Client), "GET k", "v")
}

// verify and storage check fail for a directory or an archive whenever restore does.
func TestVerifyAgreesWithRestore(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t)
	process.Dial(t, n.Client).Expect("SET k v", "OK")
	expect := func(path string, isWhole bool) {
		t.Helper()
		for _, command := range [][]string{{"backup", "verify", path}, {"storage", "check", path}, {"restore", path, "--storage.dir=new"}} {
			if said, err := kvstore(t, command...); (err == nil) != isWhole {
				t.Errorf("%s: %v, %s", command, err, said)
			}
		}
	}
	dir := backUp(t, n)
	expect(dir, true)
	files, _ := filepath.Glob(dir + "/[^L]*")
	n.Kill() // its tables are those of the backup
	for _, name := range files {
		content, _ := os.ReadFile(name)
		write(t, name, string(content[:len(content)/2]))
		expect(dir, false)
		write(t, name, string(content))
	}
	manifest, _ := os.ReadFile(dir + "/backup.json")
	write(t, dir+"/backup.json", strings.Replace(string(manifest), `"name": "ring"`, `"name": "rink"`, 1))
	move(t, dir+"/ring", dir+"/rink") // all sums are right
	expect(dir, false)

	archive, said, err := piped(t, nil, "backup", "-", "--admin.listen="+n.Start().Admin)
	if err != nil {
		t.Fatal(said)
	}
	file := filepath.Join(t.TempDir(), "n1.tar")
	write(t, file, string(archive))
	expect(file, true)
	write(t, file, string(archive[:len(archive)/2]))
	expect(file, false)
}
