package operating

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvstore/tests/lab"
	"kvstore/tests/process"
)

// terminal types the commands of the manual as the operator of a production cluster would, with the proxy in the place
// of each address of kvstore.
type terminal struct {
	*production
	dir       string
	addresses *strings.Replacer
	old       *process.Conn // the Redis of the examples
	running   *lab.Server   // a move or an export that waits for finish
}

func (p *production) openTerminal() *terminal {
	t, dir := p.t, p.t.TempDir()
	startRedis := func(dir string, flags ...string) string {
		address, server := process.FreeAddress(t), &lab.Server{Name: "redis-server", Dir: dir}
		if err := server.RunRedis(t.Context(), address, append(flags, "--repl-diskless-sync-delay", "0")...); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(server.Kill)
		return address
	}
	old, watched := startRedis(dir, "--appendonly", "yes"), startRedis(t.TempDir())
	term := &terminal{production: p, dir: dir, old: process.Dial(t, old)}
	pipe(t, term.old, "SET zip 09603", "SAVE")
	pipe(t, process.Dial(t, watched), "SET zip 09603", "CONFIG SET requirepass PASSWORD")
	to, from := "--to-ca "+p.authority.File+" --to rediss://"+p.proxy, "--from-ca "+p.authority.File+" --from rediss://"+p.proxy
	term.addresses = strings.NewReplacer("--to new:6379", to, "--to 127.0.0.1:6379", to, "--from new:6379", from, "--from 127.0.0.1:6379", from,
		"old:6379", old, "other:6379", old, "sentinel:26379", startSentinel(t, watched), "/var/lib/redis", dir)
	return term
}

// startSentinel returns the address of a Sentinel for a master with the name and the password of the manual.
func startSentinel(t *testing.T, master string) string {
	address, dir := process.FreeAddress(t), t.TempDir()
	_, port, _ := net.SplitHostPort(address)
	file := fmt.Sprintf("bind 127.0.0.1\nport %s\nsentinel monitor mymaster %s 1\nsentinel auth-pass mymaster PASSWORD\n", port, strings.Replace(master, ":", " ", 1))
	if err := os.WriteFile(filepath.Join(dir, "conf"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	server := &lab.Server{Name: "sentinel", Dir: dir, Command: []string{"redis-server", "conf", "--sentinel"}}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	process.Await(t, func() bool { _, err := process.TryDial(t, address); return err == nil }, func() string { return "Sentinel does not start" })
	return address
}

// start starts a line in a shell. output returns what it has printed.
func (term *terminal) start(line string) (s *lab.Server, output func() string) {
	host, port, _ := net.SplitHostPort(term.proxy)
	prelude := fmt.Sprintf(`set -o pipefail
		kvstore() { exec %q "$@"; }
		redis-cli() { command redis-cli -e --tls --cacert %q -h %s -p %s --user ops "$@"; }
		`, process.Binary(), term.authority.File, host, port)
	log, err := os.CreateTemp(term.dir, "output")
	if err != nil {
		term.t.Fatal(err)
	}
	s = &lab.Server{Name: line, Dir: term.dir, Output: log, Command: []string{"bash", "-c", prelude + term.addresses.Replace(line)},
		Env: append(os.Environ(), "KVSTORE_USER=ops", "KVSTORE_PASSWORD=OPS-PASSWORD", "REDISCLI_AUTH=OPS-PASSWORD")}
	if err := s.Start(); err != nil {
		term.t.Fatal(err)
	}
	term.t.Cleanup(func() { s.Kill(); log.Close() })
	return s, func() string { text, _ := os.ReadFile(log.Name()); return string(text) }
}

// run expects that a line succeeds at its first attempt, and returns its output.
func (term *terminal) run(line string) string {
	term.t.Helper()
	s, output := term.start(line)
	process.Await(term.t, func() bool { return !s.Running() }, func() string { return line + " does not end: " + output() })
	if s.ExitCode() != 0 {
		term.t.Fatalf("%s: exit code %d: %s", line, s.ExitCode(), output())
	}
	return output()
}

// typeLine runs a line of an example, and does what the text around it asks of the operator.
func (term *terminal) typeLine(line string) {
	has := func(word string) bool { return strings.Contains(line, word) }
	loads := (has("move --from") || has("import")) && !has("--check")
	if loads && !has("--replace") && !has("--db") {
		term.run("redis-cli FLUSHALL")
	}
	switch {
	case strings.HasPrefix(line, "export "), has("kvstore server"), has("kvstore config"): // they reach no cluster
	case loads && has("move"), has("--follow"):
		if err := os.RemoveAll(filepath.Join(term.dir, "kvstore-move")); err != nil {
			term.t.Fatal(err)
		}
		var output func() string
		term.running, output = term.start(line)
		process.Await(term.t, func() bool { return strings.Contains(output(), "following") || !term.running.Running() }, output)
		if !term.running.Running() {
			term.t.Fatalf("%s: %s", line, output())
		}
	case has("move finish"):
		if strings.Contains(term.running.Name, "export") { // the Redis of the examples has no users
			line = strings.Replace(line, "finish", "finish --accept user:default,user:jobs,user:ops,user:shop", 1)
		}
		term.run(line)
		term.running.Kill()
		term.old.Expect("CLIENT UNPAUSE", "OK")
		term.old.Expect("GET zip", "09603")
		if got := term.run("redis-cli CLIENT UNPAUSE && redis-cli GET zip"); got != "OK\n09603\n" {
			term.t.Errorf("after %s: %q", term.running.Name, got)
		}
	default:
		term.run(line)
	}
}

// typePage runs the examples of a page for the shell, and the commands of diagnosis in its text.
func (term *terminal) typePage(path string) {
	page := projectFile(term.t, path)
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(page, -1)
	if len(blocks) == 0 {
		term.t.Errorf("%s has no examples", path)
	}
	for _, block := range blocks {
		for line := range strings.SplitSeq(strings.TrimSpace(block[1]), "\n") {
			term.typeLine(strings.TrimSpace(line))
		}
	}
	for _, status := range regexp.MustCompile("`(kvstore status[^`]*)`").FindAllStringSubmatch(page, -1) {
		term.run(status[1] + " --admin.listen=" + term.nodes[0].Admin)
	}
	for _, command := range regexp.MustCompile("`((?:SLOWLOG|INFO|CLIENT (?:LIST|KILL))[^`]*)`").FindAllStringSubmatch(page, -1) {
		term.run("redis-cli " + strings.Replace(command[1], "KILL ID", "KILL ID 1", 1))
	}
}
