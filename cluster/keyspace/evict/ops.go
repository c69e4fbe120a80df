package evict

import (
	"encoding/binary"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

const (
	evictName, dropName = "evict", "drop-expired"
	// expiryMargin is how long a value must have expired before it is dropped. It is longer than the clock
	// skew that nodes accept.
	expiryMargin = time.Second
	// evicted is the reply of an eviction that has deleted a living key.
	evicted = ":1\r\n"
	// unfinished is the reply of a drop that has left expired fields.
	unfinished = "+more\r\n"
)

// Ops returns the operations that this package submits. Both depend on the value, so they spare a key that
// another node has written since.
func Ops() []*op.Op {
	return []*op.Op{
		{Name: evictName, Write: true, Run: runEvict},
		{Name: dropName, Write: true, Run: runDrop},
	}
}

// runDrop removes an expired value, or some expired fields.
func runDrop(c *op.Call) {
	switch {
	case hasExpired(c):
		c.RemoveExpired()
	case c.Type() == op.Hash && c.SweepFields(c.Now-expiryMargin.Milliseconds()):
		c.Out = append(c.Out, unfinished...)
	}
}

func hasExpired(c *op.Call) bool {
	return replica.Expired(c.Object, hlc.FromMillis(c.Now-expiryMargin.Milliseconds()))
}

// runEvict deletes a key whose newest version is that of the argument: node 8, time 8, big endian. A key that a
// user has made strict needs a further argument, with which release 0.2.0 deletes nothing.
func runEvict(c *op.Call) {
	isProtected := c.Strict() && !c.Object.Incidental && len(c.Args) == 2
	isChosen := len(c.Args) >= 2 && slices.Equal(c.Args[1], appendDot(nil, c.Object.NewestDot()))
	switch {
	case !isChosen || isProtected:
	case c.Exists:
		c.Remove()
		c.Notify(op.EventEvicted, "evicted")
		c.Out = append(c.Out, evicted...)
	case hasExpired(c):
		c.RemoveExpired()
	}
}

func appendDot(b []byte, d vclock.Dot) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(d.Node)), uint64(d.Time))
}
