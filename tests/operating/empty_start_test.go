package operating

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestNewNodeBesideTheDataOfRedisDoesNotStart(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.New(t, "n1")
	if err := os.Mkdir(n.Data(), 0o700); err != nil {
		t.Fatal(err)
	}
	dump := writeText(t, filepath.Join(n.Data(), "dump.rdb"), "REDIS0011")
	if out, err := kvstore(t, "config", "check", "--storage.dir="+n.Data()); err == nil {
		t.Errorf("config check passes: %s", out)
	}
	if err := n.TryStart(); err == nil || !strings.Contains(err.Error(), "kvstore import "+n.Data()+"/from-redis/dump.rdb") {
		t.Fatalf("the start: %v", err)
	}
	if err := os.Remove(dump); err != nil {
		t.Fatal(err)
	}
	n.Start().Stop()
	writeText(t, dump, "REDIS0011")
	n.Start() // it is not new any more
}
