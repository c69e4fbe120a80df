package compat

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// Documents work wherever other values do, also those that are too long for an event loop.
func TestDocumentsOnThreeNodes(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	c, other := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	for i, db := range []string{"252", "252", "252", "0", "0", "0"} { // sloppy, and strict
		key, items := fmt.Sprint("doc", i), []int{0, 30_000, 200_000}[i%3]
		expect := func(c *process.Conn, command, want string) {
			t.Helper()
			c.Expect(strings.ReplaceAll(command, "#", key), want)
		}
		c.Expect("SELECT "+db, "OK")
		other.Expect("SELECT "+db, "OK")
		expect(c, `JSON.SET # $ {"a":[0`+strings.Repeat(",0", items)+`],"n":1}`, "OK")
		expect(other, "JSON.GET # $..n", "[1]")
		c.Send("MULTI", "JSON.NUMINCRBY "+key+" ..n 1", "JSON.MSET "+key+" n 7 none a 1", "EXEC")
		c.ExpectNext("OK", "QUEUED", "QUEUED", "[2 -ERR new objects must be created at the root]")
		expect(c, "EVAL return(redis.call('json.arrappend',KEYS[1],'a',1)) 1 #", fmt.Sprint(items+2))
		expect(c, "COPY # copy#", "1")
		expect(c, "RENAME copy# renamed#", "OK")
		expect(other, "JSON.MGET # copy# renamed# ..n", "[2 (nil) 2]")
		expect(c, "DEL # renamed#", "2")
	}
	c.Expect("JSON.SET k $ [1]", "OK")
	c.Expect("SCAN 0 TYPE ReJSON-RL COUNT 100000", "[0 [k]]")

	events := process.Dial(t, nodes[2].Client)
	events.Expect("CONFIG SET notify-keyspace-events Kd", "OK")
	events.Do("SUBSCRIBE", "__keyspace@0__:k")
	other.Do("HELLO", "3")
	other.Expect("CLIENT TRACKING on", "OK")
	other.Expect("JSON.GET k", "[1]")
	c.Expect("ACL SETUSER app on nopass ~k +@json", "OK")
	c.Expect("AUTH app x", "OK")
	c.Expect("JSON.ARRPOP k", "1")
	events.ExpectNext("[message __keyspace@0__:k json.arrpop]")
	other.ExpectNext("[invalidate [k]]")
	c.Expect("JSON.MGET k .", "[[]]")
	c.ExpectPrefix("JSON.MSET k $ 1 secret $ 1", "-NOPERM")
	c.ExpectPrefix("DEL k", "-NOPERM")
}
