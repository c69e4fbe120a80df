package operating

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// startReleased starts a cluster of three nodes with the program of a commit.
func startReleased(t *testing.T, released string, settings ...string) []*process.Node {
	t.Helper()
	return startProgram(t, buildReleased(t, released), settings...)
}

func startProgram(t *testing.T, program string, settings ...string) (nodes []*process.Node) {
	t.Helper()
	for _, name := range []string{"n1", "n2", "n3"} {
		n := process.New(t, name, slices.Concat(fewPartitions, patient, settings)...)
		n.Program = program
		if len(nodes) > 0 {
			n.Settings = append(n.Settings, "cluster.join="+nodes[0].Gossip)
		}
		nodes = append(nodes, n.Start())
	}
	process.AwaitAll(t, nodes)
	return nodes
}

const setScript = "return(redis.call('SET',KEYS[1],ARGV[1]))"

// padding makes the collections of writeAllTypes outgrow one record within a few rounds.
var padding = strings.Repeat("x", 200)

// writeAllTypes returns rounds in which a user writes all types, strict keys, and keys of a script and
// of a transaction.
func writeAllTypes(script string) func(int) []exchange {
	return func(i int) []exchange {
		n := fmt.Sprint(i)
		return append([]exchange{
			{"AUTH app p", "OK"},
			{"HSET hash " + n + " " + padding, ""},
			{"SADD set " + n + padding, ""},
			{"ZADD zset " + n + " " + n + padding, ""},
			{"LREM list 0 " + n + padding, ""},
			{"RPUSH list " + n + padding, fmt.Sprint(i + 1)},
			{"QUORUM STRICT SET lock " + n + " EXAT 4000000000", "OK"},
			{"QUORUM STRICT HSET strict-hash " + n + " " + padding, ""},
			{"EVALSHA " + script + " 1 scripted " + n, "OK"},
			{"MULTI", "OK"}, {"SET left " + n, "QUEUED"}, {"SET right " + n, "QUEUED"}, {"EXEC", "[OK OK]"},
		}, readAllTypes(i)...)
	}
}

// writeStrictKeys is a round of strict transactions, which use journals.
func writeStrictKeys(i int) []exchange {
	n := fmt.Sprint(i)
	return []exchange{
		{"QUORUM SET STRICT", "OK"},
		{"MSET {s}a " + n + " {s}b " + n, "OK"},
		{"MULTI", "OK"}, {"SET here " + n, "QUEUED"}, {"DEL there", "QUEUED"}, {"EXEC", ""},
		{"RENAME here there", "OK"},
		{"MULTI", "OK"}, {"EXISTS here", "QUEUED"}, {"MGET there {s}a {s}b", "QUEUED"}, {"EXEC", "[0 [" + n + " " + n + " " + n + "]]"},
	}
}

// readAllTypes returns what the keys of writeAllTypes hold after a round.
func readAllTypes(i int) []exchange {
	n, count := fmt.Sprint(i), fmt.Sprint(i+1)
	return []exchange{
		{"HLEN hash", count}, {"HGET hash 0", padding}, {"SCARD set", count}, {"ZRANK zset " + n + padding, n},
		{"LINDEX list " + n, n + padding}, {"QUORUM STRICT GET lock", n}, {"QUORUM STRICT HLEN strict-hash", count},
		{"MGET scripted left right", "[" + n + " " + n + " " + n + "]"},
	}
}

// partitionsOf has cluster.partitions for each profile. With a fixed number, the profile redis changes its ring a second
// after the start, which fails a backup at that moment.
var partitionsOf = map[string]string{"dynamo": "32", "redis": "auto"}

// defaultProfileOf has the profile of a cluster whose founders name none.
var defaultProfileOf = map[string]string{tenth: "dynamo", previous: "redis"}

// asReleased returns the settings that give a cluster of a release a profile.
func asReleased(released, profile string) []string {
	settings := []string{"cluster.partitions=" + partitionsOf[profile]}
	if profile != defaultProfileOf[released] {
		settings = append(settings, "cluster.profile="+profile)
	}
	return settings
}

// eachProfile runs a subtest for each profile of partitionsOf.
func eachProfile(t *testing.T, test func(t *testing.T, profile string)) {
	for profile := range partitionsOf {
		t.Run(profile, func(t *testing.T) {
			t.Parallel()
			test(t, profile)
		})
	}
}

