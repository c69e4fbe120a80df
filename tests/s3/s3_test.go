//go:build s3

package s3

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"kvstore/server/admin"
	"kvstore/tests/process"
)

var megabytes = flag.Int("mb", 8, "megabytes of values at each node")

const (
	location = "s3://" + bucket + "/prod"
	budget   = 512 << 20
)

// kvstore runs a command, and returns its output and its messages. Neither may have a key.
func kvstore(t *testing.T, args ...string) (out, messages string, err error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), process.Binary(), args...)
	cmd.Dir, cmd.Stderr = t.TempDir(), &stderr
	b, err := cmd.Output()
	expectNoKey(t, string(b)+stderr.String())
	return string(b), stderr.String(), err
}

func expectNoKey(t *testing.T, text string) {
	if strings.Contains(text, accessKey) || strings.Contains(text, secretKey) {
		t.Errorf("a key is in:\n%s", text)
	}
}

func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	began := time.Now()
	out, messages, err := kvstore(t, args...)
	if err != nil {
		t.Fatalf("kvstore %s: %v\n%s%s", args, err, out, messages)
	}
	t.Logf("kvstore %s %s, in %.1fs:\n%s", args[0], args[1], time.Since(began).Seconds(), out)
	return out
}

// figure returns a number of /proc/PID/file.
func figure(n *process.Node, file, name string) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", n.Pid(), file))
	number, _ := strconv.ParseInt(string(regexp.MustCompile(name + `:\s*(\d+)`).FindSubmatch(text)[1]), 10, 64)
	return number
}

func backUp(t *testing.T, n *process.Node) (u admin.Upload) {
	said := ""
	process.Await(t, func() bool {
		out, messages, err := kvstore(t, "backup", "--cluster", location, "--json", "--admin.listen="+n.Admin)
		if said = messages; err != nil && !strings.Contains(said, "do it again") && !strings.Contains(said, "being filled") {
			t.Fatal(said)
		}
		return err == nil && json.Unmarshal([]byte(out), &u) == nil
	}, func() string { return said })
	t.Logf("backup at %s: sent %d of %d MB (%.1f %%) in %.1fs", n.Name, u.Bytes/1e6, u.TotalBytes/1e6, 100*float64(u.Bytes)/float64(u.TotalBytes), u.Seconds)
	return u
}

// Three nodes are backed up three times under strict transfers, with 1 % of the values changed in between. Then
// the repository is pruned, and the cluster destroyed and restored. The store is killed in a backup and in a restore,
// and so is that restore.
func TestBackUpPruneAndRestore(t *testing.T) {
	seaweed, client := startSeaweed(t)
	nodes := process.Cluster(t, 3, fmt.Sprint("server.memory_budget=", budget>>20, "MiB"),
		"backup.s3_access_key="+accessKey, "backup.s3_secret_key="+secretKey)
	values := make(data, *megabytes*1e6/valueSize)
	values.write(t, nodes[0], rand.Perm(len(values)))
	bank, acknowledged := openBank(t, nodes), int64(0)
	for i, n := range nodes {
		if i > 0 {
			values.write(t, n, rand.Perm(len(values))[:len(values)/100])
		}
		bank.await(t, 50)
		acknowledged = bank.done.Load()
		if i == 0 {
			backUpThroughAKill(t, n, seaweed, client)
		} else {
			backUp(t, n)
		}
	}
	bank.stop()

	if _, err := client.NewMultipartUpload(t.Context(), bucket, "prod/files/0a/killed", minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "backup", "list", location)
	if said := mustRun(t, "backup", "prune", location, "--keep=0s"); !strings.HasPrefix(said, "deleted 2 backups") {
		t.Errorf("prune says %s", said)
	}
	if left, err := client.ListMultipartUploads(t.Context(), bucket, "", "", "", "", 10); err != nil || len(left.Uploads) > 0 {
		t.Errorf("prune leaves the uploads %v, %v", left.Uploads, err)
	}
	mustRun(t, "backup", "verify", location)
	if _, said, err := kvstore(t, "backup", "list", location, "--backup.s3_access_key="+accessKey, "--backup.s3_secret_key=wrong"); err == nil || !strings.Contains(said, "refuses the keys") {
		t.Errorf("with a wrong key: %v, %s", err, said)
	}

	for _, n := range nodes {
		expectNoKey(t, n.Output()+process.Dial(t, n.Client).Do("CONFIG", "GET", "*"))
		peak := figure(n, "status", "VmHWM") << 10
		if t.Logf("%s had at most %d MiB", n.Name, peak>>20); peak > budget {
			t.Errorf("that is beyond its budget of %d MiB", budget>>20)
		}
		n.Kill()
		if err := os.RemoveAll(n.Data()); err != nil {
			t.Fatal(err)
		}
	}
	restoreThroughKills(t, nodes[0], seaweed)
	for _, n := range nodes[1:] {
		mustRun(t, "restore", location, "--all=monday", "--node.name="+n.Name, "--storage.dir="+n.Data())
	}
	seaweed.Kill()
	for _, n := range nodes {
		n.Launch()
	}
	process.AwaitAll(t, nodes)
	values.check(t, nodes[1])
	sum, transfers := audit(t, nodes)
	t.Logf("%d values are right; the sum is %d after %d transfers, of which %d came before the last backup", len(values), sum, transfers, acknowledged)
	if sum != accounts*balance || transfers < acknowledged {
		t.Errorf("want the sum %d", accounts*balance)
	}
}
