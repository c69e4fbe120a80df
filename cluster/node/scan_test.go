package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// put stores an object of one value, or the given bytes, at one node.
func (n *Node) put(t *testing.T, db uint8, name string, record []byte) {
	t.Helper()
	if record == nil {
		at, err := n.clock.Now()
		if err != nil {
			t.Fatal(err)
		}
		var o vclock.Object
		if _, err := o.Update(vclock.Dot{Node: 1, Time: at}, nil, vclock.Sibling{Kind: vclock.String, Value: []byte("v")}); err != nil {
			t.Fatal(err)
		}
		record = o.Append(nil)
	}
	if _, err := n.Storage.Set(key.AppendUser(nil, uint64(ring.TokenOf(db, []byte(name))), db, []byte(name)), record); err != nil {
		t.Fatal(err)
	}
}

// A scan asks another replica in place of one that fails.
func TestAScanGoesOnWithoutADamagedReplica(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m := openBeside(t, n)
	n.put(t, 0, "k", []byte{0xff})
	m.put(t, 0, "k", nil)
	q := keyspace.Query{Slots: ring.AllSlots(), Count: 10, Levels: op.Levels{R: op.One}}
	keys := map[string]bool{}
	soon(t, "a whole scan", func() bool { // on a busy machine the two may lose each other for a moment
		page, err := n.Keyspace.Scan(t.Context(), q)
		for _, k := range page.Keys {
			keys[string(k)] = true
		}
		q.Cursor = page.Cursor
		return err == nil && q.Cursor == 0
	})
	if len(keys) != 1 || !keys["k"] {
		t.Errorf("found %v", keys)
	}
	q = keyspace.Query{Slots: ring.AllSlots(), Count: 10, Levels: op.Levels{R: op.All}}
	if _, err := n.Keyspace.Scan(t.Context(), q); err == nil {
		t.Error("all replicas are asked for, and one is damaged")
	}
}

// A scan ends with its context, however many keys of other databases there are.
func TestAScanEndsWithItsTime(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	for i := range 2000 { // a scan looks at the time less often than with each record
		n.put(t, 1, fmt.Sprint(i), nil)
	}
	ctx, cancel := context.WithCancel(t.Context())
	body := binary.BigEndian.AppendUint64(make([]byte, 9), uint64(ring.TokenEnd)) // of database 0, from token 0 on
	body = binary.BigEndian.AppendUint32(body, 10)
	if _, err := n.calls.Ask(ctx, n.id.Node, call.Scan, body); err != nil {
		t.Error(err)
	}
	cancel()
	if _, err := n.calls.Ask(ctx, n.id.Node, call.Scan, body); !errors.Is(err, context.Canceled) {
		t.Errorf("nobody waits any more: %v", err)
	}
}

// countingAtN2 replaces the handler of counts at the node n2, before that listens.
func countingAtN2(count call.Handler) func(*Options) {
	return func(o *Options) {
		if o.Name != "n2" {
			return
		}
		o.Testing.Transport = func(h rpc.Handler, o rpc.Options) (Transport, error) {
			h.(events).n.calls.Handle(call.Count, count)
			return rpc.New(o)
		}
	}
}

// A node that stops fails its calls before its connections end.
func TestACountGoesOnWithoutANodeThatStops(t *testing.T) {
	t.Parallel()
	f := openFleet(t, 3, inMemory, countingAtN2(func(context.Context, ring.NodeID, []byte) ([]byte, error) { return nil, context.Canceled }))
	if _, err := f.nodes[0].Keyspace.Count(t.Context(), keyspace.Query{Slots: ring.AllSlots()}); err != nil {
		t.Error(err)
	}
}

// Writes pass a degraded replica by, so it may still count a key whose DEL was acknowledged.
func TestACountDoesNotTrustADegradedFirstReplica(t *testing.T) {
	t.Parallel()
	f := openFleet(t, 3, inMemory, countingAtN2(func(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
		oneKey := [24]byte{7: 1}
		return bytes.Repeat(oneKey[:], len(body)/4), nil
	}))
	n, behind := f.nodes[0], f.nodes[2]
	for reach, isTrusted := range map[quorum.Reach]bool{quorum.Up: true, quorum.Slow: false, quorum.Suspect: false} {
		soon(t, fmt.Sprint("the count at reach ", reach), func() bool {
			n.Coordination.SetReach(behind.id.Node, reach) // the node sets it too
			keys, err := n.Keyspace.Count(t.Context(), keyspace.Query{Slots: ring.AllSlots()})
			return err == nil && (keys.Living > 0) == isTrusted
		})
	}
}

func TestAFlushWaitsForAMemberThatHasJustJoined(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	var transport *choosy
	o := aloneOptions(vfs.NewMem())
	o.Name, o.Join = "beside", []string{n.Members.Gossip().Self().Gossip}
	o.Testing.Transport = func(h rpc.Handler, o rpc.Options) (Transport, error) {
		inner, err := rpc.New(o)
		transport = &choosy{Transport: inner, to: func(ring.NodeID) bool { return false }}
		return transport, err
	}
	m := openAt(t, o)
	defer shut(t, m)
	soon(t, "the new member", func() bool { return len(n.Ring().Members) == 2 })
	began := time.Now()
	time.AfterFunc(50*time.Millisecond, transport.release)
	if err := n.Keyspace.Flush(t.Context(), 0); err != nil && time.Since(began) < time.Second {
		t.Error(err)
	}
}
