package command

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/replica"
)

func TestToolCommands(t *testing.T) {
	f := newFamily(t, 3)
	long := strings.Repeat("x", maxEmbstr+1)
	f.script(`
		SET number 12345 => +OK
		SET text 007 => +OK
		SET long ` + long + ` => +OK
		OBJECT ENCODING number => $3 int
		OBJECT encoding text => $6 embstr
		OBJECT ENCODING long => $3 raw
		OBJECT ENCODING none => $-1
		OBJECT IDLETIME text => -ERR idle time not tracked: kvstore does not record reads; to remove unused keys, give them a TTL, or set cache.max_size
		OBJECT IDLETIME none => $-1
		OBJECT REFCOUNT text => :1
		OBJECT FREQ none => $-1
		OBJECT FREQ text => :5
		MEMORY USAGE none => $-1
		MEMORY USAGE text SAMPLES x => -ERR value is not an integer or out of range
		MEMORY USAGE text SAMPLES => -ERR syntax error
		MEMORY USAGE text what 5 => -ERR syntax error
		LATENCY LATEST => *0
		LATENCY HISTORY command => *0
		LATENCY RESET => :0
		MODULE LIST => *2 *8 $4 name $6 ReJSON $3 ver :20800 $4 path $0  $4 args *0 *8 $4 name $2 bf $3 ver :20800 $4 path $0  $4 args *0
		SLOWLOG GET => *0
		SLOWLOG LEN => :0
		SLOWLOG GET -2 => -ERR count should be greater than or equal to -1
		CLIENT PAUSE x => -ERR timeout is not an integer or out of range
		CLIENT PAUSE -1 => -ERR timeout is negative
		CLIENT PAUSE 1 what => -ERR CLIENT PAUSE mode must be WRITE or ALL`)
	small, large := parseReply(t, f.do("memory", "usage", "text")), parseReply(t, f.do("memory", "usage", "long", "samples", "0"))
	if a, b := atoi(small.text), atoi(large.text); a < len("text"+"007") || b < a+len(long)-len("007") {
		t.Errorf("a short value takes %d bytes, a long one %d", a, b)
	}
	if got := f.do("lastsave"); got != fmt.Sprintf(":%d\r\n", f.env.Info.Started.Unix()) {
		t.Errorf("LASTSAVE: %q", got)
	}
	for _, c := range []struct{ mode, want string }{{"", "5s true"}, {"all", "5s true"}, {"WRITE", "5s false"}} {
		if got := f.do(strings.Fields("client pause 5000 " + c.mode)...); got != "+OK\r\n" || f.clients.paused != c.want {
			t.Errorf("PAUSE %s: %q, %s", c.mode, got, f.clients.paused)
		}
	}
	if f.do("client", "unpause"); f.clients.paused != "" {
		t.Error("still paused")
	}
}

func TestMemoryCommand(t *testing.T) {
	f := newFamily(t, 3)
	f.cluster.counts[2] = replica.Keys{Living: 5}
	f.clients.list[1].OutputBytes = 10 << 20
	stats := map[string]string{}
	for list := parseReply(t, f.do("memory", "stats")).list; len(list) > 0; list = list[2:] {
		stats[list[0].text] = list[1].text
	}
	if stats["keys.count"] != "5" || stats["clients.normal"] != fmt.Sprint(10<<20) || atoi(stats["total.allocated"]) == 0 {
		t.Errorf("%v", stats)
	}
	if got := f.do("memory", "doctor"); !strings.Contains(got, "Big client buffers") {
		t.Errorf("clients buffer 10 MiB: %s", got)
	}
}

// TestSlowlog checks that the log keeps the last commands, truncated like Redis's and without
// passwords.
func TestSlowlog(t *testing.T) {
	f := newFamily(t, 1)
	log := f.env.Slow
	if log.Slow(time.Hour) {
		t.Error("a log without a limit takes something")
	}
	if log.SetLimit(time.Millisecond); log.Slow(999*time.Microsecond) || !log.Slow(time.Millisecond) {
		t.Error("the limit is not kept")
	}
	add := func(more int, args ...string) {
		words := make([][]byte, len(args))
		for i, a := range args {
			words[i] = []byte(a)
		}
		c, _ := f.env.Table.Resolve(nil, words)
		log.Add(c, f.session, words, more, 1500*time.Microsecond, 0)
	}
	add(0, "AUTH", "secret")
	add(0, "CONFIG", "SET", "requirepass", "secret", "timeout", "5")
	add(2, "get", strings.Repeat("k", maxSlowArgBytes+2))
	add(0, append([]string{"del"}, strings.Split(strings.Repeat("k ", 40), " ")[:40]...)...)
	got := f.do("SLOWLOG", "GET", "-1")
	for _, want := range []string{
		"\r\n:0\r\n", ":1500\r\n*2\r\n$4\r\nAUTH\r\n$10\r\n(redacted)\r\n$14\r\n127.0.0.1:5001\r\n",
		"requirepass\r\n$10\r\n(redacted)\r\n$7\r\ntimeout\r\n$1\r\n5\r\n",
		"k... (2 more bytes)\r\n$22\r\n... (2 more arguments)\r\n", "*32\r\n$3\r\ndel\r\n", "... (10 more arguments)\r\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in %q", want, got)
		}
	}
	if strings.Contains(got, "secret") {
		t.Error("it shows a password")
	}
	for range 2 * maxSlowEntries {
		add(0, "get", "k")
	}
	f.script(`
		SLOWLOG LEN => :128
		SLOWLOG RESET => +OK
		SLOWLOG GET 5 => *0`)
}

func TestEveryContainerHasHelp(t *testing.T) {
	for _, c := range NewTable().sorted {
		if len(c.Sub) > 0 && c.Subcommand([]byte("help")) == nil {
			t.Errorf("%s has no HELP", c.Name)
		}
	}
}
