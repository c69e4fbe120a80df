package command

import (
	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/resp"
)

// replyValue replies with the value of the key, or nil.
func replyValue(c *op.Call) {
	if c.Chunked() != nil {
		t := textOf(c)
		t.reply(0, t.size)
	} else if c.Type() == op.String {
		c.Out = resp.AppendBulk(c.Out, c.Value)
	} else {
		c.Out = resp.AppendNull(c.Out, c.Proto)
	}
}

// refusesType replies WRONGTYPE if the key holds no string, and reports whether it did. It takes the
// place of Op.Type in commands whose arguments Redis checks first.
func refusesType(c *op.Call) bool {
	wrong := c.Exists && c.Type() != op.String
	if wrong {
		replyWrongType(c)
	}
	return wrong
}

func replyError(c *op.Call, text string) { c.Out = redcon.AppendError(c.Out, text) }

func replyInt(c *op.Call, n int64) { c.Out = redcon.AppendInt(c.Out, n) }

func replyBool(c *op.Call, yes bool) {
	if yes {
		c.Out = append(c.Out, ":1\r\n"...)
	} else {
		c.Out = append(c.Out, ":0\r\n"...)
	}
}

func runGet(c *op.Call) { replyValue(c) }

var opStrlen = &op.Op{Name: "strlen", Type: op.String, WrongType: replyWrongType, Outline: true, Run: runStrlen}

func runStrlen(c *op.Call) { replyInt(c, int64(textOf(c).size)) }

func runGetDel(c *op.Call) {
	replyValue(c)
	if c.Exists {
		deleteKey(c)
	}
}

func runGetRange(c *op.Call) {
	start, ok1 := resp.ParseInt64(c.Args[2])
	end, ok2 := resp.ParseInt64(c.Args[3])
	if !ok1 || !ok2 {
		replyError(c, resp.ErrTextNotInteger)
		return
	}
	if refusesType(c) {
		return
	}
	t := textOf(c)
	t.reply(byteRange(int64(t.size), start, end))
}

// byteRange returns the bytes from start to end as a range that excludes to. Negative positions count from
// the end: -1 is the last byte.
func byteRange(size, start, end int64) (from, to int) {
	if start < 0 && end < 0 && start > end {
		// Both positions might become 0 below, and the first byte would remain.
		return 0, 0
	}
	if start < 0 {
		start = max(start+size, 0)
	}
	if end < 0 {
		end = max(end+size, 0)
	}
	end = min(end, size-1)
	if start > end {
		return 0, 0
	}
	return int(start), int(end + 1)
}

func runGetEx(c *op.Call) {
	var o setOptions
	if !o.parse(c.Args[2:], optionsOfGetEx) {
		replyError(c, resp.ErrTextSyntax)
		return
	}
	if refusesType(c) {
		return
	}
	if len(c.Args) == 2 {
		c.ForceWrite()
	}
	if !c.Exists {
		replyValue(c)
		return
	}
	deadline, ok := o.deadline(c.Now)
	if !ok {
		replyBadDeadline(c, o.expiry, "getex")
		return
	}
	replyValue(c)
	switch {
	case o.has(optPersist):
		if c.Deadline != 0 {
			setDeadline(c, 0)
		}
	case !o.has(optsExpiry):
	case deadline <= c.Now:
		deleteKey(c)
	default:
		setDeadline(c, deadline)
	}
}
