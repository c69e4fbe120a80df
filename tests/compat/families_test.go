package compat

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/commands"
	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestFamiliesMatchRedis compares random commands of each of commands.Families with a real redis-server: their
// replies in both modes, alone and in transactions, their replies to scripts, and their keyspace events.
func TestFamiliesMatchRedis(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	conn, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	nodes := process.Cluster(t, 3, process.Dynamo) // both modes, in the databases that Redis has
	s := comparison{redis: conn}
	for _, n := range nodes {
		s.nodes = append(s.nodes, connect(t, n.Client))
	}
	families, at := slices.Sorted(maps.Keys(commands.Families())), *seed
	for _, mode := range []string{"sloppy", "strict"} {
		for _, node := range s.nodes {
			if reply := exchange(t, node, []string{"QUORUM", "SET", mode})[0]; reply.Error {
				t.Fatal(reply)
			}
		}
		for range *stories / 25 {
			for _, family := range families {
				at++
				s.runDrawnStory(t, at, func(g *commands.Generator) []string { return g.Family(family) })
			}
		}
	}
	redis := newEventReader(t, exchange(t, conn, []string{"CONFIG", "GET", "unixsocket"})[0].Items[1].Text)
	node := newEventReader(t, nodes[0].Client)
	for _, family := range families {
		g := commands.Generator{Random: rand.New(rand.NewPCG(*seed, 0)), Keys: []string{"{a}1" + family, "{a}2" + family}}
		for range *stories {
			script := append([]string{"EVAL", "return redis.pcall(unpack(ARGV))", "0"}, g.Family(family)...)
			got, want := exchange(t, node.conn, script)[0], exchange(t, redis.conn, script)[0]
			if !commands.Equal(script[3:], got, want) && !(got.Error && want.Error) { // 7.0 has other words for a wrong arity
				t.Fatalf("%q: got %v, want %v", script, got, want)
			}
			node.eventsOf([]string{"PING"})
			redis.eventsOf([]string{"PING"})
			args := g.Family(family)
			if got, want := node.eventsOf(args), redis.eventsOf(args); !maps.Equal(got, want) {
				t.Fatalf("%s: got the events %v, want %v", strings.Join(args, " "), got, want)
			}
		}
	}
}

// Each kind of read is tracked, at any level, and each kind of write invalidates it from another node.
func TestFamiliesInvalidateCaches(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 2)
	cache, writer := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	writer.Do("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('bit', function(k, a) return redis.call(a[1], k[1], 0, a[2]) end)\n"+
		"redis.register_function('read', function(k) return redis.call('getbit', k[1], 0) end)")
	writer.Expect("GEOADD places 0 0 m", "1")
	cache.Do("HELLO", "3")
	cache.Expect("CLIENT TRACKING ON", "OK")
	for i, calls := range [][2]string{
		{"GETBIT K 0", "SETBIT K 0 1"}, {"QUORUM CALL all - BITCOUNT K", "QUORUM CALL - all BITFIELD K SET u8 0 1"}, {"PFCOUNT K", "PFADD K a"},
		{"PFCOUNT other K", "PFMERGE K"}, {"GEOPOS K m", "GEOADD K 0 0 m"}, {"GEORADIUS_RO K 0 0 1 km", "GEORADIUS places 0 0 1 km STORE K"},
		{"LCS other K", "MSETEX 1 K v"}, {"FCALL read 1 K", "FCALL bit 1 K setbit 1"},
	} {
		key := fmt.Sprint("key", i)
		for j, c := range []*process.Conn{cache, writer} {
			if reply := c.Do(strings.Fields(strings.ReplaceAll(calls[j], " K", " "+key))...); strings.HasPrefix(reply, "-") {
				t.Fatalf("%s: %s", calls[j], reply)
			}
		}
		cache.ExpectNext("[invalidate [" + key + "]]")
	}
}
