package operating

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// The command of the manual moves a cluster from dynamo to redis.
func TestRunningClusterChangesToStrictMode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	command := regexp.MustCompile(`(?m)^kvstore (cluster profile .*)`).FindStringSubmatch(projectFile(t, "docs/use/profile.md"))
	if command == nil {
		t.Fatal("the manual lacks the command")
	}
	nodes := process.Cluster(t, 3, smallDynamo...)
	becomeStrictUnderLoad(t, nodes, func(work func()) {
		mustRun(t, append(strings.Fields(command[1]), "--yes", "--admin.listen="+nodes[0].Admin)...)
		for _, n := range nodes {
			out := ""
			process.Await(t, func() bool {
				out = mustRun(t, "status", "--admin.listen="+n.Admin)
				return strings.Contains(out, "profile redis: mode=strict")
			}, func() string { return out })
		}
		work()
	})
}

// A cluster with dynamo changes replication.mode node by node, and status names the nodes that differ.
func TestModeChangesNodeByNode(t *testing.T) {
	need.Release(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, smallDynamo...)
	becomeStrictUnderLoad(t, nodes, func(work func()) {
		for _, n := range nodes {
			process.Await(t, func() bool { _, err := kvstore(t, "status", "--in-sync", "--admin.listen="+n.Admin); return err == nil },
				func() string { return n.Name + " is not in sync" })
		}
		for i, n := range nodes {
			process.Dial(t, n.Client).Expect("CONFIG SET replication.mode strict", "OK")
			work()
			differ, out := i < len(nodes)-1, ""
			process.Await(t, func() bool {
				out = mustRun(t, "status", "--admin.listen="+nodes[0].Admin)
				return strings.Contains(out, "replication.mode is sloppy at "+nodes[2].Name) == differ
			}, func() string { return out })
		}
	})
}

// becomeStrictUnderLoad makes a change while clients of all nodes write the same keys, in database 252 and in another one. No
// command fails, and each counts once.
func becomeStrictUnderLoad(t *testing.T, nodes []*process.Node, change func(work func())) {
	t.Helper()
	writers := map[string][]*writer{}
	for _, db := range []string{"1", "252"} {
		for i := range nodes {
			writers[db] = append(writers[db], startRounds(t, nodes[i:i+1], func(round int) []exchange {
				own, n := fmt.Sprint("own", i), strconv.Itoa(round)
				return []exchange{{"SELECT " + db, "OK"}, {"INCR all", ""}, {"SET " + own + " " + n, "OK"}, {"GET " + own, n},
					{"MULTI", "OK"}, {"INCR twin", "QUEUED"}, {"RPUSH list " + n, "QUEUED"}, {"EXEC", ""}}
			}))
		}
	}
	work := func() {
		for _, w := range slices.Concat(writers["1"], writers["252"]) {
			w.awaitWrites(20)
		}
	}
	work()
	change(work)
	for db, ofDB := range writers {
		rounds := 0
		for _, w := range ofDB {
			w.stopWithoutErrors()
			rounds += w.count()
		}
		for _, n := range nodes {
			c, count := process.Dial(t, n.Client), strconv.Itoa(rounds)
			expectAll(t, c, []exchange{{"SELECT " + db, "OK"}, {"GET all", count}, {"GET twin", count}, {"LLEN list", count}})
		}
	}
	expectConduct(t, conductOfMoved, nodes...)
}
