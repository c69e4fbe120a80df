package operating

import (
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestNodeAtMaxClientsIsAProblem(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t, "server.maxclients=1")
	process.Dial(t, n.Client).Expect("PING", "PONG")
	for range 2 {
		if got := process.Dial(t, n.Client).Next(); !strings.Contains(got, "max number of clients") {
			t.Fatalf("a further client gets %s", got)
		}
	}
	awaitStatus(t, n, "at server.maxclients in the last minute")
	if n.Stop(); !strings.Contains(n.Output(), "new clients are refused") {
		t.Error("the log is silent")
	}
}
