package moving

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestFurtherDatabasesMove(t *testing.T) {
	need.Redis(t)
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

// expectMoved checks that a server has the keys that it had before, except that its database to has those of a source's
// database from.
func expectMoved(t testing.TB, got conn, before map[string]string, source conn, from, to int) {
	t.Helper()
	want := maps.Clone(before)
	maps.DeleteFunc(want, func(name, _ string) bool { return strings.HasPrefix(name, fmt.Sprint(to, " ")) })
	for name, value := range content(0, source) {
		if name, isMoved := strings.CutPrefix(name, fmt.Sprint(from, " ")); isMoved {
			want[fmt.Sprint(to, " ", name)] = value
		}
	}
	have := content(0, got)
	for name := range want {
		if have[name] != want[name] || len(have) != len(want) {
			t.Fatalf("%q is %q, want %q; %d keys, want %d", name, have[name], want[name], len(have), len(want))
		}
	}
}

// addTenant gives a server the keys, the library and the user of an application that must not be disturbed.
func addTenant(c conn) (keys map[string]string) {
	for _, db := range []int{3, 9, 0} {
		c.do("SELECT", db)
		c.do("MSET", "03", "the tenant's", "moved", "the tenant's")
	}
	c.do("ACL", "SETUSER", "app", "on", ">tenant", "+ping")
	if c.has("function") {
		c.do("FUNCTION", "LOAD", strings.NewReplacer("greetings", "tenant", "hello", "stay").Replace(library))
	}
	return content(0, c)
}

// secondApplication moves database 3 to 5, while clients write to other databases of both sides.
func secondApplication(s *scene) {
	from := s.source.conn
	fill(from)
	from.do("ACL", "SETUSER", "app", "on", ">second", "+ping")
	from.do("ACL", "SETUSER", "second", "on", ">second", "~*", "+@all")
	before := addTenant(s.target)
	s.start("--db", "3:16").expect(s, 1, "select database 16")
	s.start("--db", "3:9").expect(s, 1, "database 9 of kvstore", "has 2 keys", "--replace")
	s.follow("--db", "3:5")
	s.move.Kill()
	s.start("--db", "0:5").expect(s, 1, "another move")
	s.follow("--db", "3:5")
	from.do("FLUSHALL")
	fill(from)
	from.do("MSET", "moved", 1, "left", 1)
	from.do("MOVE", "moved", 3)
	if from.has("function") {
		from.do("FUNCTION", "LOAD", library)
	}
	s.finish().expect(s, 1, "--accept 'user:app'")
	stopSource, stopTarget := work(s.T, s.source.address, "a"), work(s.T, s.node.Client, "b")
	s.finish("--accept=user:app").expect(s, 0, "those to its other databases too", "database 5 of kvstore", `already has a user "app"`, "safe to switch")
	from.do("CLIENT", "UNPAUSE")
	stopSource()
	stopTarget()
	for _, name := range s.target.do("KEYS", "{b}*").Items {
		s.target.do("DEL", string(name.Text))
	}
	expectMoved(s, s.target, before, from, 3, 5)
	expectLibrary(s.T, s.target, s.source)
	s.target.do("FCALL", "stay", 0)
	dial(s, "redis://app:tenant@"+s.node.Client)
	second := dial(s, "redis://second:second@"+s.node.Client)
	if r, err := second.Do("GET", "moved"); err == nil {
		s.Errorf("the second application reads %q of the tenant", r.Text)
	}
	second.do("SELECT", 5)
	second.do("EXISTS", "moved")
	signal(s.T, s.move, syscall.SIGINT)
	s.move.expect(s, 0, "no client uses database 3")
}

func TestOneDatabaseMoves(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"as a replica": secondApplication, "scan, and back": func(s *scene) {
		fill(s.source.conn)
		before := addTenant(s.target)
		s.start("--db", "3:9", "--scan", "--replace").expect(s, 0, fmt.Sprint("compared ", filled/3, " keys"))
		expectMoved(s, s.target, before, s.source.conn, 3, 9)
		before = content(0, s.source.conn)
		s.export("--db", "9:15").expect(s, 1, "database 15 of the Redis", "--replace")
		s.export("--db", "9:15", "--replace", "--ignore=function", "--skip", "--accept=user:app").expect(s, 0, "safe to switch") // Redis 6 takes no library
		expectMoved(s, s.source.conn, before, s.target, 9, 15)
	}}, scenes{"by tracking": func(s *scene) {
		s.source = startRedis(s, s.program, "", managed...)
		secondApplication(s)
	}})
}

