package script

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestFlushesAndCountsOverAllNodes(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := clusterOfFour(t)
	t.Run("WATCH", func(t *testing.T) {
		c, other := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
		for i, w := range []struct{ before, between, want string }{
			{"PING", "SET # 1,FLUSHDB", "(nil)"},
			{"PING", "HSET # f v,FLUSHALL,FLUSHALL", "(nil)"},
			{"PING", "QUORUM STRICT SET # 1,FLUSHDB", "(nil)"},
			{"SET # 1,DEL #", "SET # 2,DEL #,FLUSHDB", "(nil)"},
			{"SET # 1,FLUSHDB", "SET # 2,FLUSHDB", "(nil)"},
			{"SET # 1", "FLUSHDB", "(nil)"},
			{"PING", "MULTI,SET # 1,FLUSHDB,EXEC", "(nil)"},
			{"PING", "SET other 1,FLUSHALL", "[PONG]"},
			{"SET # 1,DEL #", "FLUSHDB", "[PONG]"},
			{"SET # 1,FLUSHDB", "FLUSHDB", "[PONG]"},
		} {
			key := fmt.Sprint("w", i)
			run := func(commands string) {
				for command := range strings.SplitSeq(strings.ReplaceAll(commands, "#", key), ",") {
					if reply := other.Do(strings.Fields(command)...); strings.HasPrefix(reply, "-") {
						t.Fatalf("%s: %s", command, reply)
					}
				}
			}
			run(w.before)
			c.Expect("WATCH "+key, "OK")
			run(w.between)
			c.Expect("MULTI", "OK")
			c.Expect("PING", "QUEUED")
			if got := c.Do("EXEC"); got != w.want {
				t.Errorf("%s; WATCH; %s: EXEC replies %s, want %s", w.before, w.between, got, w.want)
			}
		}
	})
	t.Run("DBSIZE", func(t *testing.T) {
		c := process.Dial(t, nodes[0].Client)
		c.Expect("FLUSHDB", "OK")
		for i := range 300 {
			c.Send(fmt.Sprint("RPUSH k", i, " x"), "DBSIZE", fmt.Sprint("DEL k", i), "DBSIZE")
			c.ExpectNext("1", "1", "1", "0")
		}
	})
}
