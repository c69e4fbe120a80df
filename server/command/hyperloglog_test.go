package command

import (
	"strconv"
	"strings"
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/tests/need"
)

// The sizes cover the sparse encoding, its end, and the dense one.
func TestHyperLogLogsHaveTheBytesOfRedis(t *testing.T) {
	need.Redis(t)
	redis, c := startRedis(t), newFakeClient(t)
	for n, next := 1, 0; n < 100_000; n += 1 + n/4 {
		add := []string{"PFADD", "k"}
		for ; next < n; next++ {
			add = append(add, strings.Repeat("x", next%20)+strconv.Itoa(next))
		}
		c.do(add...)
		redis.do(add...)
		for _, call := range [][]string{{"GET", "k"}, {"PFCOUNT", "k", "k"}} {
			if got, want := parseReply(t, c.do(call...)), redis.do(call...); got.String() != want.String() {
				t.Fatalf("%s after %d elements: %.40q, want %.40q", call[0], n, got, want)
			}
		}
	}
}

// bothSides runs a script on each side of a network partition, the second one later, and merges their key k.
func bothSides(t *testing.T, first, second string) *fakeClient {
	a, b := newFakeClient(t), newFakeClient(t)
	b.node.id, b.node.now = a.node.id+1, a.node.now+1
	a.script(first)
	b.script(second)
	k, merged := fakeKey{key: "k"}, new(vclock.Object)
	vclock.Merge(merged, a.node.objects[k], b.node.objects[k])
	b.node.objects[k] = merged
	return b
}

func TestAdditionsOfBothSidesCount(t *testing.T) {
	const first = "PFADD k a b => :1\nEXPIRE k 100 => :1"
	bothSides(t, first, "PFADD k b c => :1\nEXPIRE k 100 => :1").script(`
		PFCOUNT k     => :3
		PFADD k a     => :0
		PFMERGE other k => +OK
		PFCOUNT other => :3
		EXPIRE k 200  => :1
		PFCOUNT k     => :3`)
	bothSides(t, first, "SET k text => +OK").script("GET k => $4 text")
	bothSides(t, first, "PFADD k c => :1\nDEL k => :1").script("EXISTS k => :0")
	bothSides(t, "SET k HYLL => +OK", "PFADD k c => :1").script("PFCOUNT k => :1")
}

func TestCorruptHyperLogLogsStayAsTheyAre(t *testing.T) {
	const corrupt = " => -INVALIDOBJ Corrupted HLL object detected"
	newFakeClient(t).script(`
		PFADD k a   => :1
		APPEND k x  => :22
		+ 2
		PFADD k b` + corrupt + `
		PFCOUNT k` + corrupt + `
		PFCOUNT new k` + corrupt + `
		PFMERGE new k` + corrupt + `
		+ 0`)
}
