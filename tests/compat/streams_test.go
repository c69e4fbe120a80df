package compat

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/commands"
	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// streamForms are for commands.Generator.Collection. The word next is an ID that mostly rises, id one of the
// latest, and range an end of a range.
const streamForms = `
XADD key next f member
XADD key next f member
XADD key next member,member*
XADD key NOMKSTREAM? MAXLEN,30|MAXLEN,=,3|MINID,id|LIMIT,5|MAXLEN,~,500,LIMIT,9 next f member
XADD key id|0-0|0-*|1-2-3|18446744073709551616 f value
XLEN|TYPE key
XRANGE|XREVRANGE key range range COUNT,2|COUNT,0|COUNT,9?
XRANGE key - +
XREVRANGE key + - COUNT 3
XDEL key id id?
XTRIM key MAXLEN,12|MINID,id|MINID,=,id
XSETID key next ENTRIESADDED,500|MAXDELETEDID,id?
XREAD COUNT,2? BLOCK,1? STREAMS key,id|key,$|key,key,id,0
XGROUP CREATE key group 0|0|$|id MKSTREAM? ENTRIESREAD,3?
XGROUP CREATE key group 0 MKSTREAM
XGROUP SETID key group 0|$|id|- ENTRIESREAD,2|ENTRIESREAD,-1?
XGROUP DESTROY,key,group|DELCONSUMER,key,group,consumer|DELCONSUMER,key,group,consumer
XREADGROUP GROUP group consumer COUNT,2? NOACK? STREAMS key >
XREADGROUP GROUP group consumer COUNT,3? BLOCK,1? STREAMS key,>|key,key,>,>
XREADGROUP GROUP group consumer COUNT,2? STREAMS key,0|key,id|key,key,0,>|key,$
XACK key group id id?
XPENDING key group
XPENDING key group IDLE,0|IDLE,9999999? range range 9|2 consumer?
XPENDING key group - + 99
XCLAIM key group consumer 0|0|9999999 id id? RETRYCOUNT,5|IDLE,10? FORCE? JUSTID? LASTID,id?
XAUTOCLAIM key group consumer 0|0|9999999 range COUNT,1|COUNT,2? JUSTID?
XINFO STREAM,key|GROUPS,key
COPY key key REPLACE?`

// newerStreamForms show consumers, which Redis 7.0 creates later and describes with fewer fields.
const newerStreamForms = `
XGROUP CREATECONSUMER key group consumer
XINFO CONSUMERS key group
XINFO STREAM key FULL COUNT,2|COUNT,0?`

// streamDrawer draws commands on streams for a version of Redis.
type streamDrawer struct {
	forms []string
	newer bool
	ms    int
}

func newStreamDrawer(t *testing.T, redis *lab.Conn) *streamDrawer {
	info, forms := exchange(t, redis, []string{"INFO", "server"})[0].Text, streamForms
	d := &streamDrawer{newer: !strings.Contains(info, "redis_version:7.0")}
	if d.newer {
		forms += newerStreamForms
	}
	d.forms = strings.Split(strings.TrimSpace(forms), "\n")
	return d
}

func (d *streamDrawer) draw(g *commands.Generator) []string {
	if g.Random.IntN(150) == 0 {
		return g.Fill(g.Any([]string{"SET key x NX", "DEL key", "RENAME key key"}))
	}
	args := g.Collection(g.Any(d.forms), 400)
	recent := func() string {
		return fmt.Sprint(max(d.ms-g.Random.IntN(12), 0), g.Any([]string{"", "-0", "-0", "-1"}))
	}
	for i, word := range args {
		switch word {
		case "next":
			d.ms += min(g.Random.IntN(5), 1)
			args[i] = fmt.Sprint(d.ms, g.Any([]string{"", "-0", "-*"}))
		case "id":
			args[i] = recent()
		case "range":
			args[i] = g.Any([]string{"-", "+", recent(), recent(), "(" + recent()})
		case "group", "consumer":
			args[i] = word[:1] + g.Any([]string{"", "", "", "2"})
		}
	}
	// Redis 7.0 has other errors for some calls. A spoiled timeout may never end.
	sameErrors := d.newer || !strings.HasPrefix(args[0], "XREAD") && args[0] != "XSETID"
	if g.Random.IntN(12) == 0 && sameErrors && !slices.Contains(args, "BLOCK") {
		if args = g.Spoil(args); args[0] == "XCLAIM" || args[0] == "XAUTOCLAIM" || args[0] == "XPENDING" {
			return slices.DeleteFunc(args, func(arg string) bool { return arg == "IDLE" }) // or times would matter
		}
	}
	return args
}