func TestOneDatabaseOfAFile(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	source, node := startRedis(t, "redis-server", "", "--appendonly", "yes"), process.Single(t)
	target, dir := dial(t, node.Client), t.TempDir()
	source.do("SET", "flushed", 1)
	source.do("FUNCTION", "FLUSH")
	source.do("FLUSHALL")
	fill(source.conn)
	source.do("FUNCTION", "LOAD", library)
	before := addTenant(target)
	for to, path := range map[int]string{5: source.save(), 6: filepath.Join(source.dir, "appendonlydir")} {
		kvstore(t, "", "import", path, "--to", node.Client, "--db", fmt.Sprint("3:", to)).expect(t, 0)
		expectMoved(t, target, before, source.conn, 3, to)
		target.do("FCALL", "hello", 0)
		target.do("FCALL", "stay", 0)
		before = content(0, target)
		target.do("FUNCTION", "DELETE", "greetings")
	}
	target.do("FUNCTION", "LOAD", library+" -- the tenant's")
	kvstore(t, "", "import", source.save(), "--to", node.Client, "--db", "3:7").expect(t, 1, "with other code", "greetings")
	kvstore(t, dir, "export", "dump.rdb", "--from", node.Client, "--db", "5:1").expect(t, 0, fmt.Sprint(filled/3, " keys"))
	expectMoved(t, startRedis(t, "redis-server", dir).conn, map[string]string{}, target, 5, 1)
}

func TestLoginLacksADatabase(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	old, node := process.Single(t), process.Single(t)
	s, source := &scene{T: t, dir: t.TempDir(), source: startRedis(t, "redis-server", ""), node: node, target: dial(t, node.Client)}, dial(t, old.Client)
	source.do("ACL", "SETUSER", "shop", "on", ">p", "~*", "&*", "+@all", "db=0")
	source.do("SET", "k", 0)
	shop, refusal := "redis://shop:p@"+old.Client, "keys in database 1, which its login cannot select"
	s.follow("--from", shop)
	source.do("COPY", "k", "k", "DB", 1)
	s.move.expect(t, 1, refusal)
	s.start("--from", shop, "--check").expect(t, 1, refusal)
	s.export("--from", shop).expect(t, 1, refusal)
	s.target.do("ACL", "DELUSER", "shop")
	s.start("--from", shop, "--scan", "--db", "0:2").expect(t, 0, "compared 1 key\n")
	source.do("ACL", "SETUSER", "shop", "db=1")
	s.start("--from", shop, "--scan", "--db", "1:3", "--accept=user:shop").expect(t, 0, "compared 1 key\n")
}

// expectValues checks the key k in some databases. "" stands for no key.
func expectValues(t testing.TB, c conn, want map[int]string) {
	t.Helper()
	for db, value := range want {
		c.do("SELECT", db)
		if got := string(c.do("GET", "k").Text); got != value {
			t.Errorf("k in database %d is %q, want %q", db, got, value)
		}
	}
}

func setValues(c conn, values map[int]string) {
	for db, value := range values {
		c.do("SELECT", db)
		c.do("SET", "k", value)
	}
}

