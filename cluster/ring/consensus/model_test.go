package consensus

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// world simulates a few nodes with their disks, and a network that loses, repeats and reorders
// messages. It derives the chosen rings from the votes, not from the proposers' results.
type world struct {
	t        *testing.T
	seed     uint64
	rand     *rand.Rand
	nodes    []*modelNode
	inFlight []packet
	// votes contains the acceptors that have accepted in each ballot of each base.
	votes map[Base]map[Ballot]map[ring.NodeID]bool
	rings map[Base]*ring.Ring // all rings that were ever proposed, by their own Base
	// chosen contains the one chosen ring of each epoch.
	chosen map[ring.Epoch]*ring.Ring
	newest ring.Epoch
	// answersFirst makes acceptors answer before they store, anyIncarnation lets them vote in any
	// incarnation. The model must detect both faults.
	answersFirst, anyIncarnation bool
	broken                       string
}

type packet struct {
	from, to *modelNode
	round    int // of the proposer's
	body     []byte
	answer   bool
	// asked is the kind of the request that an answer belongs to.
	asked Kind
}

type modelNode struct {
	w           *world
	id          ring.NodeID
	incarnation uint64
	disk        []byte // of the acceptor
	file        []byte // the ring
	adopted     *ring.Ring
	acceptor    *Acceptor
	rounds      int
	rd          *round
	counter     uint64
	want        func(*ring.Ring) *ring.Ring
}

func (n *modelNode) Load() ([]byte, error) { return n.disk, nil }
func (n *modelNode) Save(b []byte) error {
	if !n.w.answersFirst || n.w.rand.IntN(2) == 0 {
		n.disk = b
	}
	return nil
}

func (n *modelNode) start() {
	n.adopted, n.rd = nil, nil
	if n.file != nil {
		n.adopted = decoded(n.w.t, n.file)
	}
	var err error
	n.acceptor, _, err = NewAcceptor(AcceptorOptions{
		Self: n.id, Incarnation: n.incarnation, Store: n, Ring: func() *ring.Ring { return n.adopted }, Adopt: n.adopt,
	})
	if err != nil {
		n.w.t.Fatal(err)
	}
	if n.w.anyIncarnation && n.adopted != nil && n.adopted.Member(n.id) != nil {
		n.acceptor.state.incarnation = n.adopted.Member(n.id).Incarnation
	}
}

func decoded(t *testing.T, b []byte) *ring.Ring {
	r, err := ring.Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// adopt stores a ring as a node does: it refuses rings without the node itself.
func (n *modelNode) adopt(r *ring.Ring) error {
	if c := n.w.chosen[r.Epoch]; c == nil || c.Hash() != r.Hash() {
		n.w.fault("node %d adopts a ring of epoch %d that was not chosen", n.id, r.Epoch)
	}
	if r.Member(n.id) == nil || n.adopted != nil && !r.NewerThan(n.adopted) {
		return nil
	}
	if err := n.acceptor.Adopting(r); err != nil {
		return err
	}
	n.adopted, n.file = r, r.Encode()
	return nil
}

func (w *world) fault(format string, args ...any) {
	if w.broken == "" {
		w.broken = fmt.Sprintf("seed %d: ", w.seed) + fmt.Sprintf(format, args...)
	}
}

func newWorld(t *testing.T, seed uint64, size int) *world {
	w := &world{t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 1)), rings: make(map[Base]*ring.Ring),
		votes: make(map[Base]map[Ballot]map[ring.NodeID]bool), chosen: make(map[ring.Epoch]*ring.Ring)}
	for i := range size {
		w.nodes = append(w.nodes, &modelNode{w: w, id: ring.NodeID(i + 1), incarnation: uint64(i+1) * 100})
	}
	first := build(t, nil, w.nodes[0].member())
	w.chosen[first.Epoch], w.newest = first, first.Epoch
	for _, n := range w.nodes {
		n.start()
	}
	if err := w.nodes[0].adopt(first); err != nil {
		t.Fatal(err)
	}
	return w
}

func (n *modelNode) member() ring.Member {
	return ring.Member{ID: n.id, Incarnation: n.incarnation, Name: fmt.Sprint("n", uint64(n.id)), Weight: 1}
}

