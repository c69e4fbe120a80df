package collection

import (
	"bytes"
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/cluster/vclock"
)

var histories = flag.Uint64("histories", 150, "random histories of TestMergeAgainstHistory")

func decoded(t testing.TB, b []byte) *vclock.Object {
	o := new(vclock.Object)
	if err := o.Decode(b); err != nil && b != nil {
		t.Fatal(err)
	}
	return o
}

func merged(objects ...*vclock.Object) *vclock.Object {
	sum := new(vclock.Object)
	for _, o := range objects {
		before := sum
		sum = new(vclock.Object)
		vclock.Merge(sum, before, o)
	}
	return sum
}

// receive merges a part as a replica does.
func (s *stored) receive(part *vclock.Object) {
	vclock.MergeHeads(&s.o, decoded(s, s.head), part)
	s.copy.Open(&s.o, Env{Pages: s})
	s.copy.Merge(part.Collection.Elements, 0)
	s.save()
}

// whole returns the key as an object without pages.
func (s *stored) whole() *vclock.Object {
	part, _ := s.open().Read([]Range{{}})
	return merged(decoded(s, part))
}

// values returns the names of the living values by their dots.
func values(t testing.TB, o *vclock.Object) map[vclock.Dot]string {
	found := make(map[vclock.Dot]string)
	for rest := o.Collection.Elements; len(rest) > 0; {
		var key, object []byte
		key, object, rest = rest.Cut()
		for _, s := range decoded(t, object).Siblings {
			if s.Kind != vclock.Tombstone {
				found[s.Dot] = string(nameOf(key))
			}
		}
	}
	return found
}

// history is the naive model: a value lives until a command that has seen it replaces or removes it.
// A command on a field has seen the values of the field that its replica holds. DEL has seen all
// events of a node up to the last one that its replica knows.
type history struct {
	living map[vclock.Dot]string
	parts  []*vclock.Object
}

func (h *history) command(r *rand.Rand, s *stored, size int) {
	name, before := string(rune('a'+r.IntN(8))), s.whole()
	held := values(s, before)
	seen := func(d vclock.Dot, _ string) bool { return held[d] == name }
	s.run(vclock.TypeHash, func(c *Copy) {
		switch n := r.IntN(20); {
		case n == 0:
			c.Clear()
			seen = func(d vclock.Dot, _ string) bool { return before.Context.Covers(d) }
		case n < 8 && c.Remove([]byte(name)):
		default:
			c.Put([]byte(name), make([]byte, size))
			h.living[vclock.Dot{Node: s.node, Time: s.now}] = name
		}
	})
	maps.DeleteFunc(h.living, seen)
	h.parts = append(h.parts, decoded(s, s.copy.AppendPart(nil)))
}

// Three replicas write while their parts are lost, repeated and reordered.
func TestMergeAgainstHistory(t *testing.T) {
	for seed := range *histories {
		r, h := rand.New(rand.NewPCG(seed, 1)), history{living: make(map[vclock.Dot]string)}
		replicas := []*stored{newStored(t), newStored(t), newStored(t)}
		replicas[1].node, replicas[2].node = 2, 3
		for range 40 {
			h.command(r, replicas[r.IntN(1+int(seed%3))], 400*int(seed%2))
			for range r.IntN(4) {
				replicas[r.IntN(3)].receive(h.parts[max(0, len(h.parts)-1-r.IntN(6))])
			}
		}
		a, b, c := replicas[0].whole(), replicas[1].whole(), replicas[2].whole()
		if ab := merged(a, b); !bytes.Equal(ab.Append(nil), merged(b, a).Append(nil)) || !bytes.Equal(ab.Append(nil), merged(ab, ab).Append(nil)) {
			t.Fatalf("seed %d: the merge is not commutative, or not idempotent", seed)
		}
		results := map[string]*vclock.Object{"(a b) c": merged(a, b, c), "a (b c)": merged(a, merged(b, c)), "all parts": merged(h.parts...)}
		for _, part := range slices.Backward(h.parts) {
			replicas[0].receive(part)
		}
		results["pages"] = replicas[0].whole()
		for how, o := range results {
			if got := values(t, o); !maps.Equal(got, h.living) {
				t.Fatalf("seed %d, %s:\n got %v\nwant %v", seed, how, got, h.living)
			}
		}
	}
}

// A replica that has missed the new value of a field must keep the old one.
func TestRemovalClearsNoReplacedValue(t *testing.T) {
	a, b := newStored(t), newStored(t)
	a.run(vclock.TypeHash, func(c *Copy) {
		for i := range 200 {
			c.Put(number(i), nil)
		}
	})
	b.receive(a.whole())
	a.run(vclock.TypeHash, func(c *Copy) { c.Put(number(0), []byte("missed")) })
	a.run(vclock.TypeHash, func(c *Copy) { c.Remove(number(1)) })
	b.receive(decoded(t, a.copy.AppendPart(nil)))
	if n := len(values(t, b.whole())); n != 199 {
		t.Errorf("%d fields are left, want 199", n)
	}
}

// Any object that decodes has one encoding, and can be merged.
func FuzzPart(f *testing.F) {
	s := newStored(f)
	for _, n := range []int{3, 50} {
		s.fillSorted(n)
		s.run(vclock.TypeSortedSet, func(c *Copy) { c.AddScore(number(1), 1); c.Remove(number(2)); c.Expire(2e12) })
		f.Add(s.copy.AppendPart(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var part vclock.Object
		if part.Decode(b) != nil {
			return
		}
		if again := part.Append(nil); !bytes.Equal(again, b) {
			t.Fatalf("%x encodes as %x", b, again)
		}
		merged(&part, &part)
		_ = Try(func() { newStored(t).receive(&part) })
	})
}