func TestUpgradeFromThePreviousRelease(t *testing.T) {
	need.Machine(t, "the git history")
	t.Parallel()
	eachProfile(t, func(t *testing.T, profile string) {
		nodes := startReleased(t, previous, append(asReleased(previous, profile), allDatabases)...)
		upgradeAndKeepProfile(t, profile, conductOfNew[profile], nodes)
	})
}

// The previous release runs on directories of 0.9.0, so the ring has no profile. The first start of this program ends that
// upgrade, and the ring gets its profile under the clients.
func TestUpgradeOfARingWithoutAProfile(t *testing.T) {
	need.Release(t)
	t.Parallel()
	eachProfile(t, func(t *testing.T, profile string) {
		nodes := startReleased(t, tenth, append(asReleased(tenth, profile), allDatabases)...)
		for _, n := range nodes {
			n.Stop()
			n.Program = buildReleased(t, previous)
			n.Start()
			awaitLevel(t, nodes)
		}
		expectOutput(t, nodes[1], "status", "the upgrade is not final")
		upgradeAndKeepProfile(t, profile, conductOfUpgraded[profile], nodes)
	})
}

// upgradeAndKeepProfile upgrades a cluster of the previous release. The cluster behaves as before, until the operator moves
// it to the profile redis.
func upgradeAndKeepProfile(t *testing.T, profile string, conduct []exchange, nodes []*process.Node) {
	expectConduct(t, conduct, nodes...)
	upgradeUnderClients(t, profile, conduct, nodes)
	restartWithoutProfile(t, conduct, nodes)
	if profile == "dynamo" {
		expectLoneSloppyWrite(t, nodes)
		expectOutput(t, nodes[0], "status", "kvstore cluster profile redis")
		becomeStrictUnderLoad(t, nodes, func(work func()) {
			expectOutput(t, nodes[1], "cluster profile redis --yes", "profile: done")
			work()
		})
	}
	expectLoneWrites(t, nodes, map[int]bool{0: false, 252: true})
}

// restartWithoutProfile shows that the ring has the profile.
func restartWithoutProfile(t *testing.T, conduct []exchange, nodes []*process.Node) {
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		n.Program, n.Settings = "", withoutProfile(n.Settings)
		n.Launch()
	}
	awaitLevel(t, nodes)
	expectConduct(t, conduct, nodes...)
}

