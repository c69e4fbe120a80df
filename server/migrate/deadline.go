package migrate

import (
	"strconv"

	"kvstore/resp/client"
)

// deadlineReader reads the deadlines of keys at a server.
type deadlineReader struct {
	relative bool // the server lacks PEXPIRETIME, as Redis 6 does
}

// deadlinesOf returns the reader for a server. It leaves an error of the link to the next command.
func deadlinesOf(c *client.Conn) deadlineReader {
	r, _ := c.Do("COMMAND", "INFO", "pexpiretime")
	return deadlineReader{relative: r.Item(0).Kind != '*'}
}

func (d deadlineReader) appendRead(c *client.Commands, name []byte) {
	if d.relative {
		c.Begin("PTTL", 1).Arg(name).Begin("TIME", 0)
	} else {
		c.Begin("PEXPIRETIME", 1).Arg(name)
	}
}

// decode takes the replies that begin with those to appendRead. A key without a deadline has 0.
func (d deadlineReader) decode(replies []client.Reply) (deadline int64, exists bool) {
	const missing = -2
	if deadline = replies[0].Int; deadline < 0 {
		return 0, deadline != missing
	}
	if d.relative {
		seconds, _ := strconv.ParseInt(string(replies[1].Item(0).Text), 10, 64)
		micros, _ := strconv.ParseInt(string(replies[1].Item(1).Text), 10, 64)
		deadline += 1000*seconds + micros/1000
	}
	return deadline, true
}

// tolerance returns the milliseconds by which a deadline may be read wrongly.
func (d deadlineReader) tolerance() int64 {
	if d.relative {
		return 50 // between PTTL and TIME
	}
	return 0
}

// isNear reports whether two deadlines are equal within a tolerance.
func isNear(a, b, tolerance int64) bool {
	return (a == 0) == (b == 0) && max(a-b, b-a) <= tolerance
}
