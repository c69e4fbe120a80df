package term

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/ringtest"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// node is the host and the store of a keeper with one partition. Tests run the keeper's steps themselves.
type node struct {
	*Keeper
	*State
	all      map[ring.NodeID]*node
	ring     *ring.Ring
	options  TableOptions
	record   []byte
	full     bool
	down     bool
	skew     time.Duration
	compared []ring.NodeID
	advances int
	changing sync.Mutex // guards ring and full while the keeper runs by itself
}

func (n *node) Ring() *ring.Ring {
	n.changing.Lock()
	defer n.changing.Unlock()
	return n.ring
}

func (n *node) Epoch(r *ring.Ring) ring.Epoch                    { return r.Epoch }
func (n *node) ChangedSince(_ ring.Partition, e ring.Epoch) bool { return n.Ring().Epoch > e }
func (n *node) NewerRing(ring.NodeID, ring.Epoch)                {}
func (n *node) Lead(ring.Partition) (uint32, bool)               { return 0, true }
func (n *node) Complete(ring.Partition) bool                     { return true }
func (n *node) AwaitWrites(func(ring.Partition) bool)            {}
func (n *node) Resume([]uint64)                                  {}
func (n *node) ElectionAdvanced()                                { n.advances++ }
func (n *node) Load(ring.Partition) ([]byte, error)              { return n.record, nil }
func (n *node) Sync() error                                      { return nil }

func (n *node) Save(_ ring.Partition, record []byte) error {
	n.changing.Lock()
	defer n.changing.Unlock()
	if n.full {
		return errors.New("disk full")
	}
	n.record = record
	return nil
}

func (n *node) Ask(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
	if n.all[id].down {
		return nil, errors.New("unreachable")
	}
	return n.all[id].Serve(ctx, n.self, body)
}

func (n *node) Compare(_ context.Context, _ ring.Partition, with ring.NodeID) error {
	n.compared = append(n.compared, with)
	return nil
}

func (n *node) Sweep(ctx context.Context, p ring.Partition, with ring.NodeID) (hlc.Timestamp, error) {
	return n.all[with].LateFrom(), n.Compare(ctx, p, with)
}

func (n *node) start(incarnation uint64) {
	n.options.Incarnation = func() uint64 { return incarnation }
	t := NewTable(n.options)
	t.SetRing(n.ring, false)
	clock := hlc.New(hlc.Options{Now: func() time.Time { return time.Now().Add(n.skew) }})
	n.Keeper, n.State = NewKeeper(t, n, clock, work.NewGroup(nil), zerolog.Nop()), t.At(0)
}

// lead returns the term that the node has after an election, or 0.
func (n *node) lead() vclock.Term {
	n.elect(n.ring, []ring.Partition{0}, nil)
	synctest.Wait()
	if t := n.Tenure(0); t != nil {
		return t.Term
	}
	return 0
}

// catchUp runs the background work, and returns the role.
func (n *node) catchUp() Role {
	for range 2 {
		n.recallAll(n.ring)
		n.compareAll(n.ring)
		synctest.Wait()
	}
	return n.Role()
}

// withNodes runs a test on the replicas of a partition, followed by one more member.
func withNodes(t *testing.T, replicas int, test func(t *testing.T, n []*node)) {
	synctest.Test(t, func(t *testing.T) {
		var members []ring.Member
		for i := range replicas + 1 {
			members = append(members, ring.Member{ID: ring.NodeID(i + 1), Name: fmt.Sprint("n", i), Weight: 1})
		}
		r, _, err := ring.Build(nil, members, ring.Options{Partitions: 1, N: replicas})
		expect(t, "error", err, nil)
		all, nodes := make(map[ring.NodeID]*node), []*node(nil)
		for _, m := range members {
			n := &node{all: all, ring: r}
			n.options = TableOptions{Self: m.ID, Store: n, Original: true, Unused: true}
			n.start(1)
			if all[m.ID] = n; r.Holds(0, m.ID) {
				nodes = slices.Insert(nodes, 0, n)
			} else {
				nodes = append(nodes, n)
			}
		}
		test(t, nodes)
	})
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	if t.Helper(); got != want {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func TestElections(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, n []*node) {
		expect(t, "first term", n[0].lead(), 1)
		expect(t, "after another survey", n[0].lead(), 1)
		n[0].down, n[2].down = true, true
		expect(t, "without a majority", n[1].lead(), 0)
		expect(t, "promise after that", n[1].Promised(), 1)
		n[2].down = false
		expect(t, "takeover", n[1].lead(), 2)
		n[2].start(1)
		expect(t, "old leader, after a restart", n[2].Obey(1), ErrSuperseded)
		expect(t, "second candidate", n[2].grant(2, 1), false)
		n[1].catchUp()
		expect(t, "swept", n[1].Tenure(0).Swept() && slices.Equal(n[1].compared, []ring.NodeID{n[2].self}), true)
		expect(t, "rival", n[0].lead(), 3)
		expect(t, "deposed leader", n[1].lead(), 0)
		time.Sleep(deposedPause)
		n[2].full = true
		expect(t, "promise that is not stored", n[1].lead(), 0)
	})
}