func build(t *testing.T, prev *ring.Ring, members ...ring.Member) *ring.Ring {
	r, _, err := ring.Build(prev, members, ring.Options{ClusterID: 7, ClusterName: "model", Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// randomChange returns a random change: a member more or fewer, another weight, or the members'
// present incarnations.
func (w *world) randomChange() func(*ring.Ring) *ring.Ring {
	kind, whom, weight := w.rand.IntN(5), w.nodes[w.rand.IntN(len(w.nodes))], 1+w.rand.Float64()
	return func(r *ring.Ring) *ring.Ring {
		members := slices.Clone(r.Members)
		i, found := r.Index(whom.id)
		switch {
		case kind < 2 && !found:
			members = append(members, whom.member())
		case kind == 2 && found && len(members) > 1:
			members = slices.Delete(members, i, i+1)
		case kind == 3 && found:
			members[i].Weight = weight
		case kind == 4 && found && members[i].Incarnation != whom.incarnation:
			members[i].Incarnation = whom.incarnation
		default:
			return r
		}
		return build(w.t, r, members...)
	}
}

// begin makes a node attempt a change. It abandons the node's previous attempt.
func (n *modelNode) begin(want func(*ring.Ring) *ring.Ring) {
	if n.adopted == nil {
		return
	}
	n.rounds++
	n.counter++
	n.want = want
	n.rd = newRound(n.adopted, Ballot{n.counter, n.id})
	n.ask()
}

// ask sends the request of the round. A chosen ring is sent to all nodes.
func (n *modelNode) ask() {
	request := n.rd.request()
	for _, to := range n.w.nodes {
		if request.Kind == Learn && to != n || slices.Contains(n.rd.voters, to.id) {
			n.w.send(packet{from: n, to: to, round: n.rounds, body: request.Encode(), asked: request.Kind})
		}
	}
}

func (w *world) send(p packet) { w.inFlight = append(w.inFlight, p) }

// step makes one random thing happen.
func (w *world) step() {
	n := w.nodes[w.rand.IntN(len(w.nodes))]
	if n.adopted != nil && w.rand.IntN(1000) == 0 {
		n.loseDisk()
		return
	}
	switch dice := w.rand.IntN(100); {
	case dice < 6:
		n.begin(w.randomChange())
	case dice < 8: // killed and restarted
		n.start()
	case dice < 9 && n.adopted != nil: // power failure: another incarnation on the same disk
		n.incarnation++
		n.start()
	case len(w.inFlight) > 0:
		i := w.rand.IntN(len(w.inFlight))
		p := w.inFlight[i]
		if dice < 95 {
			w.inFlight[i] = w.inFlight[len(w.inFlight)-1]
			w.inFlight = w.inFlight[:len(w.inFlight)-1]
		}
		if dice >= 15 {
			w.deliver(p)
		}
	}
}

// loseDisk makes a node rejoin with an empty disk and the ring of another member.
func (n *modelNode) loseDisk() {
	n.incarnation++
	n.disk, n.file = nil, nil
	other := n.w.nodes[n.w.rand.IntN(len(n.w.nodes))]
	if other != n && other.adopted != nil && other.adopted.Member(n.id) != nil {
		n.file = other.file
	}
	n.start()
}

func (w *world) deliver(p packet) {
	if !p.answer {
		body, err := p.to.acceptor.Handle(p.body)
		if err != nil {
			return
		}
		w.noteVote(p)
		w.send(packet{from: p.to, to: p.from, round: p.round, body: body, answer: true, asked: p.asked})
		return
	}
	n := p.to
	if n.rd == nil || p.round != n.rounds || p.asked != n.rd.asking {
		return
	}
	var a Answer
	if err := a.Decode(p.body); err != nil {
		w.t.Fatal(err)
	}
	if a.Verdict == Behind {
		learn, again := Request{Kind: Learn, Ring: n.rd.base}, n.rd.request()
		for _, r := range []*Request{&learn, &again} {
			w.send(packet{from: n, to: p.from, round: p.round, body: r.Encode(), asked: r.Kind})
		}
		return
	}
	n.proceed(n.rd.take(p.from.id, &a))
}

// proceed continues after an outcome, as attempt.run does.
func (n *modelNode) proceed(out outcome) {
	rd := n.rd
	switch out {
	case waiting:
	case superseded:
		n.rd = nil
		_ = n.adopt(rd.newer)
	case outbid, hopeless:
		n.counter = max(n.counter, rd.highest.Counter)
		n.rd = nil
	case agreed:
		switch rd.asking {
		case Prepare:
			value := rd.pending
			if value == nil {
				if value = n.want(rd.base); value == rd.base {
					n.rd = nil
					return
				}
			}
			n.w.rings[BaseOf(value)] = value
			rd.propose(value)
			n.ask()
		case Accept:
			rd.announce()
			_ = n.adopt(rd.value)
			n.ask()
		case Learn:
			n.rd = nil
		}
	}
}

// noteVote reads the last vote from an acceptor's state, and updates the chosen rings.
func (w *world) noteVote(p packet) {
	var r Request
	if err := r.Decode(p.body); err != nil {
		w.t.Fatal(err)
	}
	s := p.to.acceptor.state
	if r.Kind != Accept || s.base != r.Base || s.accepted != r.Ballot {
		return
	}
	if w.votes[r.Base] == nil {
		w.votes[r.Base] = make(map[Ballot]map[ring.NodeID]bool)
	}
	who := w.votes[r.Base][r.Ballot]
	if who == nil {
		who = make(map[ring.NodeID]bool)
		w.votes[r.Base][r.Ballot] = who
	}
	who[p.to.id] = true
	base := w.chosen[r.Base.Epoch]
	if base == nil || BaseOf(base) != r.Base {
		w.fault("there is a vote for a successor of a ring of epoch %d that was not chosen", r.Base.Epoch)
		return
	}
	if len(who) <= len(base.Voters())/2 {
		return
	}
	switch c := w.chosen[r.Ring.Epoch]; {
	case c == nil:
		w.chosen[r.Ring.Epoch], w.newest = r.Ring, max(w.newest, r.Ring.Epoch)
	case c.Hash() != r.Ring.Hash():
		w.fault("two rings are chosen for epoch %d", r.Ring.Epoch)
	}
}

// runWithoutFaults delivers all messages until a change has succeeded at every node.
func (w *world) runWithoutFaults() {
	for range 40 * len(w.nodes) {
		for _, n := range w.nodes {
			n.begin(func(r *ring.Ring) *ring.Ring { // in the end the ring names all present incarnations
				members := slices.Clone(r.Members)
				for i := range members {
					members[i].Incarnation = w.nodes[members[i].ID-1].incarnation
				}
				if slices.EqualFunc(members, r.Members, func(a, b ring.Member) bool { return a == b }) {
					return r
				}
				return build(w.t, r, members...)
			})
			for len(w.inFlight) > 0 {
				p := w.inFlight[0]
				w.inFlight = w.inFlight[1:]
				w.deliver(p)
			}
		}
	}
}

// dead reports whether so many voters of the newest known ring have lost their disks that no
// majority is left.
func (w *world) dead() bool {
	var r *ring.Ring
	for _, n := range w.nodes {
		if n.adopted != nil && (r == nil || n.adopted.NewerThan(r)) {
			r = n.adopted
		}
	}
	if r == nil {
		return true
	}
	able := 0
	for _, id := range r.Voters() {
		n := w.nodes[id-1]
		if m := r.Member(id); m.Incarnation == n.incarnation || m.Incarnation == n.acceptor.state.incarnation {
			able++
		}
	}
	return able <= len(r.Voters())/2
}

func run(t *testing.T, seed uint64, wrong func(*world)) *world {
	w := newWorld(t, seed, 2+int(seed%4))
	if wrong != nil {
		wrong(w)
	}
	for range 1500 {
		if w.step(); w.broken != "" {
			return w
		}
	}
	w.runWithoutFaults()
	return w
}

// Each epoch has one chosen ring, even if messages are lost or repeated and nodes are killed. Each
// ring follows the one before it, and a chosen ring stays.
func TestOneRingPerEpoch(t *testing.T) {
	need.Long(t)
	t.Parallel()
	changes, ended := 0, 0
	for seed := range uint64(120) {
		w := run(t, seed, nil)
		if w.broken != "" {
			t.Fatal(w.broken)
		}
		for e := ring.Epoch(1); e <= w.newest; e++ {
			if w.chosen[e] == nil {
				t.Fatalf("seed %d: epoch %d was left out", seed, e)
			}
		}
		changes += int(w.newest)
		if w.dead() {
			continue
		}
		ended++
		last := w.chosen[w.newest]
		for _, id := range last.Voters() {
			if r := w.nodes[id-1].adopted; r == nil || r.Hash() != last.Hash() {
				t.Errorf("seed %d: in the end node %d has another ring than that of epoch %d", seed, id, w.newest)
			}
		}
	}
	if changes < 120*3 || ended < 50 {
		t.Errorf("only %d rings were chosen, and %d runs ended with all of them whole: this proves little", changes, ended)
	}
	t.Logf("%d rings were chosen; in %d of 120 runs a majority was left", changes, ended)
}

// The model detects faulty acceptors: those that answer before they have stored, and those that
// vote for an incarnation whose promises are lost.
func TestModelDetectsFaultyAcceptors(t *testing.T) {
	t.Parallel()
	for name, wrong := range map[string]func(*world){
		"forgetful": func(w *world) { w.answersFirst = true },
		"lifeless":  func(w *world) { w.anyIncarnation = true },
	} {
		found := ""
		for seed := uint64(0); seed < 3000 && found == ""; seed++ {
			found = run(t, seed, wrong).broken
		}
		if found == "" {
			t.Errorf("%s acceptors go unnoticed", name)
		}
		t.Log(name, found)
	}
}
