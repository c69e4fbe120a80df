package coordinator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// pipelinedClient sends commands on one key without waiting for the replies, as a session of the
// server does. No other client uses the key, so all replies are known in advance.
type pipelinedClient struct {
	*transferTest
	rand  *rand.Rand
	at    *testNode
	sent  []command
	calls []*clientRequest
}

type command struct{ op, value string }

// submit sends the next command. It returns false if the command has to wait for an earlier one.
func (p *pipelinedClient) submit(s command) bool {
	a := &clientRequest{done: make(chan struct{})}
	a.Op, a.Key, a.Done = p.at.node.Options.Ops[s.op], []byte(p.key), a
	a.Args = [][]byte{[]byte(s.op), a.Key, []byte(s.value)}
	a.Levels.Timeout = time.Minute
	for _, before := range p.calls {
		if before.finished() {
			continue
		}
		if before.Op.Write != a.Op.Write {
			return false
		}
		if a.Op.Write {
			a.After = &before.Request
		}
	}
	p.at.Submit(&a.Request)
	if a.finished() && a.Err == op.ErrBehind {
		return false
	}
	p.sent, p.calls = append(p.sent, s), append(p.calls, a)
	return true
}

// deliverOne delivers the first message of a random link. Only messages of the same link keep their
// order.
func (p *pipelinedClient) deliverOne() bool {
	p.mu.Lock()
	var links [][2]ring.NodeID
	for _, e := range p.queue {
		if link := [2]ring.NodeID{e.from, e.to}; !slices.Contains(links, link) {
			links = append(links, link)
		}
	}
	p.mu.Unlock()
	if len(links) == 0 {
		return false
	}
	link := links[p.rand.IntN(len(links))]
	p.deliver(p.nodes[link[0]], p.nodes[link[1]], 0)
	return true
}

// catchUp copies the key from the node that leaves to the node that joins, which may answer reads
// then.
func (p *pipelinedClient) catchUp() {
	k := replica.Key{Token: ring.TokenOf(0, []byte(p.key)), Name: []byte(p.key)}
	object, err := p.from.node.Options.Replica.Load(k)
	if err != nil {
		panic(err)
	}
	p.to.Merge(k, object, func(error) {})
	p.to.node.CaughtUp(p.partition)
}

// wroteNothing reports whether an error says that nothing was written.
func wroteNothing(err error) bool {
	return err == op.ErrNoQuorum || err == op.ErrNotReady || err == op.ErrOverloaded || message.IsDiskRefusal(err)
}

// check compares the replies and the final value with those of a single node.
func (p *pipelinedClient) check(t *testing.T, mayTimeOut bool) {
	value, exists := "", false
	for i, a := range p.calls {
		s, want := p.sent[i], ""
		if a.Err != nil {
			if mayTimeOut && a.Err == op.ErrTimeout {
				return // a second run met a full disk, or a batch a missed write; the outcome is unknown
			}
			if !wroteNothing(a.Err) {
				t.Fatalf("%d: %v ends with %v; sent: %v", i, s, a.Err, p.sent)
			}
			continue
		}
		switch s.op {
		case "set":
			value, exists, want = s.value, true, "OK"
		case "setnx":
			if want = "0"; !exists {
				value, exists, want = s.value, true, "1"
			}
		case "setxx":
			if want = "0"; exists {
				value, want = s.value, "1"
			}
		case "append":
			value, exists = value+s.value, true
		case "get":
			want = value
		}
		if string(a.Out) != want {
			t.Fatalf("%d: %v answers %q, want %q; sent: %v", i, s, a.Out, want, p.sent)
		}
	}
	r := p.at.submit("get", p.key)
	p.finish(r)
	if r.Err != nil || string(r.Out) != value {
		t.Fatalf("the key holds %q, %v, want %q; sent: %v", r.Out, r.Err, value, p.sent)
	}
}

