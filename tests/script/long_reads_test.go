package script

import (
	"strconv"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestLongReadsOfAStreamAreWholeOrRefused(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t, "storage.fsync=never")
	c, value := process.Dial(t, n.Client), strings.Repeat("x", 1<<20)
	var ids []string
	for i := range 130 {
		ids = append(ids, c.Do("XADD", "k", strconv.Itoa(i+1), "f", value))
	}
	c.Expect("XGROUP CREATE k g 0", "OK")
	for _, read := range []string{"XREAD STREAMS k other 0 0", "XREADGROUP GROUP g c STREAMS k >", "XCLAIM k g c 0 " + strings.Join(ids, " ") + " FORCE"} {
		if got := c.Do(strings.Fields(read)...); !strings.HasPrefix(got, "-ERR the reply would have 128 MiB") {
			t.Errorf("%s: %.100s", read, got)
		}
	}
	c.ExpectPrefix("XPENDING k g", "[0 ")
	if got := c.Do(strings.Fields("XREADGROUP GROUP g c COUNT 3 STREAMS k >")...); len(got) < 3*len(value) || !strings.Contains(got[:30], "1-0") {
		t.Errorf("three entries take %d bytes: %.100s", len(got), got)
	}
}
