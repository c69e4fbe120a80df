package operating

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// A cluster client sends some commands to every master, and adds up what they do.
func TestEachMasterAnswersForItsSlots(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const keys, library = 60, "#!lua name=l\nredis.register_function('f', function() return 1 end)"
	nodes := process.Cluster(t, 3, process.RedisCluster, "cluster.partitions=16", "server.notify_keyspace_events=E$g")
	var masters, listeners []*process.Conn
	for _, n := range nodes {
		masters, listeners = append(masters, process.Dial(t, n.Client)), append(listeners, process.Dial(t, n.Client))
	}
	servers := func(key string) (indexes []int) {
		for i, c := range masters {
			if !strings.HasPrefix(c.Do("EXISTS", key), "-MOVED") {
				indexes = append(indexes, i)
			}
		}
		return indexes
	}
	owned := make([][]string, len(nodes))
	process.Await(t, func() bool {
		clear(owned)
		for k := range keys {
			key := fmt.Sprint("k", k)
			at := servers(key)
			if len(at) != 1 {
				return false
			}
			owned[at[0]] = append(owned[at[0]], key)
		}
		return len(owned[0]) > 0 && len(owned[1]) > 0 && len(owned[2]) > 0 && masters[0].Do("CLUSTER", "SLOTS") == masters[2].Do("CLUSTER", "SLOTS")
	}, func() string { return "the keys have not one master each" })
	if slots := masters[0].Do("CLUSTER", "SLOTS"); strings.Contains(slots, "]] [127.") {
		t.Errorf("masters are listed as replicas: %.200s", slots)
	}

	for _, l := range listeners {
		l.ExpectPrefix("PSUBSCRIBE __keyevent@0__:*", "[psubscribe")
	}
	for i, c := range masters {
		for _, key := range owned[i] {
			c.Expect("SET "+key+" v", "OK")
		}
		slot := c.Do("CLUSTER", "KEYSLOT", owned[i][0])
		c.Expect("CLUSTER GETKEYSINSLOT "+slot+" 9", "["+owned[i][0]+"]")
		masters[(i+1)%3].Expect("CLUSTER COUNTKEYSINSLOT "+slot, "0")
	}
	masters[0].Send("MULTI", "FLUSHALL", "EXEC")
	if replies := masters[0].Next() + masters[0].Next() + masters[0].Next(); !strings.Contains(replies, "flush outside of MULTI") {
		t.Errorf("a flush in a transaction: %s", replies)
	}
	masters[0].Expect("FLUSHALL", "OK")
	masters[1].Expect("FLUSHDB", "OK")
	for i, want := range []int{0, 0, len(owned[2])} {
		masters[i].Expect("DBSIZE", strconv.Itoa(want))
	}
	masters[0].Expect("PUBLISH __keyevent@0__:end "+owned[0][0], "3")
	for i, l := range listeners {
		for _, key := range owned[i] {
			l.ExpectNext("[pmessage __keyevent@0__:* __keyevent@0__:set " + key + "]")
		}
	}
	listeners[0].ExpectNext("[pmessage __keyevent@0__:* __keyevent@0__:end " + owned[0][0] + "]") // and no del

	for _, c := range masters {
		if reply := c.Do("FUNCTION", "LOAD", library); reply != "l" {
			t.Errorf("FUNCTION LOAD: %s", reply)
		}
	}
	if reply := masters[1].Do("FUNCTION", "LOAD", library+" -- changed"); !strings.Contains(reply, "already exists") {
		t.Errorf("FUNCTION LOAD of other code: %s", reply)
	}
	for _, c := range masters {
		c.Expect("FUNCTION DELETE l", "OK")
		c.Expect("FUNCTION DELETE other", "-ERR Library not found")
	}
}
