package server

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/server/command"
)

func TestMonitorShowsCommandsAsText(t *testing.T) {
	both(t, func(t *testing.T, o Options) {
		s := serve(t, newFake(), o)
		watching, c := dial(t, s), dial(t, s)
		watching.ask(cmd("MONITOR"), "+OK\r\n")
		c.ask(cmd("SET", "k", "a\r\n\x00\"\\ü")+cmd("AUTH", "default", "secret")+cmd("SELECT", "3")+cmd("GET", "k"), "")
		for _, want := range []string{
			`\[0 127\.0\.0\.1:\d+\] "SET" "k" "a\\r\\n\\x00\\"\\\\\\xc3\\xbc"`,
			`\[0 127\.0\.0\.1:\d+\] "AUTH" "\(redacted\)" "\(redacted\)"`,
			`\[0 127\.0\.0\.1:\d+\] "SELECT" "3"`, `\[3 127\.0\.0\.1:\d+\] "GET" "k"`,
		} {
			line, err := watching.r.ReadString('\n')
			if err != nil || !regexp.MustCompile(`^\+\d{10}\.\d{6} `+want+"\r\n$").MatchString(line) {
				t.Fatalf("%q, %v; want %s", line, err, want)
			}
		}
		watching.ask(cmd("RESET"), "+RESET\r\n")
		if s.monitors.list.Load() != nil {
			t.Error("a session still monitors")
		}
	})
}

func TestPause(t *testing.T) {
	both(t, func(t *testing.T, o Options) {
		s := serve(t, newFake(), o)
		c, other := dial(t, s), dial(t, s)
		c.ask(cmd("CLIENT", "PAUSE", "60000", "WRITE"), "+OK\r\n")
		other.ask(cmd("GET", "k"), "$-1\r\n")
		other.ask(cmd("SET", "k", "v"), "")
		c.ask(cmd("CLIENT", "PAUSE", "60000"), "+OK\r\n")
		c.ask(cmd("CLIENT", "UNPAUSE"), "+OK\r\n")
		other.ask("", "+OK\r\n")
		c.ask(cmd("CLIENT", "PAUSE", "100"), "+OK\r\n")
		began := time.Now()
		if other.ask(cmd("GET", "k"), "$1\r\nv\r\n"); time.Since(began) < 50*time.Millisecond {
			t.Errorf("a paused client got its reply after %v", time.Since(began))
		}
	})
}

// TestSlowLogEntries checks that the slow log has the name and key of a command that waited
// for another node. It has other commands only if all commands are timed.
func TestSlowLogEntries(t *testing.T) {
	both(t, func(t *testing.T, o Options) {
		slow := new(command.SlowLog)
		o.Env = &command.Env{Slow: slow}
		f := newFake()
		f.hold, f.came = func(r *op.Request) bool { return r.Op.Write }, make(chan struct{}, 1)
		s := serve(t, f, o)
		c := dial(t, s)
		slow.SetLimit(20 * time.Millisecond)
		c.ask(cmd("SET", "waits", "v"), "")
		<-f.came
		time.Sleep(50 * time.Millisecond)
		f.release(0)
		c.ask("", "+OK\r\n")
		slow.SetLimit(1)
		c.ask(cmd("GET", "waits"), "$1\r\nv\r\n")
		c.ask(cmd("SLOWLOG", "LEN"), ":2\r\n")
		c.send(cmd("SLOWLOG", "GET", "-1"))
		var got strings.Builder
		for !strings.Contains(got.String(), "more arguments") {
			line, err := c.r.ReadString('\n')
			if err != nil {
				t.Fatalf("%q: %v", got.String(), err)
			}
			got.WriteString(line)
		}
		if !strings.Contains(got.String(), "$3\r\nGET\r\n$5\r\nwaits\r\n") || !strings.Contains(got.String(), "$3\r\nset\r\n$5\r\nwaits\r\n") {
			t.Errorf("%q", got.String())
		}
	})
}
