package script

import (
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestLengthOfTheSlowLog(t *testing.T) {
	need.Long(t)
	t.Parallel()
	c := process.Dial(t, process.Single(t).Client)
	c.Expect("CONFIG GET slowlog-max-len", "[slowlog-max-len 128]")
	c.Expect("CONFIG SET slowlog-max-len 200 slowlog-log-slower-than 0", "OK")
	for range 300 {
		c.Expect("PING", "PONG")
	}
	for _, length := range []string{"200", "3", "0"} {
		c.Expect("CONFIG SET slowlog-max-len "+length, "OK")
		c.Expect("SLOWLOG LEN", length)
	}
}
