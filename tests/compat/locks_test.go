package compat

import (
	"fmt"
	"strconv"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestLocks follows the guide on nodes with the profile dynamo.
func TestLocks(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d nodes", size), func(t *testing.T) {
			nodes := process.Cluster(t, size, process.Dynamo)
			a, b := dialNode(t, nodes[0]), dialNode(t, nodes[size-1])
			latest := int64(0)
			expectHigherFence := func(token string) {
				t.Helper()
				reply := lastReply(a, "QUORUM STRICT VCLOCK FENCE lock")
				if len(reply.Items) != 2 || reply.Items[0].Text != token {
					t.Fatalf("the fence is %v, want that of %s", reply, token)
				}
				n, _ := strconv.ParseInt(reply.Items[1].Text, 10, 64)
				if n <= latest {
					t.Errorf("%s has the number %d after %d", token, n, latest)
				}
				latest = n
			}
			expectLast(t, a, "QUORUM LINEARIZABLE", ":0")
			expectLast(t, b, "QUORUM SET STRICT; QUORUM LINEARIZABLE", ":1")
			expectLast(t, b, "VCLOCK FENCE lock", "nil")
			expectLast(t, a, "QUORUM STRICT SET lock a NX GET PX 600000", "nil")
			expectLast(t, b, "SET lock b NX GET PX 600000", `"a"`)
			expectHigherFence("a")
			expectLast(t, a, "QUORUM STRICT SET lock a IFEQ a PXAT 4000000000000", "+OK")
			expectLast(t, b, "GETEX lock; PEXPIRETIME lock", ":4000000000000")
			expectLast(t, b, "DELEX lock IFEQ b", ":0")
			expectLast(t, a, "DELEX lock IFEQ a", ":1") // the key is strict, whatever the connection says
			expectLast(t, a, "QUORUM STRICT EVAL return(redis.call('set',KEYS[1],'c','nx')) 1 lock", "+OK")
			expectHigherFence("c")

			inside := lastReply(b, "MULTI; SET lock d; VCLOCK FENCE lock; EXEC").String()
			if expectHigherFence("d"); inside != fmt.Sprintf(`[+OK ["d" :%d]]`, latest) {
				t.Errorf("the transaction has replied %s, but the number is %d", inside, latest)
			}

			expectLast(t, b, "GETEX absent; EXISTS absent", ":0")
			expectLast(t, b, "RPUSH list x; VCLOCK FENCE list", "-WRONGTYPE")
			expectLast(t, a, "SET sloppy x; VCLOCK FENCE sloppy", "-ERR the key has no fencing number")
			expectLast(t, a, "EVAL return(redis.call('quorum','strict','get','lock')) 0", "-ERR 'quorum|strict' is not allowed")
			expectLast(t, a, "MULTI; QUORUM STRICT GET lock", "-ERR Command not allowed inside a transaction")
		})
	}
}
