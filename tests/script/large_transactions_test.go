package script

import (
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestLargeTransactionIsWholeOrRefused(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const refusal = "-ERR a strict command, transaction or script may use 250000 keys and write 128 MiB"
	nodes := process.Cluster(t, 3)
	for _, n := range nodes[:2] { // one of them forwards
		c := process.Dial(t, n.Client)
		c.Send("SETRANGE built 5000000 x", "RENAME built live", "EXISTS built", "STRLEN live")
		c.ExpectNext("5000001", "OK", "0", "5000001")
		keys := append([]string{"DEL", "live"}, strings.Fields(strings.Repeat("k ", 250_000))...)
		if got := c.Do(keys...); !strings.HasPrefix(got, refusal) {
			t.Errorf("DEL of 250001 keys at %s: %.200s", n.Name, got)
		}
		c.Expect("EXISTS live", "1")
	}
}
