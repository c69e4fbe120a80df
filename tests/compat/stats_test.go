package compat

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// lookups lists commands that read keys: existing keys, missing keys, and commands that fail.
const lookups = `
SET there value
SET there value NX
SET there value GET
SET not value XX GET
SET gone value GET PX 1
SETNX there value
GET there
GET not
GETRANGE there 0 1
GETRANGE not 0 1
GETRANGE there a b
STRLEN there
STRLEN not
MGET there not there
EXISTS there not
TOUCH there not
TYPE there
TYPE not
TTL there
TTL not
PTTL there
EXPIRETIME there
PEXPIRETIME not
GETSET there value
GETSET new value
GETEX there EX 100
GETEX not PERSIST
GETEX there nonsense
GETDEL new
GETDEL not
APPEND there more
INCR number
INCRBYFLOAT number 1
EXPIRE there 100
PERSIST there
COPY there copied
COPY not copied
RENAME copied moved
DEL there not
UNLINK moved`

var lookupFields = regexp.MustCompile(`keyspace_(hits|misses):\d+`)

// TestHitsAndMissesMatchRedis checks that each command counts as many hits and misses as in Redis.
// The node to which the client is connected counts them, whichever nodes hold the key.
func TestHitsAndMissesMatchRedis(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	redis, stop, err := lab.StartRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	here, err := lab.Dial(process.Cluster(t, 3)[1].Client, lab.Patience)
	if err != nil {
		t.Fatal(err)
	}
	defer here.Close()
	do := func(c *lab.Conn, words ...string) string {
		reply, err := c.Do(lab.Patience, words...)
		if err != nil {
			t.Fatal(err)
		}
		return reply.Text
	}
	for line := range strings.Lines(strings.TrimSpace(lookups)) {
		var counted [2]string
		for i, c := range []*lab.Conn{redis, here} {
			do(c, strings.Fields(line)...)
			counted[i] = fmt.Sprint(lookupFields.FindAllString(do(c, "INFO", "stats"), -1))
		}
		if counted[1] != counted[0] {
			t.Fatalf("after %s: %s, want %s", strings.TrimSpace(line), counted[1], counted[0])
		}
	}
}
