package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"kvstore/cluster/hints"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
)

// amongFive gives a node a ring of five members, three of which hold each key. It returns a key
// that the node does not replicate.
func amongFive(t *testing.T, n *Node) (*ring.Ring, replica.Key) {
	t.Helper()
	members := []ring.Member{n.Self()}
	for i := range 4 {
		m := n.Self()
		m.ID, m.Name, m.Incarnation = m.ID+ring.NodeID(i)+1, fmt.Sprint("other", i), uint64(i+100)
		members = append(members, m)
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, ClusterName: "kvstore", Partitions: 16, N: 3})
	if err != nil {
		t.Fatal(err)
	}
	n.ring.Store(r)
	n.coord.SetRing(r, true)
	for i := 0; ; i++ {
		name := fmt.Appendf(nil, "key%d", i)
		if k := (replica.Key{Token: ring.TokenOf(0, name), Name: name}); !r.Holds(r.PartitionOf(k.Token), n.id.Node) {
			return r, k
		}
	}
}

// standIn has a node take an object as the fallback of a target.
func (n *Node) standIn(t *testing.T, r *ring.Ring, k replica.Key, target ring.NodeID, object []byte) {
	t.Helper()
	n.coord.Receive(target, &wire.Message{
		Kind: wire.Replicate, Flags: wire.Fallback | wire.NoAck, ID: 1, Now: int64(n.clock.Last()), Epoch: r.Epoch,
		Token: k.Token, DB: k.DB, Key: k.Name, Object: object, Target: target,
	})
}

