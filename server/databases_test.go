package server

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/storage/key"
)

// From 16 on, the number of a database differs from its byte. No reply may show the byte.
func TestFurtherDatabases(t *testing.T) {
	g := openGuarded(t)
	expect := func(commands, want string) {
		t.Helper()
		var in string
		for command := range strings.SplitSeq(commands, "; ") {
			in += cmd(strings.Fields(command)...)
		}
		if got := strings.ReplaceAll(g.do(g.client, in), "\r\n", " "); !strings.Contains(got, want) {
			t.Errorf("%.80s: %q, want %q", commands, got, want)
		}
	}
	expect("SELECT 15; SELECT 16", "+OK -ERR DB index is out of range")
	g.server.env.Databases = key.MaxDatabases
	expect("SELECT 252; SELECT 253; MOVE k 253; SWAPDB 0 253", "+OK "+strings.Repeat("-ERR DB index is out of range ", 3))

	g.node.Hub().SetEvents("K$")
	listener, monitor := connect(g.server), connect(g.server)
	g.do(listener, cmd("PSUBSCRIBE", "__keyspace@*"))
	g.do(monitor, cmd("MONITOR"))
	members := ""
	for i := range 500 { // too many for one record
		members += fmt.Sprint(" member", i)
	}
	numbers := []int{15, 16, 17, 18, 24, 252}
	for _, n := range numbers {
		expect(fmt.Sprintf("SELECT %d; SET k %[1]d NX; SADD large%s; CLIENT INFO", n, members), fmt.Sprintf(" db=%d ", n))
		for p, want := range map[*pipe]string{listener: "__keyspace@%d__:k", monitor: " [%d 127.0.0.1:2] \"SET\""} {
			got := ""
			g.await(want, func() bool { got += p.take(); return strings.Contains(got, fmt.Sprintf(want, n)) })
		}
	}
	for _, n := range numbers {
		expect(fmt.Sprintf("SELECT %d; DBSIZE; SCARD large; GET k; KEYS l*", n), fmt.Sprintf(":2 :500 $%d %d *1 $5 large ", len(fmt.Sprint(n)), n))
		expect("INFO keyspace", fmt.Sprintf("db%d:keys=2,", n))
	}
	expect("SELECT 16; COPY k c DB 17; MOVE k 19; SWAPDB 17 20; SELECT 20; MGET k c; SELECT 19; GET k", "*2 $2 17 $2 16 +OK $2 16 ")
	expect("MULTI; SELECT 18; GET k; EXEC; GET k", "*2 +OK $2 18 $2 18 ")
	expect("EVAL redis.call('select',252)return(redis.call('get','k')) 0", "$3 252 ")
	expect("SELECT 24; FLUSHDB; DBSIZE; SELECT 0; GET other; SELECT 252; DBSIZE", ":0 +OK $1 1 +OK :2 ")
	expect("FLUSHALL; GET k; INFO keyspace", "+OK $-1 $12 # Keyspace  ")
}
