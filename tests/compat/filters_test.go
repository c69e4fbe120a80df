package compat

import (
	"strconv"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestFiltersOfClientLibraries(t *testing.T) {
	need.Machine(t, "the clients of tests/install")
	t.Parallel()
	n := process.Single(t)
	for _, command := range [][]string{{goredis(t), "filters", "-"}, node(t, "filters"), python(t, "filters")} {
		if out := run(t, "", command[0], append(command[1:], n.Client)...); !strings.Contains(out, "passed") {
			t.Errorf("%s: %s", command, out)
		}
	}
}

// Filters work wherever other values do, also those with pages, and at a node without a copy.
func TestFiltersOnFourNodes(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 4, "cluster.partitions=8")
	c, items := process.Dial(t, nodes[0].Client), ""
	for i := range 1500 {
		items += " " + strconv.Itoa(i)
	}
	for i, db := range []string{"252", "252", "0", "0"} { // sloppy, and strict
		key := "filter" + strconv.Itoa(i)
		c.Expect("SELECT "+db, "OK")
		c.ExpectPrefix("BF.INSERT "+key+" CAPACITY "+[]string{"10", "3000000"}[i%2]+" ITEMS"+items, "[1 1")
		c.Send("MULTI", "BF.ADD "+key+" a", "BF.EXISTS "+key+" a", "EXEC")
		c.ExpectNext("OK", "QUEUED", "QUEUED", "[1 1]")
		c.Expect("EVAL return(redis.call('bf.madd',KEYS[1],'a','b')) 1 "+key, "[0 1]")
		c.Expect("RENAME "+key+" renamed"+key, "OK")
		c.Do("RESTORE", key, "0", c.Do("DUMP", "renamed"+key))
		for _, n := range nodes {
			other := process.Dial(t, n.Client)
			other.Expect("SELECT "+db, "OK")
			other.Expect("BF.MEXISTS "+key+items+" a b c", "["+strings.Repeat("1 ", 1502)+"0]")
		}
	}
	events := process.Dial(t, nodes[2].Client)
	events.Expect("CONFIG SET notify-keyspace-events Kd", "OK")
	events.Do("SUBSCRIBE", "__keyspace@0__:k")
	c.Expect("ACL SETUSER app on nopass ~k %R~filter2 +@bloom", "OK")
	c.Expect("AUTH app x", "OK")
	c.Expect("BF.ADD k a", "1")
	events.ExpectNext("[message __keyspace@0__:k bf.add]")
	c.Expect("BF.EXISTS filter2 a", "1")
	c.ExpectPrefix("BF.ADD filter2 a", "-NOPERM")
	c.ExpectPrefix("DEL k", "-NOPERM")
}
