package script

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/tests/process"
)

// testPairedEvents has the events of Redis 7, in its order. The keys of each round have other soft
// primaries, and the last round has one slot.
func testPairedEvents(t *testing.T, nodes []*process.Node) {
	sub := process.Dial(t, nodes[0].Client)
	sub.Expect("CONFIG SET notify-keyspace-events nAE", "OK")
	defer process.Dial(t, nodes[0].Client).Do("CONFIG", "SET", "notify-keyspace-events", "")
	sub.ExpectPrefix("PSUBSCRIBE __keyevent*", "[psubscribe")
	for round, tag := range []string{"0", "1", "2", "3", "4", "5", "6", "7", "{slot}"} {
		for _, mode := range []string{"sloppy", "strict"} {
			c := process.Dial(t, nodes[round%len(nodes)].Client)
			c.Expect("QUORUM SET "+mode, "OK")
			keys := strings.NewReplacer("@", mode+tag)
			for _, step := range [][2]string{
				{"SET @a 1 EX 900", "new a, set a, expire a"},
				{"RENAME @a @b", "new b, rename_from a, rename_to b"},
				{"MULTI|RENAMENX @b @c|RENAME @c @a|EXEC", "new c, rename_from b, rename_to c, new a, rename_from c, rename_to a"},
				{"MOVE @a 1", "new a 1, move_from a, move_to a 1"},
				{"RPUSH @l x", "new l, rpush l"},
				{"LMOVE @l @m LEFT RIGHT", "new m, rpush m, lpop l, del l"},
				{"RENAME @m @l", "new l, rename_from m, rename_to l"},
				{"BRPOPLPUSH @l @m 0", "new m, lpush m, rpop l, del l"},
				{"SADD @s x", "new s, sadd s"},
				{"SMOVE @s @t x", "srem s, del s, new t, sadd t"},
				{"EVAL redis.call('smove','@t','@s','x');redis.call('del','@m') 0", "srem t, del t, new s, sadd s, del m"},
			} {
				for command := range strings.SplitSeq(keys.Replace(step[0]), "|") {
					if reply := c.Do(strings.Fields(command)...); strings.HasPrefix(reply, "-") {
						t.Fatalf("%s: %s", command, reply)
					}
				}
				for event := range strings.SplitSeq(step[1], ", ") {
					f := strings.Fields(event + " 0") // the event, the key, and the database
					want := fmt.Sprintf("[pmessage __keyevent* __keyevent@%s__:%s %s]", f[2], f[0], mode+tag+f[1])
					if got := sub.Next(); got != want {
						t.Fatalf("%s: %s, want %s", step[0], got, want)
					}
				}
			}
			c.Expect("SELECT 1", "OK")
			c.Expect(keys.Replace("GET @a"), "1")
			if ttl := c.Do("TTL", keys.Replace("@a")); len(ttl) != len("900") {
				t.Errorf("after the moves the key has the TTL %s", ttl)
			}
		}
	}
}
