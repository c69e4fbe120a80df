package script

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestSaveWritesADumpThatLoads(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	c, dump := process.Dial(t, nodes[1].Client), filepath.Join(nodes[1].Data(), "dump.rdb")
	c.Expect("CONFIG GET dir", "[dir "+filepath.Dir(dump)+"]")
	c.Expect("CONFIG GET dbfilename", "[dbfilename dump.rdb]")
	for _, change := range [][2]string{{"dir", t.TempDir()}, {"dbfilename", "other"}, {"save", "60 1"}} {
		if got := c.Do("CONFIG", "SET", change[0], change[1]); !strings.HasPrefix(got, "-ERR") {
			t.Errorf("CONFIG SET %s: %s", change[0], got)
		}
	}
	c.Expect("SET before 1", "OK")
	c.Expect("BGSAVE", "Background saving started")
	c.Expect("SET after 1", "OK")
	info := func() string { return c.Do("INFO", "persistence") }
	process.Await(t, func() bool { return strings.Contains(info(), "rdb_saves:1") }, info)
	if file, err := os.ReadFile(dump); err != nil || !strings.Contains(string(file), "before") || strings.Contains(string(file), "after") {
		t.Errorf("BGSAVE has written %q, %v", file, err)
	}
	c.Expect("SAVE", "OK")
	c.Expect("FLUSHALL", "OK")
	if said, err := exec.CommandContext(t.Context(), process.Binary(), "import", dump, "--to", nodes[0].Client).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, said)
	}
	c.Expect("MGET before after", "[1 1]")
}