// A client sends commands without waiting for replies. Its node is the soft primary of the key,
// another replica, or neither. Meanwhile nodes get new rings one by one, partitions become
// unsettled, a disk is full for a while, nodes disagree about which ones answer promptly, or one is about to
// stop. With the later seeds, nodes batch the writes of a turn.
func TestPipelinedCommandsTakeEffectInOrder(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	for seed := range uint64(600) {
		synctest.Test(t, func(t *testing.T) {
			p := &pipelinedClient{rand: rand.New(rand.NewPCG(seed, 0))}
			p.transferTest = newTransferTest(t, p.rand.IntN(3))
			defer func() {
				for _, n := range p.all() {
					n.stop()
					n.node.Options.Replica.Close()
				}
			}()
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("failed with seed %d", seed)
				}
			})
			p.adoptRing(p.rings[0], p.all()...)
			gathers := seed >= 300
			for _, n := range p.all() {
				n.node.Options.Batches = gathers
				n.cluster.batchesByHand.Store(true)
			}
			p.at = p.all()[p.rand.IntN(5)]
			stops := gathers && seed%4 == 3
			flips := seed%4 == 1 // nodes disagree about which ones answer promptly, and the client changes nodes
			next, full := 1, p.all()[p.rand.IntN(5)]
			for i := 0; len(p.sent) < 24 || slices.ContainsFunc(p.calls, func(a *clientRequest) bool { return !a.finished() }); i++ {
				if i > 20000 {
					t.Fatalf("seed %d: requests have not ended; sent: %v", seed, p.sent)
				}
				some := p.all()[p.rand.IntN(5)]
				switch n := p.rand.IntN(60); {
				case n < 20 && len(p.sent) < 24:
					ops := []string{"set", "set", "set", "setnx", "setxx", "append", "get"}
					p.submit(command{ops[p.rand.IntN(len(ops))], fmt.Sprintf("%d,", i)})
				case n == 20 && next < len(p.rings) && !flips:
					if next == 2 { // the copy is made once the leaving node sends all writes to the joining one
						p.adoptRing(p.rings[1], p.from)
						p.catchUp()
					}
					p.adoptRing(p.rings[next], some)
					next++
				case n == 21:
					some.node.Note(owner.Stale, p.partition)
				case n == 22 && seed%2 == 0:
					full.store.failWrites(op.ErrFull)
				case n <= 24:
					full.store.failWrites(nil)
				case n == 26 && flips:
					some.node.SetReach(p.all()[p.rand.IntN(5)].id, []quorum.Reach{quorum.Slow, quorum.Up, quorum.Unknown}[p.rand.IntN(3)])
				case n == 27 && flips && !slices.ContainsFunc(p.calls, func(a *clientRequest) bool { return !a.finished() }):
					p.at = some
				case n == 28 && stops && some != p.at:
					stops = false
					impatient, cancel := context.WithCancel(t.Context())
					cancel()
					_ = some.StopLeading(impatient)
				case n >= 50 && gathers:
					some.RunBatches()
				case n == 25:
					for p.fetchRing() {
					}
					time.Sleep(inflight.Tick)
				default:
					if !p.deliverOne() {
						time.Sleep(time.Millisecond)
					}
				}
			}
			full.store.failWrites(nil)
			for _, n := range p.all() {
				for _, other := range p.all() {
					n.node.SetReach(other.id, quorum.Up)
				}
			}
			p.adoptRing(p.rings[len(p.rings)-1], p.all()...)
			p.catchUp()
			p.check(t, seed%2 == 0 || gathers)
		})
	}
}

// The soft primary becomes slow while a write is under way to it. The next write takes another
// path, so it has to wait.
func TestWriteDoesNotFollowOnAnotherPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		primary, entry := list[0], list[2]
		known := entry.submit("set", "k", "0")
		tc.deliverAll()
		if known.Err != nil {
			t.Fatal(known.Err)
		}
		first := entry.submit("set", "k", "1")
		follow := func() *clientRequest {
			a := &clientRequest{done: make(chan struct{})}
			a.Op, a.Key, a.Args, a.Done = entry.node.Options.Ops["set"], []byte("k"), [][]byte{nil, []byte("k"), []byte("2")}, a
			a.After = &first.Request
			entry.Submit(&a.Request)
			return a
		}
		if a := follow(); a.finished() {
			t.Fatalf("two writes to one node: the second ends with %v", a.Err)
		}
		entry.node.SetReach(primary.id, quorum.Slow)
		if a := follow(); !a.finished() || a.Err != op.ErrBehind {
			t.Fatalf("the first write is at another node: the second finished %v, %v", a.finished(), a.Err)
		}
		tc.deliver(entry, primary, wire.Write)
		tc.deliverAll()
		if a := follow(); a.Err == op.ErrBehind {
			t.Fatal("the second write has to wait for one that was answered")
		}
		tc.deliverAll()
	})
}

// A client sends a second write while its first one, which was held until a replica was known to be
// up, is being sent.
func TestNoWriteOvertakesHeldWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		primary, entry := list[0], list[2]
		known := entry.submit("set", "k", "0")
		tc.deliverAll()
		if known.Err != nil {
			t.Fatal(known.Err)
		}
		entry.node.SetReach(primary.id, quorum.Unknown)
		entry.node.SetReach(list[1].id, quorum.Unknown)
		first := entry.submit("set", "k", "1")
		second := &clientRequest{done: make(chan struct{})}
		second.Op, second.Key, second.Done = entry.node.Options.Ops["set"], []byte("k"), second
		second.Args, second.After = [][]byte{nil, second.Key, []byte("2")}, &first.Request
		sent := make(chan struct{})
		entry.onSend = func(*wire.Message) error {
			entry.onSend = nil
			entry.Submit(&second.Request)
			close(sent)
			return nil
		}
		entry.node.SetReach(primary.id, quorum.Up)
		<-sent
		if !second.finished() || second.Err != op.ErrBehind {
			t.Errorf("the second write overtakes the first: finished %v, %v", second.finished(), second.Err)
		}
		synctest.Wait()
		tc.deliverAll()
		if !first.finished() || first.Err != nil {
			t.Errorf("the first write: finished %v, %v", first.finished(), first.Err)
		}
	})
}
