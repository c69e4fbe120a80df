package command

import (
	"bytes"
	"encoding/binary"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
)

// StampProtocol is the first protocol version with Stamp and Scatter.IfStamped. Only nodes of that version send them.
const StampProtocol = 11

// A stamp is the reply of Stamp. Each write of a strict key changes it, and so does the expiry of the key:
//
//	last event 16 ‖ kind 1 ‖ bytes of the value 4
//
// These are its kinds.
const (
	stampMissing = iota
	stampExists
	stampSloppy // no journal covers the writes of the key
)

const stampSize = 16 + 1 + 4

// Stamp is the read whose reply is the stamp of its key.
var Stamp = &op.Op{Name: "stamp", Protocol: StampProtocol, Outline: true, Run: func(c *op.Call) { c.Out = appendStamp(c.Out, c) }}

func appendStamp(dst []byte, c *op.Call) []byte {
	kind, size := byte(stampMissing), len(c.Value)+c.Object.Omitted
	switch {
	case c.Object.Term == 0 && !c.Object.Empty():
		kind = stampSloppy
	case c.Exists:
		kind = stampExists
	}
	if c.Type() == op.String && c.Object.Collection.Used { // in chunks
		size = op.DefaultMaxValue
	}
	return binary.BigEndian.AppendUint32(append(vclock.AppendDot(dst, c.Object.NewestDot()), kind), uint32(size))
}

// ifStamped returns a read whose only argument is a stamp. If the key still has it, the read replies as another
// one does. Otherwise it replies with an error.
func ifStamped(read *op.Op) *op.Op {
	return &op.Op{Name: read.Name + "-stamped", Protocol: StampProtocol, Outline: read.Outline, Run: func(c *op.Call) {
		if now := appendStamp(make([]byte, 0, stampSize), c); len(c.Args) == 1 && bytes.Equal(now, c.Args[0]) {
			read.Run(c)
		} else {
			replyError(c, "ERR the key has changed")
		}
	}}
}
