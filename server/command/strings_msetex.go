package command

import (
	"math"
	"slices"
	"time"
)

func mSetExCommand() *Command {
	const expiry = "[EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]"
	return newStrings("O(N) where N is the number of keys").atomic("msetex numkeys (key value) ... [NX|XX] "+expiry, "8.4.0", grows,
		[]KeySpec{{First: 1, Counted: true, Step: 2, Use: keyReplaced}}, runMSetEx,
		"Sets several keys with one expiration time: all of them, or none if one fails the condition. From Redis 8.4.")
}

func runMSetEx(c *keysCall) {
	n := c.atLeast(1, c.Args[1], "ERR invalid numkeys value")
	c.require(n <= math.MaxInt32, "ERR invalid numkeys value")
	if c.require(n <= len(c.Args)/2-1, "ERR wrong number of key-value pairs"); c.failed() {
		return
	}
	pairs := c.Args[2 : 2+2*n]
	var o setOptions
	if !c.syntax(o.parse(c.Args[2+2*n:], optNX|optXX|optKeepTTL|optsExpiry)) {
		return
	}
	if _, ok := o.deadline(time.Now().UnixMilli()); !ok {
		replyBadDeadline(c.Call, o.expiry, "msetex")
		return
	}
	tx, table := c.ctx.Tx, c.ctx.Env.Table
	for i := 0; i < len(pairs) && o.has(optNX|optXX); i += 2 {
		tx.addStep(table.Lookup([]byte("exists")).Scatter.Op, pairs[i], pairs[i:i+1])
	}
	steps, err := tx.runSteps()
	if !c.succeeds(err) {
		return
	}
	for i := range steps {
		if exists, _ := replyNumber(steps[i].Out); (exists == 1) != o.has(optXX) {
			c.number(0)
			return
		}
	}
	name, words := []byte("set"), o.deadlineWords()
	for pair := range slices.Chunk(pairs, 2) {
		tx.addStep(table.Lookup(name).Op, pair[0], append([][]byte{name, pair[0], pair[1]}, words...))
	}
	if _, err := tx.runSteps(); c.succeeds(err) {
		c.number(1)
	}
}

// deadlineWords returns the option for the deadline, once and without the others.
func (o *setOptions) deadlineWords() [][]byte {
	for _, word := range [...]string{"ex", "px", "exat", "pxat"} {
		if o.has(parseOption([]byte(word))) {
			return [][]byte{[]byte(word), o.expiry}
		}
	}
	if o.has(optKeepTTL) {
		return [][]byte{[]byte("keepttl")}
	}
	return nil
}
