package operating

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// scanInTurns runs a scan whose pages go to one connection after the other, and returns the distinct names.
func scanInTurns(t *testing.T, command string, conns ...*process.Conn) int {
	t.Helper()
	names := map[string]bool{}
	for cursor, page := "0", 0; cursor != "0" || page == 0; page++ {
		reply := conns[page%len(conns)].Do(strings.Fields(strings.Replace(command, "CURSOR", cursor, 1))...)
		words := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(reply))
		if reply[0] == '-' || page > 1000 {
			t.Fatalf("%s: page %d: %s", command, page, reply)
		}
		for _, name := range words[1:] {
			names[name] = true
		}
		cursor = words[0]
	}
	return len(names)
}

func TestScansAndDatabasesThroughAnUpgrade(t *testing.T) {
	need.Machine(t, "the git history")
	t.Parallel()
	const size = 600
	nodes := startReleased(t, previous, process.Dynamo, allDatabases)
	upgrade := func(n *process.Node) {
		n.Stop()
		n.Program, n.Settings = "", withoutProfile(n.Settings)
		n.Start()
		awaitLevel(t, nodes)
	}
	upgrade(nodes[0])
	expectLoneSloppyWrite(t, nodes) // the default of this program does not reach the cluster
	c, old := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	members := []string{"SADD", "large"}
	for i := range size {
		members = append(members, fmt.Sprint("member", i))
		c.Expect(fmt.Sprintf("SET key%d 1", i), "OK")
	}
	c.Do(members...)
	for _, conns := range [][]*process.Conn{{c, old}, {old, c}, {c, c, c, c, c, old}} {
		for _, command := range []string{"SCAN CURSOR MATCH key* COUNT 20", "SSCAN large CURSOR"} {
			if found := scanInTurns(t, command, conns...); found != size {
				t.Errorf("%s has found %d of %d", command, found, size)
			}
		}
	}
	c.Expect("MOVE key1 200", "1")
	c.Expect("FLUSHALL", "OK")
	old.Expect("DBSIZE", "0")
	old.Expect("SELECT 200", "OK")
	old.Expect("DBSIZE", "0")

	upgrade(nodes[1])
	upgrade(nodes[2])
	expectOutput(t, nodes[0], "cluster finalize", "finalize: done")
	for _, db := range []string{"16", "17", "252"} {
		c.Expect("SELECT "+db, "OK")
		c.Do(members...)
		c.Expect("QUORUM STRICT MSET a "+db+" b "+db, "OK")
	}
	// One node fills an empty disk, and all count their keys again after a restart.
	nodes[2].Stop()
	if err := os.RemoveAll(nodes[2].Data()); err != nil {
		t.Fatal(err)
	}
	nodes[2].Start()
	awaitLevel(t, nodes)
	for _, n := range nodes {
		n.Stop()
	}
	for _, n := range nodes {
		n.Launch()
	}
	process.AwaitAll(t, nodes)
	awaitLevel(t, nodes)
	c = process.Dial(t, nodes[2].Client)
	for _, db := range []string{"16", "17", "252"} {
		c.Expect("SELECT "+db, "OK")
		c.Expect("DBSIZE", "3")
		if found := scanInTurns(t, "SSCAN large CURSOR COUNT 100", c); found != size {
			t.Errorf("database %s has %d members", db, found)
		}
	}
}
