package script

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// pipedNode starts a node that logs to a named pipe, and returns the read end of the pipe.
func pipedNode(t *testing.T) (*process.Node, *os.File) {
	t.Helper()
	n := process.New(t, "piped")
	pipe := filepath.Join(n.Dir, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	reader := openPipe(t, pipe)
	n.Under("sh", "-c", `exec "$@" 2>`+pipe, "sh").Start()
	return n, reader
}

func openPipe(t *testing.T, name string) *os.File {
	t.Helper()
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// fillPipe writes to a pipe until it is full.
func fillPipe(t *testing.T, name string) {
	t.Helper()
	fd, err := syscall.Open(name, syscall.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(fd)
	for _, size := range []int{4096, 1} {
		for err = nil; err == nil; {
			_, err = syscall.Write(fd, make([]byte, size))
		}
		if !errors.Is(err, syscall.EAGAIN) {
			t.Fatal(err)
		}
	}
}

// causeLogLines makes a node log several lines, by connecting to its RPC port with an invalid
// protocol.
func causeLogLines(t *testing.T, n *process.Node) {
	t.Helper()
	for range 3 {
		c, err := net.Dial("tcp", n.RPC)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(c, strings.Repeat("no packet\n", 100)); err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, c) // until the node closes the connection
		c.Close()
	}
}

// lostLinesMetric returns the metric of lost log lines.
func lostLinesMetric(t *testing.T, n *process.Node) string {
	t.Helper()
	response, err := http.Get("http://" + n.Admin + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(regexp.MustCompile(`(?m)^kvstore_log_lines_lost_total .*$`).Find(text))
}

// TestLogReaderDisconnects checks that a node survives the end of its log reader. The next reader
// must learn how many lines are missing.
func TestLogReaderDisconnects(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n, reader := pipedNode(t)
	reader.Close()
	causeLogLines(t, n)
	process.Dial(t, n.Client).Expect("SET k v", "OK")
	process.Await(t, func() bool { return regexp.MustCompile(` [1-9]\d*$`).MatchString(lostLinesMetric(t, n)) }, func() string { return "the metric is " + lostLinesMetric(t, n) })
	lines := bufio.NewScanner(openPipe(t, filepath.Join(n.Dir, "pipe")))
	for lines.Scan() && !strings.Contains(lines.Text(), "log lines are missing here") {
		// Skip the lines that the first reader did not read.
	}
	if !regexp.MustCompile(`lines=[1-9]\d*$`).MatchString(lines.Text()) {
		t.Errorf("the next reader is told %q: %v", lines.Text(), lines.Err())
	}
	n.Stop()
}

// TestBlockedLogPipe checks that a node serves and stops in order while no process reads its log
// pipe.
func TestBlockedLogPipe(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n, _ := pipedNode(t)
	fillPipe(t, filepath.Join(n.Dir, "pipe"))
	causeLogLines(t, n)
	process.Dial(t, n.Client).Expect("SET k v", "OK")
	n.Stop()
}

// TestPanicWithBlockedLogPipe checks that a failed node ends although its log pipe is full. The
// Go runtime writes panics, and the output for SIGQUIT, directly to standard error.
func TestPanicWithBlockedLogPipe(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n, _ := pipedNode(t)
	fillPipe(t, filepath.Join(n.Dir, "pipe"))
	n.Signal(syscall.SIGQUIT)
	if err := n.Wait(); err == nil {
		t.Error("the exit status after SIGQUIT is 0")
	}
}