// upgradeUnderClients upgrades a cluster node by node under clients, which may see only closed connections. In the mixed
// cluster, all nodes must serve what either version has written. A node can go back until the upgrade is final.
func upgradeUnderClients(t *testing.T, profile string, conduct []exchange, nodes []*process.Node) {
	program, c := nodes[0].Program, process.Dial(t, nodes[2].Client)
	c.Expect("ACL SETUSER app on >p ~* &* +@all -flushall", "OK")
	script := c.Do("SCRIPT", "LOAD", setScript)
	c.Expect("SET before x EX 100000", "OK")
	c.Expect("INCRBY counter 5", "5")
	expectAll(t, c, slices.Concat(format6Writes, format9Writes))
	for _, n := range nodes {
		login(t, n, "app p")
	}
	w, hot, typed := startWriter(t, nodes), startHotKeys(t, nodes), startRounds(t, nodes, writeAllTypes(script))
	strict := startRounds(t, nodes, writeStrictKeys)
	progress := func() { w.awaitWrites(100); typed.awaitWrites(10); strict.awaitWrites(10) }
	restart := func(n *process.Node, program string) {
		n.Stop()
		progress()
		n.Program = program
		n.Start()
		useSeveralKeys(t, n)
		awaitLevel(t, nodes)
		progress()
		expectConduct(t, conduct, nodes...)
		useExtendedTypes(t, n)
		expectAll(t, process.Dial(t, n.Client), slices.Concat(format6Reads, format9Reads, format6Writes, format9Writes, format11Writes))
	}
	progress()
	filter := dumpedFilter(t)
	for i, n := range nodes {
		restart(n, "")
		process.Dial(t, n.Client).Expect("INCR counter", fmt.Sprint(6+i))
		for _, at := range nodes {
			user := "by-" + at.Name + "-after-" + n.Name
			process.Dial(t, at.Client).Expect("ACL SETUSER "+user+" on >p ~* +get +@search", "OK")
			login(t, n, user+" p").Expect("GET before", "x")
			useSeveralKeys(t, at)
			writeDocuments(t, at, "OK")
			writeFilters(t, at, filter)
			expectAll(t, process.Dial(t, at.Client), slices.Concat(ofRedis810, format11Reads, []exchange{{"KEYS befor?", "[before]"}}))
			publishes(t, at, n)
			publishes(t, n, at)
		}
	}
	expectOutput(t, nodes[1], "status", "can go back to the previous release until kvstore cluster finalize")
	expectOutput(t, nodes[1], "cluster prefer n2 --yes", "prefer: done")
	restart(nodes[0], program)
	expectOutput(t, nodes[1], "cluster finalize", "nothing was changed: n1 runs the previous release")
	restart(nodes[0], "")
	process.Dial(t, nodes[1].Client).Expect("CONFIG SET maxmemory-databases 1", "OK")
	expectOutput(t, nodes[1], "cluster finalize", "finalize: done")
	expectOutput(t, nodes[2], "cluster finalize", "finalize: nothing to change")
	writeFilters(t, nodes[1], filter)
	progress()
	if profile == "redis" { // its pipelines run as series, which need no Sync
		hot.stop()
	} else {
		hot.stopOnceSynced()
	}
	w.stopWithoutErrors()
	typed.stopWithoutErrors()
	strict.stopWithoutErrors()
	for _, n := range nodes {
		checkKeys(t, n, "ALL", w.count())
		c := login(t, n, "app p")
		c.ExpectPrefix("FLUSHALL", "-NOPERM")
		c.Expect("QUORUM SET R all", "OK")
		for _, x := range append(readAllTypes(typed.count()-1), exchange{"GET counter", "8"}) {
			c.Expect(x.command, x.reply)
		}
	}
	nodes[0].Stop()
	nodes[0].Program = program
	if err := nodes[0].TryStart(); err == nil || !strings.Contains(nodes[0].Output(), "was written by a newer kvstore") {
		t.Errorf("the previous release in a final directory: %v\n%s", err, nodes[0].Output())
	}
}

// TestUpgradeWhileTheLastOneIsOpen begins with a cluster whose upgrade to the previous release is under way. This
// program ends that upgrade, but not while it would lock out a running member.
func TestUpgradeWhileTheLastOneIsOpen(t *testing.T) {
	need.Release(t)
	t.Parallel()
	nodes := startReleased(t, tenth)
	oldest, old := nodes[0].Program, buildReleased(t, previous)
	process.Dial(t, nodes[0].Client).Expect("SET before x", "OK")
	start := func(n *process.Node, program string) {
		t.Helper()
		n.Program = program
		n.Start()
		awaitLevel(t, nodes)
		useSeveralKeys(t, n)
	}
	restart := func(n *process.Node, program string) { t.Helper(); n.Stop(); start(n, program) }
	expectRefused := func(n *process.Node, reason string) {
		t.Helper()
		n.Program = ""
		if err := n.TryStart(); err == nil || !regexp.MustCompile(reason).MatchString(n.Output()) {
			t.Fatalf("%s is not refused with %q: %v\n%s", n.Name, reason, err, n.Output())
		}
	}
	nodes[0].Stop()
	expectRefused(nodes[0], "runs at n2, n3; upgrade all nodes to 0.10.0 first")
	start(nodes[0], oldest) // the directory is as it was
	restart(nodes[0], old)
	restart(nodes[1], old)
	nodes[0].Stop()
	expectRefused(nodes[0], "runs at n3;")
	joiner := process.New(t, "n4", slices.Concat(fewPartitions, []string{"cluster.join=" + nodes[1].Gossip})...)
	expectRefused(joiner, "runs at n3;|node n3: .* run releases that have one in common") // it asks any member
	start(nodes[0], old)
	restart(nodes[2], old)
	expectOutput(t, nodes[1], "status", "the upgrade is not final")

	restart(nodes[0], "")
	expectOutput(t, nodes[1], "cluster finalize", "finalize: nothing to change")
	expectOutput(t, nodes[0], "status", "n2 runs the previous release")
	useExtendedTypes(t, nodes[0])
	writeDocuments(t, nodes[1], "OK")
	expectOutput(t, nodes[0], "cluster profile redis --yes", "profile: done") // the previous release knows that move
	restart(nodes[0], old)
	expectConduct(t, conductOfMoved, nodes...)
	process.Dial(t, nodes[0].Client).Expect("QUORUM CALL all all GET before", "x")
}

