package operating

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestBackupHasEveryType restores a node from a backup: as itself, and as a new life of its cluster.
// Each value must be whole, and must take further writes.
func TestBackupHasEveryType(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t)
	c := process.Dial(t, n.Client)
	c.Do("FUNCTION", "LOAD", library("kept", "f", "value"))
	c.Expect("XGROUP CREATE events g 0 MKSTREAM", "OK")
	for i := 1; i <= 300; i++ { // enough for pages
		c.Expect(fmt.Sprint("XADD events MAXLEN 200 ", i, " f ", strings.Repeat("v", 40)), fmt.Sprint(i, "-0"))
	}
	c.Do("XREADGROUP", "GROUP", "g", "a", "COUNT", "3", "STREAMS", "events", ">")
	for _, x := range []exchange{
		{"XACK events g 102", "1"}, {"XDEL events 104", "1"}, {"SETBIT bits 4294967295 1", "0"}, {"PFADD visitors a b c", "1"},
		{"HSET timed kept 1", "1"}, {"HSETEX timed EXAT 9999999999 FIELDS 1 a 1", "1"}, {"GEOADD places 13.4 52.5 here", "1"},
		{"BF.INSERT seen CAPACITY 100000 ITEMS a b", "[1 1]"},
	} {
		c.Expect(x.command, x.reply)
	}
	backup := backUp(t, n)
	for _, flags := range [][]string{nil, {"--all=monday"}} {
		destroy(t, n)
		mustRun(t, append([]string{"restore", backup, "--storage.dir=" + n.Data()}, flags...)...)
		expectFunction(t, n.Start(), "f", "value")
		c := process.Dial(t, n.Client)
		for _, x := range []exchange{
			{"XLEN events", "199"}, {"XPENDING events g", "[2 101-0 103-0 [[a 2]]]"},
			{"XREADGROUP GROUP g a COUNT 1 STREAMS events >", "[[events [[105-0 [f " + strings.Repeat("v", 40) + "]]]]]"},
			{"XADD events 300-* f v", "300-1"}, {"XTRIM events MAXLEN 1", "199"}, {"XRANGE events - +", "[[300-1 [f v]]]"},
			{"SETBIT bits 0 1", "0"}, {"BITCOUNT bits", "2"}, {"PFADD visitors c d", "1"}, {"PFCOUNT visitors", "4"},
			{"HEXPIRETIME timed FIELDS 2 kept a", "[-1 9999999999]"}, {"GEORADIUS places 13.4 52.5 1 km", "[here]"},
			{"BF.MADD seen a b c", "[0 0 1]"}, {"BF.CARD seen", "3"},
		} {
			c.Expect(x.command, x.reply)
		}
	}
}
