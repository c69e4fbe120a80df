package script

import (
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestPauseOfWrites(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t)
	c := process.Dial(t, n.Client)
	const reads = "#!lua flags=allow-stale,no-writes\nreturn 7"
	reading, writing := c.Do("SCRIPT", "LOAD", reads), c.Do("SCRIPT", "LOAD", "#!lua\nreturn 8")
	queued := process.Dial(t, n.Client)
	queued.Send("MULTI", "EVALSHA "+writing+" 0")
	queued.ExpectNext("OK", "QUEUED")

	c.Expect("CLIENT PAUSE 600000 WRITE", "OK")
	if got := c.Do("EVAL", reads, "0"); got != "7" {
		t.Errorf("a script without writes: %s", got)
	}
	c.Send("EVALSHA "+reading+" 0", "EVAL_RO return(7) 0", "MULTI", "EVALSHA "+reading+" 0", "EXEC")
	c.ExpectNext("7", "7", "OK", "QUEUED", "[7]")

	set, _ := block(t, n, "SET k v")
	script, _ := block(t, n, "EVALSHA "+writing+" 0")
	_, killed := block(t, n, "EVAL return(9) 0")
	queued.Send("EXEC")
	awaitInReply(t, n, "INFO clients", "blocked_clients:4")
	c.Expect("CLIENT KILL ID "+killed, "1")
	awaitInReply(t, n, "INFO clients", "blocked_clients:3")

	c.Expect("CLIENT UNPAUSE", "OK")
	set.ExpectNext("OK")
	script.ExpectNext("8")
	queued.ExpectNext("[8]")
	if info := c.Do("INFO", "clients"); !strings.Contains(info, "blocked_clients:0") {
		t.Errorf("after the pause: %s", info)
	}
}
