package moving

import (
	"path/filepath"
	"testing"

	"kvstore/tests/process"
)

func TestFurtherDatabasesMove(t *testing.T) {
	t.Parallel()
	source := startRedis(t, "redis-server", "", "--databases", "100", "--appendonly", "yes")
	numbers := []int{15, 16, 17, 99}
	write := func(c conn, name string) {
		for _, db := range numbers {
			c.do("SELECT", db)
			c.do("SET", name, db, "PXAT", far)
		}
	}
	expect := func(c conn, names ...string) {
		t.Helper()
		for _, db := range numbers {
			c.do("SELECT", db)
			for _, name := range names {
				if got, deadline := c.do("INCRBY", name, 0).Int, c.do("PEXPIRETIME", name).Int; got != int64(db) || deadline != far {
					t.Errorf("%s in database %d is %d until %d", name, db, got, deadline)
				}
			}
		}
	}
	write(source.conn, "early")
	file := source.save()
	kvstore(t, "", "import", file, "--check").expect(t, 0, "4 keys", "server.databases = 100")
	kvstore(t, "", "import", file, "--to", process.Single(t, "server.databases=18").Client).expect(t, 1, "server.databases", "above 17 (1)")
	for _, path := range []string{file, filepath.Join(filepath.Dir(file), "appendonlydir")} {
		node := process.Single(t, "server.databases=100")
		kvstore(t, "", "import", path, "--to", node.Client).expect(t, 0)
		expect(dial(t, node.Client), "early")
	}

	node, dir := process.Single(t, "server.databases=100"), t.TempDir()
	running := kvstore(t, dir, "move", "--from", source.address, "--to", node.Client)
	running.await(t, "following", 1)
	write(source.conn, "late")
	kvstore(t, dir, "move", "finish").expect(t, 0, "safe to switch")
	expect(dial(t, node.Client), "early", "late")

	s := &scene{T: t, dir: t.TempDir(), source: startRedis(t, "redis-server", "", "--databases", "100"), node: node, target: dial(t, node.Client)}
	s.followBack()
	write(s.target, "back")
	s.finish().expect(t, 0, "safe to switch")
	expect(s.source.conn, "early", "late", "back")

	// An export also has the databases that a lower setting hides.
	node.Stop()
	node.Settings = nil
	exported := t.TempDir()
	kvstore(t, exported, "export", "dump.rdb", "--from", node.Start().Client).expect(t, 0, "12 keys")
	expect(startRedis(t, "redis-server", exported, "--databases", "100").conn, "early", "late", "back")
}