// canonicalOfStream blanks what depends on the time, on the layout in Redis or on its version, and the lag.
func canonicalOfStream(r lab.Reply) lab.Reply {
	blank := func(r *lab.Reply) { *r = lab.Reply{Kind: ':', Text: "0"} }
	for i := range r.Items {
		label, item := "", &r.Items[i]
		if i > 0 {
			label = r.Items[i-1].Text
		}
		switch isTime := item.Kind == ':' && i == len(r.Items)-2 && i > 0 && r.Items[i+1].Kind == ':'; {
		case isTime, slices.Contains([]string{"radix-tree-keys", "radix-tree-nodes", "lag", "entries-read", "idle", "inactive", "seen-time", "active-time"}, label):
			blank(item)
		case label == "consumers" && item.Kind == ':':
			blank(item)
		default:
			*item = canonicalOfStream(*item)
		}
	}
	return r
}

// TestStreamsMatchRedis compares random commands on streams with a real redis-server: their replies in both
// modes, alone and in transactions, and their keyspace events.
func TestStreamsMatchRedis(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	conn, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	nodes, d := process.Cluster(t, 3), newStreamDrawer(t, conn)
	s := comparison{redis: conn}
	for _, n := range nodes {
		s.nodes = append(s.nodes, connect(t, n.Client))
	}
	for m, mode := range []string{"sloppy", "strict"} {
		for _, node := range s.nodes {
			exchange(t, node, []string{"QUORUM", "SET", mode})
		}
		for i, wrong := 0, 0; i < *stories/4 && wrong < 5; i++ {
			at := *seed + uint64(2*i/3*2+m) // most stories go on with the keys of the last one
			if d.ms += 3; !s.runDrawnStory(t, at, d.draw) {
				wrong++
			}
		}
	}
	t.Logf("%d replies compared", s.compared)

	redis := newEventReader(t, exchange(t, conn, []string{"CONFIG", "GET", "unixsocket"})[0].Items[1].Text)
	node := newEventReader(t, nodes[0].Client)
	g := commands.Generator{Random: rand.New(rand.NewPCG(*seed, 0)), Keys: []string{"{e}1", "{e}2"}}
	for range 3 * *stories {
		args := d.draw(&g)
		got, want := node.eventsOf(args), redis.eventsOf(args)
		aboutConsumers := strings.Contains(fmt.Sprint(got, want), "consumer")
		if !maps.Equal(got, want) && (d.newer || !aboutConsumers) {
			t.Fatalf("%.200q: got the events %v, want %v", args, got, want)
		}
	}
}

