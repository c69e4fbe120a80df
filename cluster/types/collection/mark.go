package collection

import (
	"kvstore/cluster/hlc"
	"kvstore/cluster/version"
)

// Mark is the time of an entry that Copy.Mark has added.
type Mark = hlc.Timestamp

// Mark is an edit that changes no element. It adds an entry for a made-up incarnation to the key's
// context, and returns the entry's time, which is later than after. A strict key is replaced whole, so
// the entry shows whether this write is part of its history.
func (c *Copy) Mark(by version.Incarnation, after Mark) Mark {
	c.beginEdit()
	at := max(c.nextDot().Time, after+1)
	c.object.Context.Add(version.Dot{Node: by, Time: at})
	return at
}
