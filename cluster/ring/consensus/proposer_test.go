package consensus

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvstore/cluster/ring"
)

// heavier adds one to the weight of a member.
func heavier(t *testing.T, id ring.NodeID) func(*ring.Ring) (*ring.Ring, error) {
	return func(r *ring.Ring) (*ring.Ring, error) {
		members := slices.Clone(r.Members)
		i, _ := r.Index(id)
		members[i].Weight++
		return build(t, r, members...), nil
	}
}

func with(t *testing.T, m ring.Member) func(*ring.Ring) (*ring.Ring, error) {
	return func(r *ring.Ring) (*ring.Ring, error) {
		if r.Member(m.ID) != nil {
			return r, nil
		}
		return build(t, r, append(slices.Clone(r.Members), m)...), nil
	}
}

// weighing sets the weight of a member, unless it has that already: another node may have completed
// a lost attempt, and others may have changed the ring since.
func weighing(t *testing.T, id ring.NodeID, weight float64) func(*ring.Ring) (*ring.Ring, error) {
	return func(r *ring.Ring) (*ring.Ring, error) {
		if r.Member(id).Weight == weight {
			return r, nil
		}
		members := slices.Clone(r.Members)
		i, _ := r.Index(id)
		members[i].Weight = weight
		return build(t, r, members...), nil
	}
}