func TestFilesKeepTheSloppyDatabase(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	old, node, dir := process.Single(t), process.Single(t), t.TempDir()
	values, target := map[int]string{0: "strict", 252: "sloppy"}, dial(t, node.Client)
	setValues(dial(t, old.Client), values)
	kvstore(t, dir, "export", "dump.rdb", "--from", old.Client).expect(t, 0, "2 keys", `a Redis needs "databases 253"`)
	expectValues(t, startRedis(t, "redis-server", dir, "--databases", "253").conn, values)

	setValues(target, map[int]string{252: "earlier"})
	kvstore(t, dir, "import", "dump.rdb", "--to", node.Client).expect(t, 1, "has 1 key", "--replace")
	imported := kvstore(t, dir, "import", "dump.rdb", "--to", node.Client, "--replace")
	if imported.expect(t, 0, "equal: 2 keys", "database 252 is sloppy"); strings.Contains(imported.output(), "server.databases") {
		t.Errorf("the import asks for a setting:\n%s", imported.output())
	}
	expectValues(t, target, values)
}

// With 250 databases, a search for the last one tries 252.
func TestSloppyDatabaseMovesBetweenClusters(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	for _, count := range []int{16, 250} {
		t.Run(fmt.Sprint(count), func(t *testing.T) {
			t.Parallel()
			old, node := process.Single(t, fmt.Sprint("server.databases=", count)), process.Single(t, fmt.Sprint("server.databases=", count))
			s, source := &scene{T: t, dir: t.TempDir(), source: &redis{address: old.Client}, node: node, target: dial(t, node.Client)}, dial(t, old.Client)
			setValues(source, map[int]string{count - 1: "strict", 252: "early"})
			s.follow()
			setValues(source, map[int]string{252: "late"})
			s.finish().expect(t, 0, "safe to switch")
			expectValues(t, s.target, map[int]string{0: "", count - 1: "strict", 252: "late"})
		})
	}
}

func TestExportNamesTheDatabaseThatRedisLacks(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	node := process.Single(t)
	s := &scene{T: t, dir: t.TempDir(), source: startRedis(t, "redis-server", ""), node: node, target: dial(t, node.Client)}
	setValues(s.target, map[int]string{252: "sloppy"})
	s.export().expect(t, 1, `"databases 253"`, `"k" in database 252`)
	s.dir, s.source = t.TempDir(), startRedis(t, "redis-server", "", "--databases", "253")
	s.export().expect(t, 0, "safe to switch")
	expectValues(t, s.source.conn, map[int]string{252: "sloppy"})
}

// Redis lets one transaction or command use database 252 and another one.
func TestWritesAcrossTheLineAreNotDropped(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	const refusal = "cannot use both kinds"
	source, node := startRedis(t, "redis-server", "", "--databases", "253", "--appendonly", "yes", "--appendfsync", "always"), process.Single(t)
	s := &scene{T: t, dir: t.TempDir(), source: source, node: node, target: dial(t, node.Client)}
	imports := func(to *process.Node) *child {
		return kvstore(t, "", "import", filepath.Join(source.dir, "appendonlydir"), "--to", to.Client)
	}
	s.follow()
	setValues(source.conn, map[int]string{252: "flushed"})
	source.do("SELECT", 0)
	source.do("FLUSHALL")
	source.do("EVAL", "for _, db in ipairs{0, 252, 0, 1} do redis.call('select', db) redis.call('append', 'k', db) end", 0)
	other := process.Single(t)
	imports(other).expect(t, 0)
	expectValues(t, dial(t, other.Client), map[int]string{0: "00", 1: "1", 252: "252"})

	source.do("SELECT", 252)
	source.do("COPY", "k", "k", "DB", 2)
	imports(process.Single(t)).expect(t, 1, "COPY", refusal, "incomplete")
	s.finish().expect(t, 0, "a transaction", "COPY", refusal)
	expectValues(t, s.target, map[int]string{0: "00", 1: "1", 2: "252", 252: "252"})
}
