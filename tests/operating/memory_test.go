package operating

import (
	"bufio"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

var allLoads = flag.Bool("memory", false, "TestMemoryBudget runs all loads, on one node and on four")

const memoryBudget, largeValue, manyClients = 256 << 20, 8 << 20, 50

// A load is what each of many clients sends at once. # stands for its number.
type load struct {
	name     string
	commands [][]string
	stalls   bool // the clients read nothing
}

func text(n int) string {
	b := make([]byte, n/2)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(b)
	return hex.EncodeToString(b)
}

func times(n int, words ...string) []string { return slices.Repeat(words, n) }

func numbered(prefix string, n int, value ...string) (words []string) {
	for i := range n {
		words = append(append(words, fmt.Sprint(prefix, i)), value...)
	}
	return words
}

func loads(dump string) []load {
	large, medium := text(largeValue), text(largeValue/100)
	one := func(name string, words ...[]string) load {
		return load{name: name, commands: [][]string{slices.Concat(words...)}}
	}
	is := strings.Fields
	return []load{
		one("script reads a list", []string{"EVAL", "return #redis.call('lrange', KEYS[1], 0, -1)", "1", "list"}),
		one("GET", is("GET string")),
		one("SET", is("SET new#"), []string{large}),
		one("MGET", is("MGET"), numbered("page", 100)),
		one("MGET in batches", is("MGET"), times(20, numbered("page", 100)[:10]...), numbered("none", 2000)),
		one("MGET of one slot", is("MGET"), times(100, "page0")),
		one("MSET", is("MSET"), numbered("new#:", 100, medium)),
		one("MSET of one slot", is("MSET"), numbered("{new#}", 100, medium)),
		one("APPEND", is("APPEND string x")),
		one("GET of chunks", is("GET string")),
		one("BITOP", is("BITOP NOT not# string")),
		one("SETRANGE", is("SETRANGE range# 8000000 x")),
		one("SETBIT", is("SETBIT bits# 64000000 1")),
		one("RPUSH", is("RPUSH list#"), times(100, medium)),
		one("SADD", is("SADD set#"), numbered("m", 50_000)),
		one("LRANGE", is("LRANGE list 0 -1")),
		one("DUMP", is("DUMP list")),
		one("RESTORE", is("RESTORE restored# 0"), []string{dump}),
		one("COPY", is("COPY list copy#")),
		one("SORT", is("SORT list ALPHA")),
		one("SUNIONSTORE", is("SUNIONSTORE union# set set")),
		one("SRANDMEMBER", is("SRANDMEMBER set -2000")),
		one("KEYS", is("KEYS *")),
		one("script builds a string", []string{"EVAL", "return string.rep('x', 8e6)", "0"}),
		one("ECHO", []string{"ECHO", large}),
		{name: "EXEC writes", commands: slices.Concat([][]string{{"MULTI"}}, slices.Repeat([][]string{{"RPUSH", "queued#", medium}}, 100), [][]string{{"EXEC"}})},
		{name: "EXEC reads", commands: [][]string{{"MULTI"}, is("LRANGE list 0 -1"), is("GET string"), {"EXEC"}}},
		{name: "pipelined GET", commands: slices.Repeat([][]string{is("GET page0")}, 200)},
		{name: "unread GET", commands: slices.Repeat([][]string{is("GET string")}, 3), stalls: true},
		{name: "unread MGET", commands: [][]string{append(is("MGET"), numbered("page", 100)...)}, stalls: true},
		{name: "unread messages", commands: [][]string{is("SUBSCRIBE news#")}, stalls: true},
	}
}

// peak returns the highest resident memory of a node.
func peak(t *testing.T, n *process.Node) int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	found := regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)
	if found == nil {
		t.Fatalf("%s has ended", n.Name)
	}
	kib, _ := strconv.Atoi(string(found[1]))
	return kib << 10
}

// skipReply reads a reply without keeping it, and returns its error, if any.
func skipReply(in *bufio.Reader) (refusal string, err error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return "", err
	}
	switch n, _ := strconv.Atoi(strings.TrimSpace(line[1:])); {
	case line[0] == '-':
		return strings.TrimSpace(line[1:]), nil
	case line[0] == '$' && n >= 0:
		_, err = in.Discard(n + 2)
	case line[0] == '*':
		for i := 0; i < n && err == nil; i++ {
			_, err = skipReply(in)
		}
	}
	return "", err
}

// send runs the load as one client, and returns "ok" or its first error.
func (l load) send(conn net.Conn, client int) string {
	go func() {
		out := bufio.NewWriter(conn)
		for _, command := range l.commands {
			fmt.Fprintf(out, "*%d\r\n", len(command))
			for _, word := range command {
				if len(word) < 20 {
					word = strings.ReplaceAll(word, "#", strconv.Itoa(client))
				}
				fmt.Fprintf(out, "$%d\r\n", len(word))
				_, _ = io.WriteString(out, word)
				_, _ = io.WriteString(out, "\r\n")
			}
		}
		_ = out.Flush() // the reader reports a closed connection
	}()
	in := bufio.NewReader(conn)
	for i := 0; i < len(l.commands) && !l.stalls; i++ {
		if refusal, err := skipReply(in); errors.Is(err, os.ErrDeadlineExceeded) {
			return "hangs"
		} else if err != nil {
			return "closed"
		} else if refusal != "" {
			return refusal
		}
	}
	return "ok"
}

