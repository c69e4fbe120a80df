package script

import (
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// A single node has a short way for a plain SET. These are the keys and states that must not take it.
func TestPlainSetOnOneNode(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t, process.Dynamo)
	c, listener := process.Dial(t, n.Client), process.Dial(t, n.Client)

	c.Expect("QUORUM STRICT SET lock a", "OK")
	c.Expect("SET lock b", "OK")
	c.ExpectPrefix("VCLOCK FENCE lock", "[b ")

	c.Expect("HSET hash field x", "1")
	c.Expect("SET hash text", "OK")
	c.Expect("DEL hash", "1")
	c.Expect("HGETALL hash", "[]")

	c.ExpectPrefix("SET k v EX 0", "-ERR invalid expire time")
	c.Expect("DBSIZE", "1")

	c.Expect("CONFIG SET notify-keyspace-events E$", "OK")
	listener.ExpectPrefix("SUBSCRIBE __keyevent@0__:set", "[subscribe")
	c.Expect("SET k v", "OK")
	listener.ExpectNext("[message __keyevent@0__:set k]")
}
