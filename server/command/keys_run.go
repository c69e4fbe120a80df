package command

import (
	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/resp"
)

// runDel uses c.Key, like all operations of Scatter commands.
func runDel(c *op.Call) {
	replyBool(c, c.Exists)
	if c.Exists {
		deleteKey(c)
	} else if c.HasRivals() {
		c.Remove()
	}
}

func runExists(c *op.Call) { replyBool(c, c.Exists) }

func runType(c *op.Call) { c.Out = redcon.AppendString(c.Out, typeOf(c.Type()).name) }

func runTTL(c *op.Call)         { replyDeadline(c, c.Now, true) }
func runPTTL(c *op.Call)        { replyDeadline(c, c.Now, false) }
func runExpireTime(c *op.Call)  { replyDeadline(c, 0, true) }
func runPExpireTime(c *op.Call) { replyDeadline(c, 0, false) }

// replyDeadline replies with the time from since until the key expires.
func replyDeadline(c *op.Call, since int64, seconds bool) {
	switch {
	case !c.Exists:
		replyInt(c, -2)
		return
	case c.Deadline == 0:
		replyInt(c, -1)
		return
	}
	left := max(c.Deadline-since, 0)
	if seconds {
		// Round half a second up, like Redis. The sum may exceed 63 bits for a deadline in the far
		// future.
		left = int64((uint64(left) + 500) / 1000)
	}
	replyInt(c, left)
}

func runPersist(c *op.Call) {
	had := c.Exists && c.Deadline != 0
	if had {
		setDeadline(c, 0)
	}
	replyBool(c, had)
}

func runExpire(c *op.Call)    { expire(c, "expire", true, true) }
func runPExpire(c *op.Call)   { expire(c, "pexpire", true, false) }
func runExpireAt(c *op.Call)  { expire(c, "expireat", false, true) }
func runPExpireAt(c *op.Call) { expire(c, "pexpireat", false, false) }

// expireConditions is a set of the options that EXPIRE accepts after the time.
type expireConditions uint8

const (
	expireNX expireConditions = 1 << iota // only if the key has no deadline
	expireXX                              // only if the key has a deadline
	expireGT                              // only if the new deadline is later; no deadline counts as infinite
	expireLT                              // only if the new deadline is earlier
)

// parseExpire parses the options. text is the error, or "".
func parseExpire(args [][]byte) (given expireConditions, text string) {
	for _, word := range args {
		switch {
		case equalFold(word, "nx"):
			given |= expireNX
		case equalFold(word, "xx"):
			given |= expireXX
		case equalFold(word, "gt"):
			given |= expireGT
		case equalFold(word, "lt"):
			given |= expireLT
		default:
			return 0, printable(append([]byte("ERR Unsupported option "), echo(word)...))
		}
	}
	if given&expireNX != 0 && given != expireNX {
		return 0, resp.ErrTextNX
	}
	if given&expireGT != 0 && given&expireLT != 0 {
		return 0, resp.ErrTextGTLT
	}
	return given, ""
}

// allow reports whether the conditions permit changing a deadline to at. A deadline of 0 means
// none.
func (e expireConditions) allow(deadline, at int64) bool {
	switch {
	case e&expireNX != 0 && deadline != 0,
		e&expireXX != 0 && deadline == 0,
		e&expireGT != 0 && (deadline == 0 || at <= deadline),
		e&expireLT != 0 && deadline != 0 && at >= deadline:
		return false
	}
	return true
}

// expire sets the deadline of a key. It deletes the key if the deadline has passed already.
func expire(c *op.Call, command string, relative, seconds bool) {
	conditions, text := parseExpire(c.Args[3:])
	if text != "" {
		replyError(c, text)
		return
	}
	t, ok := resp.ParseInt64(c.Args[2])
	if !ok {
		replyError(c, resp.ErrTextNotInteger)
		return
	}
	at, ok := absolute(t, c.Now, relative, seconds)
	if !ok {
		replyBadExpire(c, command)
		return
	}
	if !c.Exists || !conditions.allow(c.Deadline, at) {
		replyBool(c, false)
		return
	}
	if at <= c.Now {
		deleteKey(c)
	} else {
		setDeadline(c, at)
	}
	replyBool(c, true)
}

// deleteKey removes the key.
func deleteKey(c *op.Call) {
	c.Delete()
	c.Notify(op.EventGeneric, "del")
}

// setDeadline changes the deadline of the key; 0 removes it.
func setDeadline(c *op.Call, deadline int64) {
	c.Expire(deadline)
	if deadline == 0 {
		c.Notify(op.EventGeneric, "persist")
	} else {
		c.Notify(op.EventGeneric, "expire")
	}
}
