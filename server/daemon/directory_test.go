package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/config"
	"kvstore/storage/vfs"
)

func TestCheckFindsWhatAnOldDirectoryWouldLose(t *testing.T) {
	dir := datadir.Dir{FS: vfs.OS{}, Path: t.TempDir()}
	r, _, err := ring.Build(nil, []ring.Member{{ID: 1, Name: "a", Weight: 1}, {ID: 2, Name: "b", Weight: 1}}, ring.Options{ClusterID: 1, N: 2, Partitions: 4})
	if err == nil {
		err = dir.SaveRing(r)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir.Path, datadir.PlainPeersName), nil, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	for want, edit := range map[string]func(*config.Config){
		"<nil>":               func(c *config.Config) { c.Server.Listen, c.Server.ProtectedMode = "0.0.0.0:6379", "no" },
		"now means yes":       func(c *config.Config) { c.Server.Listen = "0.0.0.0:6379" },
		"never uses plain":    func(c *config.Config) { c.Cluster.TLSCert = "n1.pem" },
		"admits no new node,": func(c *config.Config) { c.Server.Requirepass = "p" },
	} {
		c := config.Default()
		c.Storage.Dir = dir.Path
		edit(c)
		if got := fmt.Sprintln(CheckDirectory(c)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
