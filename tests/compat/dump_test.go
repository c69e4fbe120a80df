package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestDumpAndRestore moves values of each encoding from Redis to a cluster and back.
func TestDumpAndRestore(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	there := func(args ...string) lab.Reply {
		reply, err := redis.Do(lab.Patience, args...)
		if err != nil || reply.Error {
			t.Fatalf("%.100q: %s, %v", args[:2], reply, err)
		}
		return reply
	}
	nodes := process.Cluster(t, 3)
	in, out := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	numbers := strings.Fields("0 127 -1 4095 -4097 70000 -9000000 5000000000")
	texts := []string{"", "a", strings.Repeat("ab", 100), strings.Repeat("c", 16378)}
	var many []string
	for i := range 1200 {
		many = append(many, fmt.Sprint(i, ".5"))
	}
	for _, c := range []struct {
		write, read string
		values      [][]string
	}{
		{"SET", "GET %s", slices.Collect(slices.Chunk(slices.Concat(numbers, texts), 1))},
		{"RPUSH", "LRANGE %s 0 -1", [][]string{numbers, texts, many}},
		{"SADD", "SORT %s ALPHA", [][]string{numbers[:2], numbers, texts[:2], many}},
		{"HSET", "HMGET %s 0 -1 -9000000 0.5 1198.5", [][]string{numbers, many}},
		{"ZADD", "ZRANGE %s 0 -1 WITHSCORES", [][]string{numbers, {"-inf", "a", "0.1", "b"}, many}},
	} {
		for _, values := range c.values {
			there("DEL", "source", "back")
			there(append([]string{c.write, "source"}, values...)...)
			expectCall(t, in, "OK", "RESTORE", "k", "99999999999999", there("DUMP", "source").Text, "REPLACE", "ABSTTL")
			out.Expect("PEXPIRETIME k", "99999999999999")
			there("RESTORE", "back", "0", out.Do("DUMP", "k"))
			if got, want := lastReply(redis, c.read, "back").String(), lastReply(redis, c.read, "source").String(); got != want {
				t.Errorf("%s: %.200s, want %.200s", c.write, got, want)
			}
		}
	}
	exportFile(t, nodes[2])
	payload := out.Do("DUMP", "k")
	expectCall(t, in, "-BUSYKEY", "RESTORE", "k", "0", payload)
	expectCall(t, in, "-ERR DUMP payload", "RESTORE", "k", "0", payload[1:], "REPLACE")
	expectCall(t, in, "-ERR Invalid TTL", "RESTORE", "k", "-1", payload, "REPLACE")
	expectCall(t, in, "-WRONGTYPE", "SET", "k", "v", "IFEQ", "")
	expectCall(t, in, "-ERR Key should be of string type", "DELEX", "k", "IFEQ", "")
	expectCall(t, in, "OK", "RESTORE", "k", "1", payload, "REPLACE", "ABSTTL", "IDLETIME", "5")
	out.Expect("DUMP k", "(nil)")
}

// exportFile adds keys without deadlines to the one that exists, and has Redis check a file of all.
func exportFile(t *testing.T, n *process.Node) {
	c, file := process.Dial(t, n.Client), filepath.Join(t.TempDir(), "dump.rdb")
	c.ExpectPrefix("SYNC", "-ERR Redis cannot replicate kvstore")
	c.Expect("SELECT 3", "OK")
	for i := range 40 {
		expectCall(t, c, "OK", "SET", fmt.Sprint(i), "v")
	}
	run(t, "", program(t, "redis-cli", "redis-tools"), "-u", "redis://"+n.Client, "--rdb", file)
	report := run(t, "", program(t, "redis-check-rdb", "redis-tools"), file)
	for _, want := range []string{"Checksum OK", " 41 keys read", " 1 expires"} {
		if !strings.Contains(report, want) {
			t.Errorf("%q is missing in\n%s", want, report)
		}
	}
}
