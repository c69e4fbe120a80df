package operating

import (
	"strings"
	"testing"

	"kvstore/server/rdb"
	"kvstore/tests/process"
)

// writeDocuments tries each way to make a document.
func writeDocuments(t *testing.T, n *process.Node, want string) {
	t.Helper()
	c := process.Dial(t, n.Client)
	payload := string(rdb.Seal(rdb.AppendModule([]byte{byte(rdb.Module)}, rdb.JSON, []byte("1"))))
	for _, call := range [][]string{{"JSON.SET", "document", "$", "1"}, {"RESTORE", "document", "0", payload, "REPLACE"}} {
		for _, args := range [][]string{call, append([]string{"EVAL", "return redis.call(unpack(ARGV))", "0"}, call...)} {
			if got := c.Do(args...); !strings.Contains(got, want) {
				t.Errorf("%q: %s, want %s", args, got, want)
			}
		}
	}
	c.Do("DEL", "document")
}
