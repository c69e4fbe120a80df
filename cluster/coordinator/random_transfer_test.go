package coordinator

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// randomTransfer moves the partition of one key while messages arrive in random order, connections
// break and nodes get new rings at random times. One client writes increasing numbers, and others
// read them.
type randomTransfer struct {
	*transferTest
	t           *testing.T
	seed        uint64
	rnd         *rand.Rand
	stage       int // of the transfer; see advance
	written     int // the last value written
	acked       int // the last value acknowledged
	highestRead int // the highest value read
	write       *clientRequest
	reads       map[*clientRequest]int // reads under way, with the lowest value that each may return
	failed      int
	done        int
	heldLinks   map[[2]ring.NodeID]bool // links that deliver nothing for now
}

// publishedRing returns the number of the newest ring that was chosen at the current stage.
func (v *randomTransfer) publishedRing() int { return []int{0, 1, 1, 2, 2, 3, 3}[v.stage] }

func (v *randomTransfer) hasRing(n *testNode, ring int) bool {
	return n.node.View().Epoch >= v.rings[ring].Epoch
}

// mergeRecord merges one node's record of the key into another node's copy.
func (v *randomTransfer) mergeRecord(from, to *testNode) {
	from.store.mu.Lock()
	var object []byte
	for name, record := range from.store.records {
		if len(record) > 0 && !slices.Equal([]byte(name)[:4], []byte("hint")) {
			object = slices.Clone(record)
		}
	}
	from.store.mu.Unlock()
	if object == nil {
		return
	}
	k := replica.Key{Token: ring.TokenOf(0, []byte(v.key)), Name: []byte(v.key)}
	to.Merge(k, object, func(err error) {
		if err != nil {
			v.t.Errorf("seed %d: merge: %v", v.seed, err)
		}
	})
}

// advance moves the transfer to its next stage if the conditions for that are met.
func (v *randomTransfer) advance() {
	switch v.stage {
	case 0: // planned
		v.stage++
	case 1: // the ring with the step copying is chosen
		if v.hasRing(v.from, 1) {
			v.mergeRecord(v.from, v.to)
			v.stage++
		}
	case 2: // copied and compared
		v.stage++
	case 3: // the ring with the step switched is chosen
		if v.hasRing(v.from, 2) && v.hasRing(v.to, 2) {
			v.mergeRecord(v.from, v.to)
			v.to.node.CaughtUp(v.partition)
			v.stage++
		}
	case 4:
		v.stage++
	case 5: // the ring without the transfer is chosen
		if v.hasRing(v.from, 3) {
			v.from.store.mu.Lock()
			clear(v.from.store.records)
			v.from.store.mu.Unlock()
			v.stage++
		}
	}
}

// deliverAny delivers the first message of a random link.
func (v *randomTransfer) deliverAny() bool {
	v.mu.Lock()
	if len(v.queue) == 0 {
		v.mu.Unlock()
		return false
	}
	chosen := v.queue[v.rnd.IntN(len(v.queue))]
	v.mu.Unlock()
	if v.heldLinks[[2]ring.NodeID{chosen.from, chosen.to}] {
		return true
	}
	if e, ok := v.take(v.nodes[chosen.from], v.nodes[chosen.to], 0); ok {
		v.handle(e)
	}
	return true
}

// reconnect breaks the connection between two nodes, which connect again at once.
func (v *randomTransfer) reconnect() {
	a, b := v.anyNode(), v.anyNode()
	if a == b {
		return
	}
	v.mu.Lock()
	v.queue = slices.DeleteFunc(v.queue, func(e envelope) bool {
		return e.from == a.id && e.to == b.id || e.from == b.id && e.to == a.id
	})
	v.mu.Unlock()
	a.Lost(b.id)
	b.Lost(a.id)
	a.node.SetReach(b.id, quorum.Up)
	b.node.SetReach(a.id, quorum.Up)
}

// holdLink stops the messages from one node to another. Now and then it releases all links.
func (v *randomTransfer) holdLink() {
	if v.rnd.IntN(8) == 0 {
		clear(v.heldLinks)
		return
	}
	v.heldLinks[[2]ring.NodeID{v.anyNode().id, v.anyNode().id}] = true
}

func (v *randomTransfer) anyNode() *testNode { return v.nodes[ring.NodeID(1+v.rnd.IntN(5))] }

// submitAny submits a write, if none is under way, or a read.
func (v *randomTransfer) submitAny() {
	if v.write == nil && v.rnd.IntN(2) == 0 {
		v.written++
		v.write = v.anyNode().submit("set", v.key, strconv.Itoa(v.written))
	} else if len(v.reads) < 6 {
		floor := max(v.acked, v.highestRead)
		v.reads[v.anyNode().submit("get", v.key)] = floor
	}
}