// expectOutput runs a subcommand at a node, whatever its exit status.
func expectOutput(t *testing.T, n *process.Node, command, want string) {
	t.Helper()
	out, _ := kvstore(t, append(strings.Fields(command), "--admin.listen="+n.Admin)...)
	if !strings.Contains(out, want) {
		t.Errorf("kvstore %s at %s: %s", command, n.Name, out)
	}
}

// These commands store and read the records of directory format 3.
var (
	extendedWrites = []exchange{
		{"SETBIT bits 900000 1", "0"}, {"SETRANGE long 50000 a", "50001"}, {"APPEND long b", "50002"}, {"PFADD visitors a b", "1"},
		{"HSETEX timed EXAT 4000000000 FIELDS 1 a 1", "1"}, {"QUORUM STRICT MSET strict-1 a strict-2 b", "OK"},
		{"XGROUP CREATE events g 0 MKSTREAM", "OK"}, {"XADD events 1 f v", "1-0"}, {"XREADGROUP GROUP g c STREAMS events >", "[[events [[1-0 [f v]]]]]"},
	}
	extendedReads = []exchange{
		{"BITPOS bits 1", "900000"}, {"GETRANGE long 50000 -1", "ab"}, {"PFCOUNT visitors", "2"}, {"HEXPIRETIME timed FIELDS 1 a", "[4000000000]"},
		{"QUORUM STRICT MGET strict-1 strict-2", "[a b]"}, {"XPENDING events g", "[1 1-0 1-0 [[c 1]]]"},
	}
)

// These commands store and read the records of directory format 4.
var (
	format4Writes = []exchange{{"JSON.SET document $ [1,2]", "OK"}}
	format4Reads  = []exchange{{"JSON.GET document", "[1,2]"}}
)

const allDatabases = "server.databases=252"

// These commands store and read the records of directory format 6. They need allDatabases.
var (
	forValueTable = strings.Repeat(padding, 20)
	format6Writes = []exchange{
		{"SELECT 200", "OK"}, {"MSET long " + forValueTable + " sum 1", "OK"}, {"INCRBYFLOAT sum 0.25", "1.25"}, {"SELECT 0", "OK"},
	}
	format6Reads = []exchange{{"SELECT 200", "OK"}, {"MGET long sum", "[" + forValueTable + " 1.25]"}, {"SELECT 0", "OK"}}
)

// These commands store and read the records of directory format 9: a filter, and a renewal.
var (
	format9Writes = []exchange{{"BF.ADD seen a", ""}, {"SET renewed x", "OK"}, {"EXPIREAT renewed 4000000000", "1"}}
	format9Reads  = []exchange{{"BF.MEXISTS seen a b", "[1 0]"}, {"GET renewed", "x"}, {"EXPIRETIME renewed", "4000000000"}}
)

// These commands store and read what directory format 11 has: a strict transaction with overflow records, and database 252.
var (
	forOverflow    = strings.Repeat("x", 3<<20)
	format11Writes = []exchange{
		{"QUORUM STRICT MSET large-1 " + forOverflow + " large-2 " + forOverflow, "OK"}, {"SELECT 252", "OK"}, {"SET cart x", "OK"}, {"SELECT 0", "OK"},
	}
	format11Reads = []exchange{
		{"STRLEN large-1", "3145728"}, {"GETRANGE large-2 3145727 -1", "x"}, {"SELECT 252", "OK"}, {"GET cart", "x"}, {"SELECT 0", "OK"},
	}
)

// ofRedis810 are the calls that Redis 8.10 has added.
var ofRedis810 = []exchange{{"SUNIONCARD 1 none", "0"}, {"SDIFFCARD 1 none", "0"}, {"LMOVEM none to LEFT LEFT", "(nil)"},
	{"BLMOVEM none to LEFT LEFT 0.01", "(nil)"}, {"XREAD MAXCOUNT 1 STREAMS none 0", "(nil)"}}

func expectAll(t *testing.T, c *process.Conn, exchanges []exchange) {
	t.Helper()
	for _, x := range exchanges {
		if x.reply != "" {
			c.Expect(x.command, x.reply)
		} else if reply := c.Do(strings.Fields(x.command)...); strings.HasPrefix(reply, "-") {
			t.Fatalf("%s: %s", x.command, reply)
		}
	}
}

