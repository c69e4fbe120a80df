package reads

import (
	"slices"
	"testing"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage"
	"kvstore/tests/pinned"
)

const flushedToken, unflushedToken ring.Token = 0x1faa075bd233109c, 0x2bcd00000000f234

// oneUnflushed is a log whose disk lacks only the write of unflushedToken.
type oneUnflushed struct{ flush.Log }

func (oneUnflushed) Durable() uint64 { return 1 }

func (oneUnflushed) LastWrite(token uint64) uint64 {
	if token%storage.Classes == uint64(unflushedToken)%storage.Classes {
		return 2
	}
	return 1
}

// syncBodies returns the bodies of a Sync for both tokens, and of an answer that declines partition 0.
func syncBodies(isAlways bool) (question, answer partitionList) {
	c := &Coordinator{node: &nodestate.Node{Options: nodestate.Options{Flusher: flush.New(oneUnflushed{}, isAlways)}}}
	v := &quorum.View{Peers: []*quorum.Peer{quorum.NewPeer(2)}, Lists: [][]uint16{{0}, {0}}}
	b := &syncBatch{c: c, v: v}
	for p, token := range []ring.Token{flushedToken, unflushedToken} {
		b.add(&syncRead{req: &op.Request{}, key: replica.Key{Token: token}, partition: ring.Partition(p)}, 1, 1, 0)
	}
	asked := &b.asked[0]
	question = c.withUnflushed(c.withPartitions(appendBypasses(nil, 5, 6, []ring.Partition{9}), v, asked), asked)
	answer = c.withUnflushed(appendBypasses(nil, 7, 7, nil).with(0), &syncMessage{kind: wire.SyncReply, partitions: asked.partitions})
	return question, answer
}

func TestPinned0100Syncs(t *testing.T) {
	p := pinned.Open(t)
	question, answer := syncBodies(true)
	p.Check("question with classes", question)
	p.Check("answer with an unflushed class", answer)
	question, answer = syncBodies(false)
	p.Check("question with everysec", question)
	p.Check("answer with everysec", answer)
}

func TestClassesOfASyncAreNoPartitions(t *testing.T) {
	question, _ := syncBodies(true)
	body, _ := decodeSync(question)
	largest := &quorum.View{Ring: &ring.Ring{Q: ring.MaxPartitions}}
	if got := slices.Collect(body.partitions.in(largest)); !slices.Equal(got, []ring.Partition{0, 1}) {
		t.Errorf("the partitions are %v", got)
	}
	if got := slices.Collect(body.partitions.classes()); !slices.Equal(got, []class{classOf(flushedToken), classOf(unflushedToken)}) {
		t.Errorf("the classes are %x", got)
	}
	if ring.MaxPartitions > isClass {
		t.Error("the highest partitions have the bit of classes")
	}
}

// The last list has no length, so a body may end after any of its entries.
func TestMalformedSyncDoesNotDecode(t *testing.T) {
	question, _ := syncBodies(true)
	for size := range len(question) + 1 {
		if _, ok := decodeSync(question[:size:size]); ok != (size >= syncHead+2 && size%2 == 0) {
			t.Errorf("the first %d bytes decode: %v", size, ok)
		}
	}
	if _, ok := decodeSync(append(slices.Clone(question), 0)); ok {
		t.Error("a body with half a further entry decodes")
	}
	question[syncHead-2], question[syncHead-1] = 0xff, 0xff
	if _, ok := decodeSync(question); ok {
		t.Error("a body with more bypasses than bytes decodes")
	}
}