func (n *Node) holds(t *testing.T, k replica.Key) bool {
	t.Helper()
	_, found, err := n.Storage.Get(nil, key.AppendUser(nil, uint64(k.Token), k.DB, k.Name))
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// ownKey returns a key that the node replicates.
func (n *Node) ownKey(r *ring.Ring, prefix string) replica.Key {
	for i := 0; ; i++ {
		name := fmt.Appendf(nil, "%s%d", prefix, i)
		if token := ring.TokenOf(0, name); r.Holds(r.PartitionOf(token), n.id.Node) {
			return replica.Key{Token: token, Name: name}
		}
	}
}

// object returns the encoded object of a value.
func (n *Node) object(t *testing.T, name string) []byte {
	t.Helper()
	n.put(t, 15, name, nil)
	object, err := n.Replica.Load(replica.Key{Token: ring.TokenOf(15, []byte(name)), DB: 15, Name: []byte(name)})
	if err != nil {
		t.Fatal(err)
	}
	return object
}

// A batch of hints is merged into the local copies. Foreign records are not taken.
func TestABatchOfHintsIsMerged(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	r, foreign := amongFive(t, n)
	object := n.object(t, "v")
	own := n.ownKey(r, "own")
	var body []byte
	for _, it := range []hints.Item{{Key: foreign, Object: object}, {Key: own, Object: object}, {Key: own, Object: []byte{0xff}}} {
		body = hints.AppendItem(body, &it)
	}
	answer, err := n.serve(call.Handoff, body)
	if err != nil {
		t.Fatal(err)
	}
	a, err := hints.DecodeAnswer(answer, 3)
	if err != nil || !slices.Equal(a.Held, []bool{false, true, false}) || a.Grant.Window < 1 {
		t.Errorf("%+v, %v", a, err)
	}
	if n.holds(t, foreign) || !n.holds(t, own) {
		t.Error("what is held is not what was said")
	}
}

// An old copy of a directory has hints of keys that were deleted since. A node does not store
// again what all replicas held before their horizon and it does not hold any more, alone or
// beside newer values.
func TestAnOldHintBringsNothingBack(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	r, _ := amongFive(t, n)
	var k, other replica.Key
	for i := 0; other.Name == nil; i++ {
		name := fmt.Appendf(nil, "own%d", i)
		if token := ring.TokenOf(0, name); r.Holds(r.PartitionOf(token), n.id.Node) {
			k, other = replica.Key{Token: token, Name: name}, k
		}
	}
	event := func(on *vclock.Object, node vclock.Incarnation, value string) []byte {
		t.Helper()
		at, err := n.clock.Now()
		if err == nil {
			_, err = on.Update(vclock.Dot{Node: node, Time: at}, &vclock.Context{}, vclock.Sibling{Kind: vclock.String, Value: []byte(value)})
		}
		if err != nil {
			t.Fatal(err)
		}
		return on.Append(nil)
	}
	var kept, written vclock.Object
	old := event(&kept, 7, "old")
	horizon := n.clock.Last()
	partly := event(&kept, 8, "beside")
	beside := event(new(vclock.Object), 8, "beside")
	late := event(&written, 9, "new")
	n.Replica.SetDeathHorizon(k.Token.Slot(), k.Token.Slot(), horizon)
	deliver := func(object []byte) {
		t.Helper()
		answer, err := n.serve(call.Handoff, hints.AppendItem(nil, &hints.Item{Key: k, Object: object}))
		if err != nil {
			t.Fatal(err)
		}
		if a, err := hints.DecodeAnswer(answer, 1); err != nil || !a.Held[0] {
			t.Errorf("the hint stays: %+v, %v", a, err)
		}
	}
	siblings := func() (values []string) {
		t.Helper()
		var o vclock.Object
		if object, err := n.Replica.Load(k); err != nil || len(object) > 0 && o.Decode(object) != nil {
			t.Fatalf("%x, %v", object, err)
		}
		for i := range o.Siblings {
			values = append(values, string(o.Siblings[i].Value))
		}
		return values
	}
	deliver(old)
	if got := siblings(); got != nil {
		t.Errorf("a deleted key is back with %q", got)
	}
	for _, object := range [][]byte{late, old, beside} {
		deliver(object)
	}
	if got := siblings(); !slices.Equal(got, []string{"beside", "new"}) {
		t.Errorf("what stands there is %q", got)
	}
	// What is held stays, however old it is.
	n.Replica.SetDeathHorizon(k.Token.Slot(), k.Token.Slot(), n.clock.Last())
	for _, object := range [][]byte{late, old, beside} {
		deliver(object)
	}
	if got := siblings(); !slices.Equal(got, []string{"beside", "new"}) {
		t.Errorf("what stands there is %q", got)
	}
	// Nor does it come back with a younger one that it was kept beside, which does not say that it
	// was replaced: others may hold it.
	n.Replica.SetDeathHorizon(other.Token.Slot(), other.Token.Slot(), horizon)
	k = other
	deliver(partly)
	if got := siblings(); !slices.Equal(got, []string{"beside"}) {
		t.Errorf("of two values there is %q", got)
	}
	var left, before vclock.Object
	if object, err := n.Replica.Load(k); err != nil || left.Decode(object) != nil || before.Decode(old) != nil {
		t.Fatal("what was stored cannot be read", err)
	}
	if left.Context.Covers(before.Siblings[0].Dot) {
		t.Error("what was left out would be removed where it is held")
	}
}

// A node that comes back gets the writes that it missed, although the node that keeps the hints
// was restarted.
func TestAReturningNodeGetsItsHints(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m := openBeside(t, n)
	id := m.id.Node
	if err := m.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	soon(t, "it to be gone", func() bool { return !n.rpc.Connected(id) })
	var stored sync.WaitGroup
	const keys = 500
	for i := range keys {
		k := replica.Key{Token: ring.TokenOf(0, fmt.Append(nil, i)), Name: fmt.Append(nil, i)}
		object := n.object(t, fmt.Sprint("v", i))
		stored.Add(1)
		n.coord.Merge(k, object, func(error) { stored.Done() })
		beside, _ := n.Handoff.Hints().Add(nil, id, k, len(object))
		for _, r := range beside {
			if _, err := n.Storage.Set(r.Key, r.Value); err != nil {
				t.Fatal(err)
			}
		}
	}
	stored.Wait()
	if s := n.Handoff.Hints().Stats(); len(s) != 1 || s[0].Count != keys {
		t.Fatalf("kept is %+v", s)
	}
	o := m.o
	o.Join = nil
	again := openAt(t, o)
	t.Cleanup(func() {
		if err := again.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	soon(t, "no hint to be left", func() bool { return n.Handoff.Hints().Stats()[0].Count == 0 })
	soon(t, "it to be asked first again", func() bool { return n.Coordination.ReachOf(id) == quorum.Up })
	for i := range keys {
		k := replica.Key{Token: ring.TokenOf(0, fmt.Append(nil, i)), Name: fmt.Append(nil, i)}
		if !again.holds(t, k) || !n.holds(t, k) {
			t.Errorf("key %d is not at both", i)
		}
	}
	if _, err := n.serve(call.Handoff, []byte{1}); !errors.Is(err, hints.ErrBatch) {
		t.Errorf("a damaged batch: %v", err)
	}
}
