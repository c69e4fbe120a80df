package operating

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestReplicatedLog(t *testing.T) {
	need.Long(t)
	t.Parallel()
	t.Run("restore of all nodes", restoreLogAsAWhole)
	t.Run("restore of one node", restoreNodeOfLog)
	t.Run("erasure of the tail", eraseTailOfLog)
	t.Run("SAVE", saveLog)
	t.Run("cache", evictAndExpireInLog)
	t.Run("upgrade", upgradeToLogs)
}

// A cluster of the previous release gets its logs once the upgrade is final. With dynamo they serve the move to redis too.
func upgradeToLogs(t *testing.T) {
	need.Machine(t, "the git history")
	t.Parallel()
	eachProfile(t, func(t *testing.T, profile string) {
		nodes := startReleased(t, previous, asReleased(previous, profile)...)
		ledger, strict := startLedger(t, nodes), startRounds(t, nodes[1:], writeStrictKeys)
		progress := func() { ledger.awaitWrites(50); strict.awaitWrites(10) }
		for _, n := range nodes {
			progress()
			n.Stop()
			n.Program, n.Settings = "", withoutProfile(n.Settings)
			n.Start()
			awaitLevel(t, nodes)
		}
		hasLogs := func(n *process.Node) bool { return strings.Contains(n.Output(), "replicated logs") }
		if progress(); slices.ContainsFunc(nodes, hasLogs) {
			t.Error("a node has logs while the cluster can go back")
		}
		expectOutput(t, nodes[1], "cluster finalize", "finalize: done")
		for _, n := range nodes {
			process.Await(t, func() bool { return hasLogs(n) }, n.Output)
		}
		if progress(); profile == "dynamo" {
			expectOutput(t, nodes[1], "cluster profile redis --yes", "profile: done")
		}
		progress()
		ledger.stopWithoutErrors()
		strict.stopWithoutErrors()
		nodes[0].Kill()
		for _, n := range nodes[1:] {
			awaitReply(t, process.Dial(t, n.Client), "GET left", fmt.Sprint(ledger.count()-1))
			checkKeys(t, n, "QUORUM", ledger.count())
		}
	})
}

// logCluster starts three nodes with a replicated log.
func logCluster(t *testing.T, settings ...string) []*process.Node {
	t.Parallel()
	nodes := process.Cluster(t, 3, settings...)
	awaitLevel(t, nodes)
	return nodes
}

// startLedger starts a client whose nth transaction sets the nth key, and the two halves of a mark.
func startLedger(t *testing.T, nodes []*process.Node) *writer {
	return startRounds(t, nodes, func(i int) []exchange {
		return []exchange{{fmt.Sprintf("MSET left %d %s %s right %[1]d", i, keyOf(i), keyOf(i)), "OK"}}
	})
}

// expectLedger checks that each node has the transactions of startLedger up to one, and at least some of them.
func expectLedger(t *testing.T, least int, nodes ...*process.Node) {
	t.Helper()
	for _, n := range nodes {
		c := process.Dial(t, n.Client)
		awaitReply(t, c, "EXISTS left", "1")
		last, _ := strconv.Atoi(c.Do("GET", "left"))
		if last+1 < least {
			t.Errorf("%s has %d of %d acknowledged transactions", n.Name, last+1, least)
		}
		c.Expect("GET right", fmt.Sprint(last))
		c.Expect("DBSIZE", fmt.Sprint(last+3))
		checkKeys(t, n, "QUORUM", last+1)
	}
}

func restoreLogAsAWhole(t *testing.T) {
	t.Parallel()
	for _, parts := range []int{3, 2} {
		t.Run(fmt.Sprint(parts, " parts"), func(t *testing.T) {
			nodes := logCluster(t)
			w := startLedger(t, nodes[:2])
			if w.awaitWrites(100); parts == 2 {
				nodes[2].Kill()
			}
			w.awaitWrites(100)
			before := w.count()
			archive, said, err := piped(t, nil, "backup", "-", "--admin.listen="+nodes[1].Admin)
			if w.stop(); err != nil {
				t.Fatal(err, said)
			}
			for _, n := range nodes {
				destroy(t, n)
			}
			for _, n := range nodes[:parts] {
				if _, said, err := piped(t, archive, "restore", "-", "--all=monday", "--node.name="+n.Name, "--storage.dir="+n.Data()); err != nil {
					t.Fatal(err, said)
				}
			}
			for _, n := range nodes {
				n.Launch()
			}
			process.AwaitAll(t, nodes)
			expectLedger(t, before, nodes...)
			awaitLevel(t, nodes)
			nodes[0].Kill() // the others have their votes again
			expectLedger(t, before, nodes[1:]...)
		})
	}
}

