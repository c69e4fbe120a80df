package script

import (
	"strings"
	"testing"

	"kvstore/cluster/op"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestNoCommandCreatesAKeyAboveTheLimit(t *testing.T) {
	need.Long(t)
	t.Parallel()
	longest := strings.Repeat("k", op.MaxKey)
	for _, n := range append(process.Cluster(t, 2), process.Single(t, process.Dynamo)) {
		c := process.Dial(t, n.Client)
		c.Expect("SET short 1", "OK")
		for command := range strings.SplitSeq("SET @ 1; MSET @ 1; INCR @; HSET @ f 1; RENAME short @; EVAL redis.call('set',ARGV[1],1) 0 @", "; ") {
			got := c.Do(strings.Fields(strings.Replace(command, "@", longest+"k", 1))...)
			if !strings.Contains(got, "key of 65537 bytes: too large; the limit is 65536") {
				t.Errorf("%s: %.200s", command, got)
			}
		}
		c.Expect("EXISTS "+longest+"k", "0")
		c.Expect("RENAME short "+longest, "OK")
		c.Expect("SWAPDB 0 1", "OK")
	}
}
