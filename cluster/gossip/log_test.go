package gossip

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
)

func TestOneLine(t *testing.T) {
	for text, want := range map[string]string{
		"plain": "plain",
		"1 error occurred:\n\t* failed to join a:1: EOF\n\n": "failed to join a:1: EOF",
		"2 errors occurred:\n\t* a: refused\n\t* b: EOF\n\n": "a: refused; b: EOF",
	} {
		if got := oneLine(errors.New(text)); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
	if got := oneLine(nil); got != "" {
		t.Errorf("no error became %q", got)
	}
}

func TestProbeDuringAStopIsNoError(t *testing.T) {
	var out strings.Builder
	w := &logWriter{log: zerolog.New(&out).Level(zerolog.InfoLevel)}
	for _, cause := range []string{"use of closed network connection", "network is unreachable"} {
		fmt.Fprintf(w, "[ERR] memberlist: Failed to send UDP ping: write udp 127.0.0.1:7946->127.0.0.1:7947: %s\n", cause)
	}
	if strings.Count(out.String(), "\n") != 1 || !strings.Contains(out.String(), "unreachable") {
		t.Errorf("the log has:\n%s", out.String())
	}
}

// A node of another cluster retries twice a second, for ever.
func TestRefusedNodeWarningIsRare(t *testing.T) {
	var out strings.Builder
	now := time.Unix(0, 0)
	w := &logWriter{log: zerolog.New(&out).Level(zerolog.InfoLevel), now: func() time.Time { return now }}
	for i := range 100 {
		line := fmt.Sprintf("[ERR] memberlist: discarding stream with unacceptable label \"blue\": from=127.0.0.1:%d\n", 40000+i)
		if n, err := w.Write([]byte(line)); n != len(line) || err != nil {
			t.Fatal(n, err)
		}
		now = now.Add(400 * time.Millisecond)
	}
	if n := strings.Count(out.String(), "\n"); n != 2 || strings.Count(out.String(), "cluster.join") != 2 {
		t.Errorf("%d lines in 40 s:\n%s", n, out.String())
	}
}

// The same holds for nodes with another secret or a name in use. Each kind is limited separately.
func TestWarningsAreLimitedByKind(t *testing.T) {
	var out strings.Builder
	w := &logWriter{log: zerolog.New(&out).Level(zerolog.InfoLevel), now: func() time.Time { return time.Unix(0, 0) }}
	for _, line := range []string{
		"failed to receive: no installed keys could decrypt the message from=127.0.0.1:39004",
		"failed to receive: encryption is configured but remote state is not encrypted from=127.0.0.1:39044",
		"Failed push/pull merge: node 07 at b:1 is named \"b\" like the member 08 at c:1; set node.name from=127.0.0.1:39018",
	} {
		for range 10 {
			if _, err := w.Write([]byte("[ERR] memberlist: " + line + "\n")); err != nil {
				t.Fatal(err)
			}
		}
	}
	if n := strings.Count(out.String(), "\n"); n != 2 || strings.Count(out.String(), "cluster.secret") != 1 || strings.Count(out.String(), "node.name") != 1 {
		t.Errorf("%d lines:\n%s", n, out.String())
	}
}

// Only an unbroken series of refusals by reachable seeds counts.
func TestKeptOutSince(t *testing.T) {
	at := time.Unix(100, 0)
	var o *refusal
	for i, step := range []struct {
		kind  obstacle
		since time.Time
	}{{absent, time.Time{}}, {otherKey, at.Add(1)}, {otherCluster, at.Add(1)}, {absent, time.Time{}}, {otherName, at.Add(4)}} {
		if o = o.next(step.kind, "why", []string{"a:1", "b:2"}, at.Add(time.Duration(i))); !o.since.Equal(step.since) || o.seeds != "a:1,b:2" {
			t.Errorf("step %d: since %v, want %v", i, o.since, step.since)
		}
	}
}