// A stream with groups goes from Redis to a cluster and back, by DUMP and in a file.
func TestDumpAndRestoreOfStreams(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	fill := [][]string{{"XGROUP", "CREATE", "empty", "g", "$", "MKSTREAM"}, {"XADD", "s", "0-1", "", strings.Repeat("long", 300_000)}}
	for i := range 1500 {
		fill = append(fill, []string{"XADD", "s", fmt.Sprint(1+i*i*i*i*i, "-", 9999-i), "a", fmt.Sprint(i - 99), fmt.Sprint("b", i/7%2), strings.Repeat("x", i%70*i%5000)})
	}
	for line := range strings.Lines("XGROUP CREATE s g 0\nXGROUP CREATE s idle $\nXREADGROUP GROUP g a COUNT 70 STREAMS s >\nXREADGROUP GROUP g b COUNT 3 STREAMS s >\n" +
		"XGROUP CREATECONSUMER s g none\nXACK s g 2-9998\nXCLAIM s g b 0 1-9999\nXDEL s 33-9997\nXSETID s 18446744073709551615-7") {
		fill = append(fill, strings.Fields(line))
	}
	exchange(t, redis, fill...)
	n := process.Cluster(t, 2)[0]
	node := connect(t, n.Client)
	describe := func(c *lab.Conn, key string) (text string) {
		for _, r := range exchange(t, c, []string{"XRANGE", key, "-", "+"}, []string{"XPENDING", key, "g", "-", "+", "999"}, []string{"XPENDING", key, "g"},
			[]string{"XREADGROUP", "GROUP", "g", "a", "COUNT", "80", "STREAMS", key, "0"}, []string{"XREADGROUP", "GROUP", "g", "a", "COUNT", "2", "STREAMS", key, ">"},
			[]string{"XGROUP", "CREATECONSUMER", key, "g", "none"}, []string{"XADD", key, "18446744073709551615-*", "f", "v"}) {
			text += strings.ReplaceAll(canonicalOfStream(r).String(), `"`+key+`"`, "key") + "\n"
		}
		return text
	}
	copyKey := func(from, to *lab.Conn, key, as string) {
		if r := exchange(t, to, []string{"RESTORE", as, "0", exchange(t, from, []string{"DUMP", key})[0].Text})[0]; r.Error {
			t.Fatalf("RESTORE %s: %s", as, r)
		}
	}
	exchange(t, redis, []string{"CONFIG", "SET", "sanitize-dump-payload", "yes"})
	for _, key := range []string{"empty", "s"} {
		copyKey(redis, node, key, key)
		copyKey(node, redis, key, "back"+key)
		want := describe(redis, key)
		for where, got := range map[string]string{"kvstore": describe(node, key), "Redis": describe(redis, "back"+key)} {
			if got != want {
				t.Errorf("%s in %s ends with\n%s\nwant\n%s", key, where, got[max(0, len(got)-600):], want[max(0, len(want)-600):])
			}
		}
	}
	file := filepath.Join(t.TempDir(), "dump.rdb")
	run(t, "", program(t, "redis-cli", "redis-tools"), "-u", "redis://"+n.Client, "--rdb", file)
	if report := run(t, "", program(t, "redis-check-rdb", "redis-tools"), file); !strings.Contains(report, "Checksum OK") || !strings.Contains(report, " 2 keys read") {
		t.Error(report)
	}
}

// Clients wait at one node, and are served by writes at another.
func TestReadersOfStreamsWait(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3)
	writer, cache := process.Dial(t, nodes[0].Client), process.Dial(t, nodes[1].Client)
	writer.Expect("XGROUP CREATE s g $ MKSTREAM", "OK")
	cache.Do("HELLO", "3")
	cache.Expect("CLIENT TRACKING ON", "OK")
	cache.Do("XREAD", "STREAMS", "s", "0")
	blocked := 0
	observer := process.Dial(t, nodes[1].Client)
	wait := func(command string) *process.Conn {
		c := process.Dial(t, nodes[1].Client)
		c.Send(command)
		blocked++
		process.Await(t, func() bool {
			return strings.Contains(observer.Do("INFO", "clients"), fmt.Sprintf("blocked_clients:%d\r", blocked))
		}, func() string { return command + " does not wait" })
		return c
	}
	one, several := wait("XREAD BLOCK 0 STREAMS s $"), wait("XREAD BLOCK 0 STREAMS other s $ +")
	consumers := []*process.Conn{wait("XREADGROUP GROUP g a COUNT 1 BLOCK 0 STREAMS s >"), wait("XREADGROUP GROUP g b COUNT 1 BLOCK 0 STREAMS s >")}
	last := wait("XREAD BLOCK 0 STREAMS s 2")
	writer.Expect("XADD s 1 f v", "1-0")
	cache.ExpectNext("[invalidate [s]]")
	one.ExpectNext("[[s [[1-0 [f v]]]]]")
	several.ExpectNext("[[s [[1-0 [f v]]]]]")
	writer.Expect("XADD s 2 f v", "2-0")
	if got := []string{consumers[0].Next(), consumers[1].Next()}; got[0] == got[1] || !strings.HasPrefix(max(got[0], got[1]), "[[s [[2-0") {
		t.Errorf("the consumers get %q", got)
	}
	blocked = 1
	orphan := wait("XREADGROUP GROUP g c BLOCK 0 STREAMS s >")
	writer.Expect("SET s text", "OK")
	orphan.ExpectNext("-WRONGTYPE Operation against a key holding the wrong kind of value")
	writer.Expect("DEL s", "1")
	writer.Expect("XADD s 3 f v", "3-0")
	last.ExpectNext("[[s [[3-0 [f v]]]]]")
}