func useExtendedTypes(t *testing.T, n *process.Node) {
	t.Helper()
	c := process.Dial(t, n.Client)
	c.Do("DEL", "bits", "long", "visitors", "timed", "events")
	for _, x := range slices.Concat(extendedWrites, extendedReads) {
		c.Expect(x.command, x.reply)
	}
}

// backUpReleased is backUp with the node's own program.
func backUpReleased(t *testing.T, n *process.Node) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "backup")
	cmd := exec.Command(n.Program, "backup", dir, "--admin.listen="+n.Admin)
	cmd.Env = []string{"KVSTORE_USER=app", "KVSTORE_PASSWORD=p"}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("backup of %s: %v\n%s", n.Name, err, out)
	}
	return dir
}

// publishes checks that a message from a client of one node reaches a subscriber of another one.
func publishes(t *testing.T, from, to *process.Node) {
	t.Helper()
	subscriber := process.Dial(t, to.Client)
	defer subscriber.Close()
	subscriber.Expect("SUBSCRIBE news", "[subscribe news 1]")
	process.Dial(t, from.Client).Do("PUBLISH", "news", from.Name)
	subscriber.ExpectNext("[message news " + from.Name + "]")
}

// useSeveralKeys sends commands that are transactions.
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

// TestUpgradeFromTheFirstRelease stops a cluster, and starts this program on its directories and on its
// backups. One node has missed writes, so the others hold hints.
func TestUpgradeFromTheFirstRelease(t *testing.T) {
	need.Release(t)
	t.Parallel()
	nodes := startReleased(t, first, "replication.mode=strict")
	w, c := startWriter(t, nodes[:2]), process.Dial(t, nodes[0].Client)
	c.Expect("SET deleted x", "OK")
	w.awaitWrites(100)
	nodes[2].Stop()
	c.Expect("SET expiring x EX 100000", "OK")
	c.Expect("INCRBY counter 5", "5")
	c.Expect("DEL deleted", "1")
	w.awaitWrites(100)
	w.stopWithoutErrors()
	backups := []string{backUpReleased(t, nodes[0]), backUpReleased(t, nodes[1])}
	nodes[0].Stop()
	nodes[1].Kill() // its log is replayed
	check := func(nodes []*process.Node, level string) {
		t.Helper()
		for i, n := range nodes {
			checkKeys(t, n, level, w.count())
			c := process.Dial(t, n.Client)
			c.Expect("MGET deleted expiring", "[(nil) x]")
			c.ExpectPrefix("TTL expiring", "99")
			c.Expect("QUORUM LINEARIZABLE", "1")
			c.Expect("INCR counter", fmt.Sprint(6+i))
			c.Expect("SADD set "+n.Name, "1")
			useSeveralKeys(t, n)
		}
	}
	for _, n := range nodes[:2] {
		n.Program = ""
		n.Launch()
	}
	awaitKey(t, nodes[:2], "expiring", "x") // the third node logs only its first failure to connect
	nodes[2].Launch()
	const refusal = "protocol version 7, this node speaks 17 to 18"
	process.Await(t, func() bool { return strings.Contains(nodes[2].Output(), refusal) }, nodes[2].Output)
	nodes[2].Kill()
	nodes[2].Program = ""
	nodes[2].Start()
	awaitLevel(t, nodes)
	check(nodes, "ONE")

	for _, n := range nodes {
		destroy(t, n)
	}
	for i, n := range nodes[:2] {
		mustRun(t, "restore", backups[i], "--all=again", "--accept-single-nodes", "--ring="+backups[0], "--storage.dir="+n.Data())
	}
	nodes[0].Launch()
	nodes[1].Start()
	awaitKey(t, nodes[:2], "expiring", "x")
	check(nodes[:2], "QUORUM")
}

// awaitKey waits until each node serves a key.
func awaitKey(t *testing.T, nodes []*process.Node, key, want string) {
	t.Helper()
	for _, n := range nodes {
		var got string
		process.Await(t, func() bool {
			c, err := process.TryDial(t, n.Client)
			if err == nil {
				got, _ = c.Try("GET", key)
				c.Close()
			}
			return got == want
		}, func() string { return n.Name + " answers " + got })
	}
}