// smallRequests writes and reads short values at a node until done is closed. It returns the time of the slowest
// pair of requests. With fallbacks a read may return an earlier value, because a burst makes replicas late.
func smallRequests(t *testing.T, n *process.Node, c *process.Conn, hasFallbacks bool, done <-chan struct{}) (slowest time.Duration) {
	for i := 0; ; i++ {
		key, value, began := fmt.Sprint("small", n.Name, i%64), strconv.Itoa(i), time.Now()
		set, get := c.Do("SET", key, value), c.Do("GET", key)
		isRead := get == value || hasFallbacks && !strings.HasPrefix(get, "-")
		if set != "OK" || !isRead {
			t.Errorf("at %s a small SET gets %q, and its GET %q", n.Name, set, get)
		}
		slowest = max(slowest, time.Since(began))
		select {
		case <-done:
			return slowest
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (l load) run(t *testing.T, nodes []*process.Node) {
	var clients, small sync.WaitGroup
	done, slowest := make(chan struct{}), make([]time.Duration, len(nodes))
	for i, n := range nodes {
		c := process.Dial(t, n.Client)
		small.Go(func() { slowest[i] = smallRequests(t, n, c, len(nodes) > 3, done) })
	}
	outcomes := make([]string, manyClients)
	for i := range outcomes {
		conn, err := net.Dial("tcp", nodes[i%len(nodes)].Client)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(3 * time.Minute)) // the outcome is then "hangs"
		clients.Go(func() { outcomes[i] = l.send(conn, i) })
	}
	c := process.Dial(t, nodes[0].Client)
	if message := text(100_000); l.commands[0][0] == "SUBSCRIBE" {
		for i := range 150 * manyClients {
			c.Do("PUBLISH", fmt.Sprint("news", i%manyClients), message)
		}
	} else if l.stalls {
		process.Await(t, func() bool { return strings.Contains(c.Do("MEMORY", "DOCTOR"), "Short of memory") || len(nodes) > 1 }, func() string { return "memory is not short" })
		time.Sleep(2 * time.Second)
	}
	clients.Wait()
	close(done)
	small.Wait()
	counts, allowed := map[string]int{}, "^(ok|closed|EXECABORT.*OVERLOADED|OVERLOADED|OOM|TIMEOUT some)"
	if len(nodes) > 1 { // a large write whose copies find the queues between the nodes full
		allowed += "|TIMEOUT"
	}
	for _, outcome := range outcomes {
		counts[outcome[:min(len(outcome), 30)]]++
		if !regexp.MustCompile(allowed).MatchString(outcome) {
			t.Errorf("a client gets %.200s", outcome)
		}
	}
	highest := 0
	for _, n := range nodes {
		highest = max(highest, peak(t, n))
	}
	if t.Logf("peak %d MiB; slowest small requests %v; %v", highest>>20, slices.Max(slowest).Round(time.Millisecond), counts); highest > memoryBudget*12/10 || counts["ok"] == 0 && len(nodes) == 1 {
		t.Error("the peak is above 1.2 times the budget, or no client was served")
	}
}

// Many clients send each kind of large request at once. The peak stays within 1.2 times the budget. On one
// node some are served, the others get a clear error, and small requests go on.
func TestMemoryBudget(t *testing.T) {
	need.Long(t)
	sizes, settings := []int{1}, append(patient, process.Dynamo, "server.memory_budget=256Mi", "script.time_limit=1m", "cluster.partitions=16")
	if *allLoads {
		sizes = []int{1, 4}
	}
	for _, size := range sizes {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			nodes := process.Cluster(t, size, settings...)
			c, medium := process.Dial(t, nodes[0].Client), text(largeValue/100)
			c.Do("SET", "string", text(largeValue))
			for i := range 100 {
				c.Do("SET", fmt.Sprint("page", i), medium)
				c.Do("RPUSH", "list", medium)
				c.Do(append([]string{"SADD", "set"}, numbered(fmt.Sprint(i, medium[:4000]), 5)...)...)
			}
			all := loads(c.Do("DUMP", "list"))
			if !*allLoads {
				all = all[:2]
			}
			for _, l := range all {
				t.Run(l.name, func(t *testing.T) {
					for _, n := range nodes { // starts a new peak
						_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.Pid()), []byte("5"), 0)
					}
					l.run(t, nodes)
				})
			}
		})
	}
}

// A single reply above server.output_limit closes a client that does not read it.
func TestOutputLimitOfOneReply(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t, "server.output_limit=1Mi")
	c := process.Dial(t, n.Client)
	c.Do("MSET", "a", text(60_000), "b", text(60_000))
	for _, keys := range [][]string{times(400, "a"), times(200, "a", "b")} {
		if err := process.Dial(t, n.Client).Raw(process.Encode(append([]string{"MGET"}, keys...)...)); err != nil {
			t.Fatal(err)
		}
	}
	process.Await(t, func() bool {
		return infoNumber(t, c, "total_connections_received") >= 3 && !strings.Contains(strings.TrimSpace(c.Do("CLIENT", "LIST")), "\n")
	}, func() string { return c.Do("CLIENT", "LIST") })
}
