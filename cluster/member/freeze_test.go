package member

import (
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"kvstore/cluster/ring"
)

func (n *lone) isFrozen() bool {
	n.freeze.mu.Lock()
	defer n.freeze.mu.Unlock()
	return n.freeze.frozen
}

// A promise that is neither used nor given back ends by itself. The ring then has another
// successor, so a change that was proposed because of the promise cannot be chosen any more.
func TestAForgottenFreezeEnds(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	epoch := n.View.Epoch()
	if _, err := n.freeze.serveFreeze(t.Context(), 1, binary.BigEndian.AppendUint64(nil, uint64(epoch))); err != nil {
		t.Fatal(err)
	}
	if !n.isFrozen() {
		t.Fatal("its time was not over")
	}
	soon(t, "the node to take writes again", func() bool { return !n.isFrozen() })
	if n.View.Epoch() == epoch {
		t.Error("what was proposed may be chosen still, over what is written now")
	}
	body := binary.BigEndian.AppendUint64(nil, uint64(n.View.Epoch()))
	if _, err := n.freeze.serveFreeze(t.Context(), 1, body); err != nil || !n.isFrozen() {
		t.Fatal(err)
	}
	if _, err := n.freeze.serveThaw(t.Context(), 1, body); err != nil || n.isFrozen() {
		t.Error("it was not taken back")
	}
}

// Two members that add nodes each have the promise. When one gives it back, the other still has
// it.
func TestAFreezeEndsWhenAllGiveItBack(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	body := binary.BigEndian.AppendUint64(nil, uint64(n.View.Epoch()))
	for _, from := range []ring.NodeID{1, 2} {
		if _, err := n.freeze.serveFreeze(t.Context(), from, body); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.freeze.serveThaw(t.Context(), 1, body); err != nil || !n.isFrozen() {
		t.Error("one who gave up ended the promise that another goes by", err)
	}
	if _, err := n.freeze.serveThaw(t.Context(), 2, body); err != nil || n.isFrozen() {
		t.Error("it was not taken back", err)
	}
}

// A member does not make a promise for an older ring.
func TestALateFreezeIsRefused(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	body := binary.BigEndian.AppendUint64(nil, uint64(n.View.Epoch()))
	if err := n.adopt(withAnother(t, n)); err != nil {
		t.Fatal(err)
	}
	if _, err := n.freeze.serveFreeze(t.Context(), 1, body); !errors.Is(err, errThawed) {
		t.Fatal(err)
	}
	if _, err := (&freeze{shared: &shared{ring: NewView()}}).serveFreeze(t.Context(), 1, body); !errors.Is(err, errThawed) {
		t.Errorf("a node without a ring: %v", err)
	}
}

// A member that is restarted keeps its promise until the ring has a successor.
func TestAFreezeOutlivesTheProcess(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	disk := n.Dir.FS
	epoch := n.View.Epoch()
	body := binary.BigEndian.AppendUint64(nil, uint64(epoch))
	if _, err := n.freeze.serveFreeze(t.Context(), 1, body); err != nil {
		t.Fatal(err)
	}
	n.stop()
	n = openOn(t, disk)
	if frozen := n.isFrozen(); !frozen && n.View.Epoch() == epoch { // its time may be over, and then the epoch is another first
		t.Fatal("it takes writes, and the change that was asked for may be chosen")
	}
	soon(t, "the node to take writes again", func() bool { return !n.isFrozen() })
	if n.View.Epoch() == epoch {
		t.Error("what was proposed may be chosen still, over what is written now")
	}
	n.stop()
	if n = openOn(t, disk); n.isFrozen() {
		t.Error("a promise that has ended is kept")
	}
}

// A ring of a later generation ends the promise, whatever its epoch.
func TestAFreezeEndsWithTheGeneration(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	old := n.View.Load()
	for range 3 {
		next, err := ring.Renew(n.View.Load())
		if err == nil {
			err = n.adopt(next)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.freeze.serveFreeze(t.Context(), 1, binary.BigEndian.AppendUint64(nil, uint64(n.View.Epoch()))); err != nil {
		t.Fatal(err)
	}
	forced, _, err := ring.Recover(old, []ring.NodeID{n.ID.Node})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.adopt(forced); err != nil || n.View.Epoch() >= old.Epoch+3 || n.isFrozen() {
		t.Fatalf("epoch %d, frozen %v: %v", n.View.Epoch(), n.isFrozen(), err)
	}
	if _, err := n.freeze.serveFreeze(t.Context(), 1, binary.BigEndian.AppendUint64(nil, uint64(n.View.Epoch()))); !errors.Is(err, errThawed) {
		t.Fatalf("promised by the ring of another generation: %v", err)
	}
}

// A promise lasts longer for a node that is still there, which may wait for slow members.
func TestAFreezeWaitsForANodeThatIsThere(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	for _, c := range []struct {
		by   ring.NodeID
		age  time.Duration
		over bool
	}{
		{1, freezeFor / 2, false}, {1, freezeFor, true},
		{n.ID.Node, 2 * freezeFor, false}, {n.ID.Node, freezeLongest, true},
	} {
		f := &freeze{shared: n.shared, asked: map[ring.NodeID]bool{c.by: true}, renewed: time.Now().Add(-c.age)}
		if f.isOver() != c.over {
			t.Errorf("%+v", c)
		}
	}
}
