package node

import (
	"testing"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// The node that has a flush may use the other one before that has asked for it.
func TestNodesThatMeetHaveTheSameFlushes(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m := openBeside(t, n)
	soon(t, "the connection", func() bool { return n.calls.Connected(m.id.Node) && m.calls.Connected(n.id.Node) })
	for node, flush := range map[*Node][]byte{n: bigEndian(0, 3, uint64(100)), m: bigEndian(2, 5, uint64(200))} {
		if _, err := node.serve(call.Flush, flush); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.Keyspace.Meet(t.Context(), m.id.Node); err != nil {
		t.Fatal(err)
	}
	for db, want := range []hlc.Timestamp{100, 100, 200, 200, 200, 200, 0} {
		if here, there := n.Replica.Horizon(uint8(db)), m.Replica.Horizon(uint8(db)); here != want || there != want {
			t.Errorf("database %d is flushed up to %d and %d, want %d", db, here, there, want)
		}
	}
}

func TestKeysAreCountedAfterALateFlush(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	for name, at := range map[string]hlc.Timestamp{"before": 100, "after": 300} {
		var o vclock.Object
		if _, err := o.Update(vclock.Dot{Node: 9, Time: at}, nil, vclock.Sibling{Kind: vclock.String}); err != nil {
			t.Fatal(err)
		}
		merged := make(chan error, 1)
		n.coord.Merge(replica.Key{Token: ring.TokenOf(0, []byte(name)), Name: []byte(name)}, o.Append(nil), func(err error) { merged <- err })
		if err := <-merged; err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.serve(call.Flush, bigEndian(0, 0, uint64(200))); err != nil {
		t.Fatal(err)
	}
	soon(t, "the later key to count", func() bool {
		keys, _ := n.Replica.Count(t.Context(), 0, 0, ring.Slots-1)
		return keys.Living == 1
	})
}