func restoreNodeOfLog(t *testing.T) {
	nodes := logCluster(t)
	w := startLedger(t, nodes[1:])
	c := process.Dial(t, nodes[1].Client)
	c.Send("SELECT 1", "SET deleted 1", "SET replaced 1")
	c.ExpectNext("OK", "OK", "OK")
	w.awaitWrites(100)
	dir := backUp(t, nodes[0])
	c.Send("DEL deleted", "SET replaced 2")
	c.ExpectNext("1", "OK")
	destroy(t, nodes[0])
	w.awaitWrites(100)
	mustRun(t, "restore", dir, "--storage.dir="+nodes[0].Data())
	nodes[0].Start()
	process.AwaitAll(t, nodes)
	w.stop()
	awaitLevel(t, nodes)
	nodes[2].Kill()
	expectLedger(t, w.count(), nodes[:2]...)
	own := process.Dial(t, nodes[0].Client)
	own.Send("SELECT 1", "KEYS *", "GET replaced")
	own.ExpectNext("OK", "[replaced]", "2")
}

// A leader would send its tail to a replica that has lost its disk.
func eraseTailOfLog(t *testing.T) {
	nodes := logCluster(t, searchable...)
	send(t, process.Dial(t, nodes[0].Client), "deleted", "SET K S; DEL K; SET kept 1")
	erase(t, nodes[0])
	destroy(t, nodes[2])
	nodes[2].Start()
	process.AwaitAll(t, nodes)
	awaitLevel(t, nodes)
	expectNoSecrets(t, nodes...)
}

func saveLog(t *testing.T) {
	nodes := logCluster(t, "storage.compression=none")
	w := startLedger(t, nodes)
	for _, n := range nodes {
		w.awaitWrites(50)
		before := w.count()
		process.Dial(t, n.Client).Expect("SAVE", "OK")
		file, err := os.ReadFile(filepath.Join(n.Data(), "dump.rdb"))
		if err != nil || !strings.Contains(string(file), keyOf(before-1)) {
			t.Errorf("the file of %s lacks the key %s: %v", n.Name, keyOf(before-1), err)
		}
	}
	w.stopWithoutErrors()
}

// Ten times the limit is written without an error, and expired values go, also while a node is down.
func evictAndExpireInLog(t *testing.T) {
	const limit, size = 2 << 20, 20_000
	nodes := logCluster(t, "server.notify_keyspace_events=Exe")
	c, listener, value := process.Dial(t, nodes[1].Client), process.Dial(t, nodes[2].Client), strings.Repeat("v", size)
	listener.Do("PSUBSCRIBE", "__keyevent@0__:*")
	c.Expect("SET brief 1 PX 50", "OK")
	if event := listener.Next(); !strings.Contains(event, "expired brief") {
		t.Errorf("the event is %s", event)
	}
	c.Expect("CONFIG SET maxmemory 2mb maxmemory-policy volatile-lru", "OK")
	c.Expect("SET lasting 1", "OK")
	fill := func(prefix, ttl string, nodes []*process.Node) {
		t.Helper()
		for i := range 10 * limit / size {
			if reply := c.Do("SET", fmt.Sprint(prefix, i), value, "PX", ttl); reply != "OK" {
				t.Fatalf("write %d: %s", i, reply)
			}
		}
		for _, n := range nodes {
			c := process.Dial(t, n.Client)
			process.Await(t, func() bool { return infoNumber(t, c, "cache_size") < limit }, func() string { return n.Name + " is above the limit" })
		}
	}
	fill("first", "1000000", nodes)
	if event := listener.Next(); !strings.Contains(event, "evicted") {
		t.Errorf("the event is %s", event)
	}
	nodes[0].Kill()
	awaitReply(t, c, "SET lasting 2", "OK")
	fill("second", "1000000", nodes[1:])
	fill("third", "300", nodes[1:])
	time.Sleep(300 * time.Millisecond)
	c.Expect("KEYS third*", "[]")
	c.Expect("GET lasting", "2")
}