func TestATenureNeedsAClockLikeTheMajoritys(t *testing.T) {
	for _, step := range []time.Duration{time.Hour, -time.Hour} {
		withNodes(t, 3, func(t *testing.T, n []*node) {
			n[0].lead()
			n[0].skew = step
			expect(t, "time of the tenure", n[0].Tenure(0).Millis(time.Now()), time.Now().UnixMilli())
			time.Sleep(time.Second)
			n[0].Keeper.table.CheckClock(n[0].clock)
			expect(t, "term after the step", n[0].lead(), 0)
		})
	}
}

// Right after a step back, the hybrid clock is still as late as those of the other nodes.
func TestATenureNeedsMoreThanAGoodHybridClock(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, n []*node) {
		expect(t, "error", n[0].clock.Observe(hlc.FromMillis(time.Now().UnixMilli()+100)), nil)
		n[0].skew = -2 * time.Second
		expect(t, "term with a slow clock", n[0].lead(), 0)
		n[0].skew = -400 * time.Millisecond
		expect(t, "term with a tolerable one", n[0].lead(), 2)
	})
}

func TestRejoin(t *testing.T) {
	withNodes(t, 5, func(t *testing.T, n []*node) {
		before := n[4].record
		n[0].lead()
		n[4].record, n[0].down, n[1].down = before, true, true
		n[4].start(2)
		expect(t, "with two of four others", n[4].catchUp(), Abstains)
		expect(t, "term of these two", n[2].lead(), 0)
		n[1].down = false
		expect(t, "with three", n[4].catchUp(), Votes)
		expect(t, "copies compared", len(n[4].compared), 3)
		expect(t, "the silent leader", n[1].Obey(1), ErrSuperseded)
	})
}

func TestRejoinOfAMajorityNeedsAll(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, n []*node) {
		n[0].lead()
		n[1].Lose()
		n[2].Lose()
		n[0].down = true
		expect(t, "without the leader", n[1].catchUp(), Abstains)
		n[0].down = false
		expect(t, "with all", n[1].catchUp(), Votes)
		expect(t, "term", n[0].lead(), 1)
	})
}

func TestASyncedLogKeepsItsVote(t *testing.T) {
	for name, change := range map[string]func(*node){
		"copied":     func(n *node) { n.options.Original = false },
		"restored":   func(n *node) { n.ring, _ = ring.Restore(n.ring, "again", "word") },
		"not synced": func(n *node) { n.options.Synced = false; n.start(2) },
	} {
		withNodes(t, 3, func(t *testing.T, n []*node) {
			n[0].options.Synced = true
			n[0].start(1)
			n[0].start(2)
			expect(t, "after a loss of power", n[0].Role(), Votes)
			change(n[0])
			n[0].start(3)
			expect(t, name, n[0].Role(), Abstains)
		})
	}
}

func TestAnEntrantInheritsOnlyFromAVoter(t *testing.T) {
	for _, want := range []Role{Votes, Abstains} {
		withNodes(t, 3, func(t *testing.T, n []*node) {
			from, to := n[2], n[3]
			n[0].lead()
			if n[0].down = true; want == Abstains {
				from.Lose()
			}
			r, _, err := ring.Replan(to.ring, ring.Decommission{ID: from.self})
			expect(t, "error", err, nil)
			for _, step := range []func(*ring.Ring, ring.NodeID, []ring.Partition) (*ring.Ring, error){ringtest.Begin, ringtest.Switch} {
				r, err = step(r, to.self, []ring.Partition{0})
				expect(t, "error", err, nil)
				for _, n := range []*node{n[1], to} {
					n.ring = r
					n.Keeper.table.SetRing(r, false)
				}
			}
			expect(t, "before the predecessor has the ring", to.catchUp(), Abstains)
			from.ring = r
			from.Keeper.table.SetRing(r, false)
			expect(t, "afterwards", to.catchUp(), want)
			expect(t, "has the promise", to.Promised() == 1, want == Votes)
		})
	}
}

