package node

import (
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
)

// The longest value that a client may send can be stored and sent, with the longest context.
func TestTheLongestValueFits(t *testing.T) {
	var o vclock.Object
	for i := range vclock.MaxEntries {
		dot := vclock.Dot{Node: vclock.Incarnation(1)<<63 + vclock.Incarnation(i), Time: hlc.Timestamp(1<<62 + i)}
		if _, err := o.Update(dot, nil, vclock.Sibling{Kind: vclock.String, Deadline: 1 << 60}); err != nil {
			t.Fatal(err)
		}
	}
	if size := len(o.Append(nil)) + op.DefaultMaxValue; size > storage.MaxValueSize || storage.MaxValueSize > wire.MaxMessage {
		t.Errorf("it takes %d bytes of %d that are stored and %d that are sent", size, storage.MaxValueSize, wire.MaxMessage)
	}
}
