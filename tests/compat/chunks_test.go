package compat

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// These reads see only the beginning of a long plain string.
func TestOutlinesOfLongStrings(t *testing.T) {
	need.Long(t)
	t.Parallel()
	c := process.Dial(t, process.Single(t).Client)
	for _, db := range []string{"252", "0"} { // sloppy, and strict
		c.Expect("SELECT "+db, "OK")
		c.Expect("SET k "+strings.Repeat("x", 400_000)+" EXAT 4000000000", "OK")
		for command, reply := range map[string]string{"STRLEN k": "400000", "EXISTS k": "1", "TYPE k": "string", "EXPIRETIME k": "4000000000"} {
			c.Expect(command, reply)
		}
		c.Expect("FLUSHALL", "OK")
		c.Expect("EXISTS k", "0")
	}
}

// Each node reads a string whose reply has several pages, after a replica has missed some of its chunks.
func TestLongChunkedStrings(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	c, block := process.Dial(t, nodes[0].Client), strings.Repeat("0123456789", 30_000)
	c.Expect("SET k "+block, "OK")
	c.Expect("APPEND k x", "300001")
	c.Expect("HSETEX h EX 10000 FIELDS 1 a "+block, "1")
	nodes[2].Stop()
	c.Expect("SETRANGE k 900000 end", "900003")
	c.Expect("SETBIT k 7 1", "0")
	c.Expect("HSETEX h PX 1 FIELDS 1 b 2", "1")
	c.Expect("SETBIT sparse 4294967295 1", "0")
	nodes[2].Start()
	process.AwaitAll(t, nodes)
	want := "1" + block[1:] + "x" + strings.Repeat("\x00", 599_999) + "end"
	for _, n := range nodes {
		c := process.Dial(t, n.Client)
		c.Expect("QUORUM SET R all", "OK")
		if got := c.Do("GET", "k"); got != want || c.Do("MGET", "k") != "["+want+"]" || c.Do("EVAL", "return redis.call('get', KEYS[1])", "1", "k") != want {
			t.Errorf("%s returns other bytes: %d", n.Name, len(got))
		}
		c.Expect("SCAN 0 TYPE string MATCH sparse COUNT 100000", "[0 [sparse]]")
		c.Expect("HKEYS h", "[a]")
		var size int
		if _, err := fmt.Sscan(c.Do("MEMORY", "USAGE", "sparse"), &size); err != nil || size > 2000 {
			t.Errorf("one bit takes %d bytes: %v", size, err)
		}
	}
}
