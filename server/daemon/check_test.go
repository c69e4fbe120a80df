package daemon

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"kvstore/cluster/node/release"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/config"
	"kvstore/storage/vfs"
)

// oldDirectory returns the directory of a member whose cluster has no protected mode, and whose TLS has failed.
func oldDirectory(t *testing.T, format int) string {
	dir := datadir.Dir{FS: vfs.OS{}, Path: t.TempDir()}
	r, _, err := ring.Build(nil, []ring.Member{{ID: 1, Name: "a", Weight: 1}, {ID: 2, Name: "b", Weight: 1}}, ring.Options{ClusterID: 1, N: 2, Partitions: 4})
	if err == nil {
		err = dir.SaveRing(r)
	}
	if err == nil {
		err = dir.SaveIdentity(datadir.Identity{Node: 1, Incarnation: 1, Format: format})
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir.Path, datadir.PlainPeersName), nil, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir.Path
}

func TestCheckFindsWhatAnOldDirectoryWouldLose(t *testing.T) {
	previous, older, unreadable := oldDirectory(t, release.FloorFormat), oldDirectory(t, release.FloorFormat-1), t.TempDir()
	if err := os.Mkdir(filepath.Join(unreadable, datadir.RingName), 0o700); err != nil {
		t.Fatal(err)
	}
	machine := fstest.MapFS{
		"proc/meminfo":              {Data: []byte("MemTotal: 16777216 kB\n")},
		"proc/self/cgroup":          {Data: []byte("0::/\n")},
		"sys/fs/cgroup/memory.high": {Data: []byte("1073741824\n")},
	}
	const open, tooLarge = "server.listen=0.0.0.0:6379", "server.memory_budget=2GiB"
	for _, c := range []struct {
		dir, settings     string
		refusals, warning []string
	}{
		{dir: previous, settings: open + " server.protected_mode=no"},
		{dir: previous, settings: open, refusals: []string{"now means yes"}},
		{dir: previous, settings: "cluster.tls_cert=c cluster.tls_key=k cluster.tls_ca=a", refusals: []string{"never uses plain"}},
		{dir: previous, settings: open + " cluster.tls_cert=c cluster.tls_key=k cluster.tls_ca=a " + tooLarge,
			refusals: []string{"server.memory_budget", "never uses plain", "now means yes"}},
		{dir: unreadable, refusals: []string{"run it as the user of the node"}},
		{dir: previous, settings: "server.requirepass=p", warning: []string{"admits no new node,"}},
		{dir: previous, settings: "cluster.join=", warning: []string{"cluster.join is empty"}},
		{dir: older, warning: []string{"while a member runs 0.9.0"}},
		{dir: t.TempDir(), settings: "replication.w=one", warning: []string{"a new cluster refuses replication.w"}},
		{dir: t.TempDir(), settings: "replication.w=one cluster.profile=dynamo"},
	} {
		var settings []config.Setting
		for _, text := range append([]string{"storage.dir=" + c.dir, "cluster.join=127.0.0.1:1"}, strings.Fields(c.settings)...) {
			key, value, _ := strings.Cut(text, "=")
			settings = append(settings, config.Setting{Key: key, Value: value, Origin: "the test"})
		}
		loaded, err := config.Load(settings)
		if err == nil {
			loaded, err = UnderProfile(loaded)
		}
		if err != nil {
			t.Fatal(err)
		}
		warnings, err := Check(loaded, machine)
		var refusals []string
		if err != nil {
			refusals = strings.Split(err.Error(), "\n")
		}
		if !slices.EqualFunc(refusals, c.refusals, strings.Contains) || !slices.EqualFunc(warnings, c.warning, strings.Contains) {
			t.Errorf("%s: refusals %q and warnings %q, want %q and %q", c.settings, refusals, warnings, c.refusals, c.warning)
		}
	}
}
