package node

import (
	"testing"

	"kvstore/cluster/hlc"
	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/version"
	"kvstore/storage"
)

// The longest value that a client may send can be stored and sent, with the longest context.
func TestTheLongestValueFits(t *testing.T) {
	var o version.Object
	for i := range version.MaxEntries {
		dot := version.Dot{Node: version.Incarnation(1)<<63 + version.Incarnation(i), Time: hlc.Timestamp(1<<62 + i)}
		if _, err := o.Update(dot, nil, version.Sibling{Kind: version.String, Deadline: 1 << 60}); err != nil {
			t.Fatal(err)
		}
	}
	if size := len(o.Append(nil)) + op.DefaultMaxValue; size > storage.MaxValueSize || storage.MaxValueSize > wire.MaxMessage {
		t.Errorf("it takes %d bytes of %d that are stored and %d that are sent", size, storage.MaxValueSize, wire.MaxMessage)
	}
}
