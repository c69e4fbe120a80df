package command

import (
	"kvstore/cluster/op"
	"kvstore/resp"
)

func runAppend(c *op.Call) {
	t := textOf(c)
	if c.Exists && t.size+len(c.Args[2]) > c.MaxValue {
		replyError(c, resp.ErrTextTooLong)
		return
	}
	t.splice(t.size, c.Args[2])
	replyInt(c, int64(t.size))
	c.Notify(op.EventString, "append")
}

func runSetRange(c *op.Call) {
	offset, ok := resp.ParseInt64(c.Args[2])
	if !ok {
		replyError(c, resp.ErrTextNotInteger)
		return
	}
	if offset < 0 {
		replyError(c, resp.ErrTextOffset)
		return
	}
	if refusesType(c) {
		return
	}
	t, part := textOf(c), c.Args[3]
	if len(part) == 0 {
		replyInt(c, int64(t.size))
		return
	}
	if offset > int64(c.MaxValue-len(part)) {
		replyError(c, resp.ErrTextTooLong)
		return
	}
	t.splice(int(offset), part)
	replyInt(c, int64(t.size))
	c.Notify(op.EventString, "setrange")
}
