package command

import (
	"bytes"
	"encoding/binary"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
)

// StampProtocol is the first protocol version with Stamp and Scatter.IfStamped.
const StampProtocol = 11

// KeyStamp is the reply of Stamp. Each write of a strict key changes it, and so does the expiry of the key:
//
//	last event 16 ‖ kind 1 ‖ bytes of the value 4
type KeyStamp []byte

// The kinds of a KeyStamp.
const (
	stampMissing = iota
	stampExists
	stampSloppy // no journal covers the writes of the key
)

const (
	stampKindAt = 16
	stampSize   = stampKindAt + 1 + 4
)

// Stamp is the read whose reply is the KeyStamp of its key.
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

// IsStrict reports whether the key is strict, or has no record. The other methods need that.
func (s KeyStamp) IsStrict() bool { return len(s) == stampSize && s[stampKindAt] != stampSloppy }

// HasRecord reports whether the key has a value or a tombstone.
func (s KeyStamp) HasRecord() bool { return vclock.DecodeDot(s).Time != 0 }

// Size returns the bytes of the key's string.
func (s KeyStamp) Size() int { return int(binary.BigEndian.Uint32(s[stampKindAt+1:])) }

// ifStamped returns a read whose only argument is a KeyStamp. If the key still has it, the read replies as another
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