// collect checks the requests that have ended.
func (v *randomTransfer) collect() {
	if w := v.write; w != nil && w.finished() {
		if v.write = nil; w.Err == nil {
			v.acked = v.written
			v.done++
		} else {
			v.failed++
		}
	}
	for r, floor := range v.reads {
		if !r.finished() {
			continue
		}
		delete(v.reads, r)
		if r.Err != nil {
			v.failed++
			continue
		}
		v.done++
		got, _ := strconv.Atoi(string(r.Out))
		if got < floor {
			v.t.Errorf("seed %d, stage %d: a read returns %q after %d was acknowledged or read", v.seed, v.stage, r.Out, floor)
		}
		v.highestRead = max(v.highestRead, got)
	}
}

func (v *randomTransfer) run() {
	v.adoptRing(v.rings[0], v.all()...)
	for steps := 0; steps < 500 || v.stage < 6; steps++ {
		switch c := v.rnd.IntN(100); {
		case c < 12:
			v.submitAny()
		case c < 14:
			v.advance()
		case c < 16:
			v.adoptRing(v.rings[v.publishedRing()], v.anyNode())
		case c < 17:
			v.reconnect()
		case c < 19:
			v.fetchRing()
		case c < 23:
			v.holdLink()
		case c < 24:
			time.Sleep(300 * time.Millisecond) // reads ask further replicas
		default:
			if !v.deliverAny() {
				v.submitAny()
			}
		}
		if v.stage%2 == 1 && steps > 500 {
			v.adoptRing(v.rings[v.publishedRing()], v.from, v.to)
		}
		v.collect()
	}
	clear(v.heldLinks)
	v.adoptRing(v.rings[3], v.all()...)
	for end := time.Now().Add(2 * time.Minute); (v.write != nil || len(v.reads) > 0) && time.Now().Before(end); v.collect() {
		if !v.deliverAny() {
			time.Sleep(time.Millisecond)
		}
	}
	if v.write != nil || len(v.reads) > 0 {
		v.t.Fatalf("seed %d: requests have not ended", v.seed)
	}
	for _, n := range v.all() {
		floor := max(v.acked, v.highestRead)
		r := n.submit("get", v.key)
		v.finish(r)
		if got, _ := strconv.Atoi(string(r.Out)); r.Err != nil || got < floor {
			v.t.Errorf("seed %d: at the end %v reads %q, %v, after %d", v.seed, n.id, r.Out, r.Err, floor)
		}
	}
}

// While a partition moves, no acknowledged write is lost, and no read returns an older value than
// an earlier one, whichever rings the nodes have.
func TestRandomTransferLosesNoWrite(t *testing.T) {
	need.Long(t)
	synctest.Test(t, runRandomTransfers)
}

func runRandomTransfers(t *testing.T) {
	done, failed := 0, 0
	for seed := range uint64(150) {
		v := &randomTransfer{t: t, seed: seed, rnd: rand.New(rand.NewPCG(seed, 1)), reads: make(map[*clientRequest]int), heldLinks: make(map[[2]ring.NodeID]bool)}
		v.transferTest = newTransferTest(t, int(seed%3), strictMode)
		v.run()
		done, failed = done+v.done, failed+v.failed
		for _, n := range v.all() {
			n.stop()
			n.node.Options.Replica.Close()
		}
	}
	if failed > done/10 {
		t.Errorf("%d requests failed, %d succeeded", failed, done)
	}
	t.Logf("%d requests, %d failed after broken connections", done, failed)
}

// The node that gives a partition away reads a value that only one other replica has. Its own repaired copy
// does not make a majority once it has the switched ring, because the new replica may have caught up already.
func TestOwnRepairDoesNotCountAfterTheSwitch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newTransferTest(t, 2)
		j.adoptRing(j.rings[1], j.all()...)
		primary := j.staying[0]
		j.finish(primary.submit("set", j.key, "old"))
		j.deliverAll()
		primary.submit("set", j.key, "new")
		j.queue = nil
		read := j.from.submit("get", j.key)
		j.adoptRing(j.rings[2], j.from)
		for _, link := range [][2]*testNode{{j.from, primary}, {primary, j.from}} {
			e, ok := j.take(link[0], link[1], 0)
			if !ok {
				t.Fatalf("no message from %v to %v", link[0].id, link[1].id)
			}
			j.handle(e)
		}
		if synctest.Wait(); read.finished() {
			t.Fatalf("the read returns %q, %v, which one replica of the new ring has", read.Out, read.Err)
		}
		j.adoptRing(j.rings[2], j.all()...)
		if j.finish(read); read.Err != nil {
			t.Error(read.Err)
		}
	})
}