func TestLateRecordsWaitForComparisons(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, n []*node) {
		object := func(of vclock.Term, at hlc.Timestamp) *vclock.Object {
			return &vclock.Object{Strict: vclock.Strict{Term: of, Carried: at}}
		}
		s, early, present, late := n[0], object(1, 10), object(2, 30), object(1, 20)
		expect(t, "error", errors.Join(s.Learn(early), s.Learn(present), s.Learn(late)), nil)
		s.start(1)
		for range lateRounds {
			expect(t, "vouches", [...]bool{s.Vouches(early), s.Vouches(present), s.Vouches(late)}, [...]bool{true, true, false})
			s.Compared()
		}
		expect(t, "vouches in the end", s.Vouches(late), true)
	})
}

func TestMalformedCallsAreRefused(t *testing.T) {
	withNodes(t, 1, func(t *testing.T, n []*node) {
		head := encode(nil, header{})
		for _, body := range [][]byte{nil, append(slices.Clip(head), 0), encode(head, question{Partition: 1})} {
			_, err := n[0].Serve(t.Context(), 2, body)
			expect(t, "error", err, errMalformed)
		}
	})
}

// Transactions of a leader must commit before it adopts a ring that ends its tenure.
func TestEndsTenureForetellsSetRing(t *testing.T) {
	for leader, wantEnds := range []int{0, 0, 1} { // the third one is replaced
		withNodes(t, 3, func(t *testing.T, n []*node) {
			l, to, ends := n[leader], n[3], 0
			l.lead()
			r, _, err := ring.Replan(to.ring, ring.Decommission{ID: n[2].self})
			expect(t, "error", err, nil)
			for _, step := range []func(*ring.Ring, ring.NodeID, []ring.Partition) (*ring.Ring, error){ringtest.Begin, ringtest.Switch, ringtest.Finish} {
				r, err = step(r, to.self, []ring.Partition{0})
				expect(t, "error", err, nil)
				had, foretold := l.tenure.Load() != nil, l.Keeper.table.EndsTenure(r, 0)
				l.Keeper.table.SetRing(r, false)
				expect(t, "foretold", foretold, had && l.tenure.Load() == nil)
				if foretold {
					ends++
				}
			}
			expect(t, "rings that end the tenure", ends, wantEnds)
		})
	}
}

// Otherwise the writes that wait for it would never be refused.
func TestElectionThatFailsAgainHasNotAdvanced(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, n []*node) {
		n[1].down, n[2].down = true, true
		for range 3 {
			expect(t, "term", n[0].lead(), 0)
		}
		expect(t, "advances", n[0].advances, 1)
	})
}

func TestRecordsThatAreLearntAhead(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, n []*node) {
		s := n[0].State
		learn := func(lowest, highest vclock.Term) func() bool {
			isValid, err := s.LearnAhead(lowest, highest, 7)
			expect(t, "error", err, nil)
			expect(t, "valid at first", isValid(), true)
			return isValid
		}
		isValid := learn(2, 2)
		expect(t, "promise", s.Promised(), 2)
		expect(t, "late records", s.HasLate(), false)
		expect(t, "error", s.Raise(3), nil)
		expect(t, "valid after a promise", isValid(), false)

		isValid = learn(2, 3)
		expect(t, "late records", s.HasLate(), true)
		s.Compared()
		expect(t, "valid after a comparison", isValid(), false)
	})
}

// A full disk keeps the upper half from its vote, and the host from the doubled ring. Nothing wakes the keeper when
// that ends.
func TestAnUpperHalfRejoinsAfterAFullDisk(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, n []*node) {
		prepared, err := ring.Prepare(n[0].ring)
		expect(t, "error", err, nil)
		doubled, err := ring.Double(prepared, prepared)
		expect(t, "error", err, nil)
		n[0].full = true
		for _, each := range n {
			each.Keeper.table.SetRing(doubled, false)
		}
		n[0].Start()
		defer n[0].work.Wait()
		defer n[0].work.Cancel()
		synctest.Wait()
		expect(t, "role on the full disk", n[0].Keeper.table.At(1).Role(), Abstains)
		for _, each := range n {
			each.changing.Lock()
			each.ring, each.full = doubled, false
			each.changing.Unlock()
		}
		time.Sleep(2 * seldom)
		synctest.Wait()
		expect(t, "role", n[0].Keeper.table.At(1).Role(), Votes)
	})
}
