package ring

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"kvstore/tests/need"
)

// checkDelta checks that a delta restores r, and returns its size.
func checkDelta(t *testing.T, base, r *Ring) int {
	t.Helper()
	var recent Recent
	recent.Add(base)
	delta := recent.Delta(r, base)
	if got, err := DecodeDelta(delta, recent.Find); err != nil || !bytes.Equal(got.Encode(), r.Encode()) {
		t.Fatalf("the delta from epoch %d to %d gives another ring: %v", base.Epoch, r.Epoch, err)
	}
	return len(delta)
}

// randomRings returns the rings of a history, of which many have transfers under way.
func randomRings(t *testing.T, seed uint64) (rings []*Ring) {
	h := &history{T: t, rng: rand.New(rand.NewPCG(seed, 7)), next: 1}
	var members []Member
	for range 2 + seed%12 {
		members = append(members, h.member())
	}
	h.r, _ = mustBuild(t, nil, members, Options{Partitions: 32, N: 3})
	for range 6 {
		h.step()
		h.walk(5)
		rings = append(rings, h.r)
	}
	return rings
}

func TestDeltasBetweenRandomRings(t *testing.T) {
	need.Long(t)
	for seed := range uint64(12) {
		rings := randomRings(t, seed)
		for _, base := range rings {
			for _, r := range rings {
				checkDelta(t, base, r)
			}
		}
	}
}

// The new member shifts the indexes of half of the others.
func TestDeltaOfAJoinDoesNotGrowWithTheRing(t *testing.T) {
	for _, size := range []struct{ members, q int }{{31, 128}, {500, 2048}} {
		members, rng := cluster(size.members+1, 10), rand.New(rand.NewPCG(1, 2))
		for i := range members {
			members[i].ID = NodeID(rng.Uint64() >> 1)
		}
		members[0].ID = 1 << 62
		base, _ := mustBuild(t, nil, members[1:], Options{Partitions: size.q, N: 3})
		base = must(t)(Renew(base))
		r := must(t)(JoinAll(base, members[:1]))
		if got := checkDelta(t, base, r); got > 1000 {
			t.Errorf("%d members: a delta of %d bytes for a ring of %d", size.members, got, len(r.Encode()))
		}
	}
}

func TestRecentForgetsOldRings(t *testing.T) {
	first, _ := mustBuild(t, nil, cluster(9, 3), Options{})
	var recent Recent
	r := first
	for range keepRecent + 1 {
		recent.Add(r)
		r = must(t)(Renew(r))
	}
	if _, err := DecodeDelta(r.Delta(first), recent.Find); !errors.Is(err, ErrNoBase) {
		t.Errorf("a delta from a forgotten ring: %v", err)
	}
	if recent.Add(r); recent.Before(r).Epoch != r.Epoch-1 {
		t.Errorf("epoch %d is before %d", recent.Before(r).Epoch, r.Epoch)
	}
}

// FuzzDelta checks that damage never leads to a third ring.
func FuzzDelta(f *testing.F) {
	base, _ := mustBuild(f, nil, cluster(9, 3), Options{})
	r := must(f)(Renew(base))
	delta := r.Delta(base)
	for i := range delta {
		damaged := bytes.Clone(delta)
		damaged[i] ^= 0x81
		f.Add(damaged)
		f.Add(delta[:i])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := DecodeDelta(b, func(uint64) *Ring { return base })
		if err == nil && got.Hash() != r.Hash() && got.Hash() != base.Hash() {
			t.Errorf("%x gives another ring", b)
		}
	})
}
