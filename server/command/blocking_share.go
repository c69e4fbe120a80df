package command

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/tidwall/redcon"

	"kvstore/cluster/ring"
)

// CanShare reports whether one transaction can take for several clients. A sloppy move within a slot holds no
// key for a round trip, and gains nothing.
func (p *Pop) CanShare(sloppy bool) bool {
	if p.form != popMoves {
		return p.form == popsOne && !p.Sorted
	}
	from, to := p.args[1], p.args[2]
	return ring.SlotOf(from) != ring.SlotOf(to) || !sloppy && !bytes.Equal(from, to)
}

// Target returns what calls of one command on one key must have in common to share a transaction.
func (p *Pop) Target() string {
	if p.form != popMoves {
		return ""
	}
	pop, push := p.ends()
	return pop + push + string(p.args[2])
}

// ends returns the commands that take from the source, and that add to the destination.
func (p *Pop) ends() (pop, push string) {
	pop, push = "rpop", "lpush"
	hasEnds := equalFold(p.args[0], "blmove")
	if equalFold(p.args[0], "blpop") || hasEnds && equalFold(p.args[3], "left") {
		pop = "lpop"
	}
	if hasEnds && equalFold(p.args[4], "right") {
		push = "rpush"
	}
	return pop, push
}

// TakeFor takes an item from Keys[i] for each of several clients. Shares reads the reply.
func (p *Pop) TakeFor(c *Ctx, i, clients int) {
	pop, push := p.ends()
	from := len(c.Out)
	c.Out, c.Err = c.Tx.Call(c.Out, []byte(pop), p.Keys[i], strconv.AppendInt(nil, int64(clients), 10))
	items := flatten(c.Out[from:])
	if c.Err != nil || len(items) == 0 || p.form != popMoves {
		return
	}
	pushed, err := c.Tx.Call(nil, append([][]byte{[]byte(push), p.args[2]}, items...)...)
	if c.Err = err; err == nil && pushed[0] == '-' {
		c.Tx.Discard()
		c.Out = append(c.Out[:from], pushed...)
	}
}

// Shares splits the reply of a transaction on Keys[i] into those of its clients; nil where there is no item.
func (p *Pop) Shares(reply []byte, i, clients int) [][]byte {
	if clients == 1 {
		return [][]byte{reply}
	}
	replies := make([][]byte, clients)
	if !bytes.HasPrefix(reply, []byte("*")) {
		return replies
	}
	var before []byte
	if p.form != popMoves {
		before = redcon.AppendBulk(redcon.AppendArray(nil, 2), p.Keys[i])
	}
	for n, item := range flatten(reply) {
		replies[n] = redcon.AppendBulk(slices.Clip(before), item)
	}
	return replies
}
