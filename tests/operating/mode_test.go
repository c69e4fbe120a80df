package operating

import (
	"fmt"
	"regexp"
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
	becomeStrictUnderLoad(t, func(nodes []*process.Node, work func()) {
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
	need.Long(t)
	t.Parallel()
	becomeStrictUnderLoad(t, func(nodes []*process.Node, work func()) {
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

// becomeStrictUnderLoad makes a change while clients of all nodes write the same keys. No command fails, and each counts once.
func becomeStrictUnderLoad(t *testing.T, change func(nodes []*process.Node, work func())) {
	nodes := process.Cluster(t, 3, smallDynamo...)
	var writers []*writer
	for i := range nodes {
		writers = append(writers, startRounds(t, nodes[i:i+1], func(round int) []exchange {
			return []exchange{{"INCR all", ""}, {"MULTI", "OK"}, {"INCR twin", "QUEUED"}, {fmt.Sprint("RPUSH list ", round), "QUEUED"}, {"EXEC", ""}}
		}))
	}
	work := func() {
		for _, w := range writers {
			w.awaitWrites(30)
		}
	}
	work()
	change(nodes, work)
	rounds := 0
	for _, w := range writers {
		w.stopWithoutErrors()
		rounds += w.count()
	}
	for _, n := range nodes {
		c := process.Dial(t, n.Client)
		c.Expect("QUORUM LINEARIZABLE", "1")
		for _, command := range []string{"GET all", "GET twin", "LLEN list"} {
			c.Expect(command, strconv.Itoa(rounds))
		}
	}
}
