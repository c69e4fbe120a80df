package coordinator

import (
	"encoding/binary"
	"testing"
	"testing/synctest"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage"
)

// summedStore is a memStore that gives and takes proofs.
type summedStore struct{ *memStore }

func (summedStore) PrefetchWrites([]uint64) {}

func (s summedStore) LeafSum(token uint64) (total uint64, exact bool) {
	for k, record := range s.clone().records {
		if len(k) >= 8 && binary.BigEndian.Uint64([]byte(k))>>storage.SumShift == token>>storage.SumShift {
			total ^= replica.Sum([]byte(k), record)
		}
	}
	return total, true
}

func withProofs(t *testing.T) func(*Options) {
	return func(o *Options) {
		o.Replica = replica.New(summedStore{o.Transport.(*testNode).store}, replica.Options{Workers: 1, Terms: o.Terms})
		t.Cleanup(o.Replica.Close)
	}
}

func (n *testNode) proved() uint64 { return n.node.Options.Replica.Proved() }

func TestFallbacksNeitherTakeNorGiveProofs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, nodes := newFiveNodes(t, op.Sloppy, "k", withProofs(t))
		tc.takeDown(nodes[2])
		tc.deliverUntil(nodes[0].submit("set", "k", "v"))
		tc.deliverAll()
		if byFallbacks := nodes[3].proved() + nodes[4].proved(); byFallbacks != 0 || nodes[1].proved() != 1 {
			t.Errorf("fallbacks have taken %d proofs, and a replica %d", byFallbacks, nodes[1].proved())
		}
		tc.takeDown(nodes[0], nodes[1])
		for _, n := range nodes[3:] {
			n.onSend = func(m *wire.Message) error {
				if len(m.Proofs) > 0 {
					t.Error("a fallback gives a proof")
				}
				return nil
			}
		}
		write := nodes[3].submit("set", "k", "w")
		if tc.deliverUntil(write); write.Err != nil {
			t.Error(write.Err)
		}
	})
}

func TestProvedObjectObeysTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3, withProofs(t), strictMode)
		nodes := tc.preferenceList("k")
		tc.deliverUntil(nodes[0].submit("set", "k", "v"))
		tc.deliverAll()
		before := [2]uint64{nodes[1].proved(), nodes[2].proved()}
		terms := nodes[1].node.Options.Terms.Of(ring.TokenOf(0, []byte("k")))
		if err := terms.Raise(terms.Promised() + 1); err != nil {
			t.Fatal(err)
		}
		nodes[0].submit("set", "k", "w")
		tc.deliver(nodes[0], nodes[1], wire.Replicate)
		tc.deliver(nodes[0], nodes[2], wire.Replicate)
		if after := [2]uint64{nodes[1].proved(), nodes[2].proved()}; after != [2]uint64{before[0], before[1] + 1} {
			t.Errorf("the replica with a later term and the other one had taken %v proofs, and now %v", before, after)
		}
		tc.deliverAll()
	})
}
