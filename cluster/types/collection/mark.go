package collection

import (
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Mark is the time of an entry that Copy.Mark has added.
type Mark = hlc.Timestamp

// Mark is an edit that changes no element. It adds an entry for a made-up incarnation to the key's
// context, and returns the entry's time, which is later than after. A strict key is replaced whole, so
// the entry shows whether this write is part of its history.
func (c *Copy) Mark(by vclock.Incarnation, after Mark) Mark {
	c.beginEdit()
	at := max(c.nextDot().Time, after+1)
	c.object.Context.Add(vclock.Dot{Node: by, Time: at})
	return at
}