// Concurrent changes all succeed, each exactly once.
func TestConcurrentChanges(t *testing.T) {
	t.Parallel()
	h := newCluster(t, 5)
	const each = 8
	var wg sync.WaitGroup
	for id := ring.NodeID(1); id <= 5; id++ {
		wg.Go(func() {
			for i := range each {
				if _, err := h.nodes[id].proposer.Change(t.Context(), weighing(t, id, float64(2+i))); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	r, err := h.nodes[3].proposer.Change(t.Context(), func(r *ring.Ring) (*ring.Ring, error) { return r, nil })
	if err != nil || r.Epoch != 1+5*each {
		t.Fatalf("epoch %d, %v", r.Epoch, err)
	}
	for _, m := range r.Members {
		if m.Weight != 1+each {
			t.Errorf("%s weighs %v", m.Name, m.Weight)
		}
	}
}

// When two changes compete, the loser runs again on the winner's ring.
func TestLoserRunsAgain(t *testing.T) {
	t.Parallel()
	h := newCluster(t, 3)
	runs := 0
	r, err := h.nodes[1].proposer.Change(t.Context(), func(r *ring.Ring) (*ring.Ring, error) {
		if runs++; runs == 1 {
			if _, err := h.nodes[2].proposer.Change(t.Context(), heavier(t, 2)); err != nil {
				return nil, err
			}
		}
		return heavier(t, 1)(r)
	})
	if err != nil || runs != 2 || r.Epoch != 3 || r.Member(1).Weight != 2 || r.Member(2).Weight != 2 {
		t.Fatalf("after %d runs %+v, %v", runs, r, err)
	}
	refused := errors.New("no")
	if _, err := h.nodes[1].proposer.Change(t.Context(), func(*ring.Ring) (*ring.Ring, error) { return nil, refused }); !errors.Is(err, refused) {
		t.Errorf("its own refusal is %v", err)
	}
}

func TestNoMajority(t *testing.T) {
	t.Parallel()
	h := newCluster(t, 3)
	h.setDown(2, 3)
	_, err := h.nodes[1].proposer.Change(t.Context(), heavier(t, 1))
	var e *NoMajority
	if !errors.As(err, &e) || !errors.Is(err, ErrNoMajority) || e.Undecided || !slices.Equal(e.Missing, []string{"n2", "n3"}) ||
		err.Error() != "no majority of the ring's voters answers: of 3 voters n2, n3 are missing; nothing has changed (it is down)" {
		t.Errorf("%v", err)
	}
	h.setDown(3)
	if r, err := h.nodes[1].proposer.Change(t.Context(), heavier(t, 1)); err != nil || r.Epoch != 2 {
		t.Error(err)
	}
	// A node that was down learns the ring when it takes part again.
	h.setDown(2)
	if r, err := h.nodes[3].proposer.Change(t.Context(), heavier(t, 1)); err != nil || r.Epoch != 3 || r.Member(1).Weight != 3 {
		t.Error(err)
	}
}

// without returns a ring without a member.
func without(r *ring.Ring, id ring.NodeID) (*ring.Ring, error) {
	members := slices.DeleteFunc(slices.Clone(r.Members), func(m ring.Member) bool { return m.ID == id })
	next, _, err := ring.Build(r, members, ring.Options{ClusterID: r.ClusterID, Partitions: r.Q, N: r.N})
	return next, err
}

// A living member cannot be removed if the remaining voters would have no majority then, because
// nobody could change the ring again. A dead member can be removed.
func TestRemovalNeedsRemainingMajority(t *testing.T) {
	t.Parallel()
	h := newCluster(t, 5)
	leaves := func(id ring.NodeID) func(r *ring.Ring) (*ring.Ring, error) {
		return func(r *ring.Ring) (*ring.Ring, error) { return without(r, id) }
	}
	h.setDown(4, 5)
	_, err := h.nodes[1].proposer.Change(t.Context(), leaves(3))
	if err == nil || err.Error() != "no majority of the ring's voters would answer any more: of the 4 that are left n4, n5 are missing; nothing has changed (it is down)" {
		t.Errorf("%v", err)
	}
	if r, err := h.nodes[2].proposer.Change(t.Context(), leaves(5)); err != nil || len(r.Members) != 4 {
		t.Errorf("%v", err)
	}
	if r, err := h.nodes[1].proposer.Change(t.Context(), leaves(3)); err != nil || len(r.Members) != 3 {
		t.Errorf("%v", err)
	}
}

// A proposer has died after one distant voter had accepted its ring, and another member is dead. A
// removal first needs a majority without the removed member. So the distant voter is asked, and its
// ring is completed.
func TestRemovalCompletesAcceptedRing(t *testing.T) {
	t.Parallel()
	h := newCluster(t, 5)
	h.setDown(4)
	h.setBefore(func(_, to ring.NodeID, r *Request) error {
		if r.Kind == Accept && to != 5 {
			return errors.New("the proposer is dead")
		}
		return nil
	})
	if _, err := h.nodes[2].proposer.Change(t.Context(), heavier(t, 2)); !errors.Is(err, ErrNoMajority) {
		t.Fatal(err)
	}
	h.nodes[2].proposer.Close() // all its messages have arrived or are lost
	first := make(chan struct{})
	h.setBefore(func(_, to ring.NodeID, r *Request) error {
		if to == 5 && r.Kind == Prepare {
			<-first // it answers once there is a majority without it
		}
		return nil
	})
	runs := 0
	r, err := h.nodes[1].proposer.Change(t.Context(), func(r *ring.Ring) (*ring.Ring, error) {
		if runs++; runs == 1 {
			close(first)
		}
		return without(r, 3)
	})
	if err != nil || runs != 2 || len(r.Members) != 4 || r.Member(2).Weight != 2 {
		t.Fatalf("after %d runs %+v, %v", runs, r, err)
	}
}

// A proposer dies at each of the steps. The next proposer completes a ring that may have been
// chosen. In between all acceptors restart from their disks.
func TestProposerDies(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		dies func(to ring.NodeID, r *Request) bool
		done bool // the next proposer finds its change
	}{
		{"before it has asked", func(ring.NodeID, *Request) bool { return true }, false},
		{"when one has promised", func(to ring.NodeID, r *Request) bool { return to != 2 }, false},
		{"when it has all promises", func(to ring.NodeID, r *Request) bool { return r.Kind != Prepare }, false},
		{"when one has accepted", func(to ring.NodeID, r *Request) bool { return r.Kind == Learn || r.Kind == Accept && to != 2 }, true},
		{"when all have accepted", func(to ring.NodeID, r *Request) bool { return r.Kind == Learn }, true},
		{"when one knows", func(to ring.NodeID, r *Request) bool { return r.Kind == Learn && to != 3 }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newCluster(t, 3)
			died := errors.New("died")
			h.setBefore(func(from, to ring.NodeID, r *Request) error {
				if from == 1 && c.dies(to, r) {
					return died
				}
				return nil
			})
			_, _ = h.nodes[1].proposer.Change(t.Context(), heavier(t, 1))
			for _, n := range h.nodes {
				n.proposer.Close() // its messages arrive before it dies
			}
			h.setDown(1)
			for _, n := range h.nodes {
				n.restart()
			}
			r, err := h.nodes[2].proposer.Change(t.Context(), heavier(t, 2))
			if err != nil {
				t.Fatal(err)
			}
			if done := r.Member(1).Weight == 2; done != c.done || r.Member(2).Weight != 2 {
				t.Errorf("weights %v and %v", r.Member(1).Weight, r.Member(2).Weight)
			}
			h.setDown()
			h.setBefore(nil)
			again, err := h.nodes[1].proposer.Change(t.Context(), func(r *ring.Ring) (*ring.Ring, error) { return r, nil })
			if err != nil || again.Hash() != r.Hash() {
				t.Errorf("the restarted node has another ring: %v", err)
			}
		})
	}
}

// A proposer that loses the majority during a change reports it as undecided. Another node may
// complete the change, and the first proposer recognizes it then.
func TestUndecidedChange(t *testing.T) {
	t.Parallel()
	h := newCluster(t, 3)
	lost := errors.New("lost")
	h.setBefore(func(_, to ring.NodeID, r *Request) error {
		if r.Kind == Accept && to != 1 {
			return lost
		}
		return nil
	})
	_, err := h.nodes[1].proposer.Change(t.Context(), heavier(t, 1))
	if e := (*NoMajority)(nil); !errors.As(err, &e) || !e.Undecided || !strings.Contains(err.Error(), "may still take effect") {
		t.Fatal(err)
	}
	h.nodes[1].proposer.Close() // its own vote, for which it did not wait, is cast
	h.setBefore(nil)
	h.setDown(3) // so that the vote of 1 is needed
	if r, err := h.nodes[2].proposer.Change(t.Context(), heavier(t, 2)); err != nil || r.Member(1).Weight != 2 {
		t.Errorf("%v", err)
	}
}

// A new ring is stored by its own voters before the previous ones may leave.
func TestReplacedVoters(t *testing.T) {
	t.Parallel()
	h := newCluster(t, 1)
	two := h.nodes[2]
	h.setDown(2)
	r, err := h.nodes[1].proposer.Change(t.Context(), with(t, two.member()))
	if e := (*NoMajority)(nil); !errors.As(err, &e) || !e.Chosen || r == nil || r.Epoch != 2 {
		t.Fatalf("%v", err)
	}
	h.setDown()
	r, err = two.proposer.Change(t.Context(), nil)
	if !errors.Is(err, ErrNoRing) || r != nil {
		t.Fatal(err)
	}
	without := func(r *ring.Ring) (*ring.Ring, error) { return build(t, r, two.member()), nil }
	if r, err = h.nodes[1].proposer.Change(t.Context(), without); err != nil || r.Epoch != 3 {
		t.Fatal(err)
	}
	h.setDown(1)
	if r, err = two.proposer.Change(t.Context(), heavier(t, 2)); err != nil || r.Epoch != 4 {
		t.Fatal(err)
	}
}

// An acceptor that has lost its disk votes only after the ring names its new incarnation.
func TestLostDisk(t *testing.T) {
	t.Parallel()
	h := newCluster(t, 3)
	n := h.nodes[2]
	n.disk = nil
	n.incarnation++
	n.proposer.Close()
	n.restart()
	h.setDown(3)
	if _, err := h.nodes[1].proposer.Change(t.Context(), heavier(t, 1)); !errors.Is(err, ErrNoMajority) ||
		!strings.Contains(err.Error(), "n2 votes again once the ring knows its new life") {
		t.Error(err)
	}
	h.setDown()
	if _, err := n.proposer.Change(t.Context(), func(r *ring.Ring) (*ring.Ring, error) {
		members := slices.Clone(r.Members)
		members[1].Incarnation = n.incarnation
		return build(t, r, members...), nil
	}); err != nil {
		t.Fatal(err)
	}
	h.setDown(3)
	if _, err := h.nodes[1].proposer.Change(t.Context(), heavier(t, 1)); err != nil {
		t.Error(err)
	}
	// A later incarnation on the same disk keeps the vote.
	n.incarnation++
	for _, n := range h.nodes {
		n.proposer.Close()
	}
	for _, n := range h.nodes {
		n.restart()
	}
	if _, err := h.nodes[1].proposer.Change(t.Context(), heavier(t, 1)); err != nil {
		t.Error(err)
	}
}

func TestClose(t *testing.T) {
	t.Parallel()
	h := newCluster(t, 3)
	p := h.nodes[1].proposer
	begun, ended := make(chan struct{}, 3), make(chan error, 1)
	h.setBefore(func(ring.NodeID, ring.NodeID, *Request) error {
		begun <- struct{}{}
		return errDown
	})
	go func() {
		_, err := p.Change(t.Context(), heavier(t, 1))
		ended <- err
	}()
	<-begun
	p.Close()
	if err := <-ended; err == nil {
		t.Error("it went through")
	}
	if _, err := p.Change(t.Context(), heavier(t, 1)); err == nil {
		t.Error("changed after Close")
	}
}

// Voters that have not answered yet are not called missing when too many others have failed.
func TestMissing(t *testing.T) {
	r := &round{}
	r.ask(Prepare, []ring.NodeID{1, 2, 3, 4})
	if r.lost(3) != waiting {
		t.Error("three of four could still say Yes")
	}
	if got := r.missing(); !slices.Equal(got, []ring.NodeID{1, 2, 3, 4}) {
		t.Errorf("without answers, missing are %v", got)
	}
	if r.lost(4) != hopeless {
		t.Error("two of four are no majority")
	}
	if got := r.missing(); !slices.Equal(got, []ring.NodeID{3, 4}) {
		t.Errorf("n3 and n4 are lost, and missing are %v", got)
	}
}
