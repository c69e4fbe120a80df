package sim

import (
	"strings"
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

func dotAt(n uint64) vclock.Dot { return vclock.Dot{Node: 7, Time: hlc.Timestamp(n)} }

// violatedInvariants returns the names of the violated invariants.
func violatedInvariants(r *Result) string {
	var all []string
	for _, v := range r.Verify() {
		all = append(all, v.Invariant)
	}
	return strings.Join(all, " ")
}

// TestVerifyReportsHistoryViolations changes a history in which b replaced a, so that it violates
// one invariant at a time. Verify must report the violation.
func TestVerifyReportsHistoryViolations(t *testing.T) {
	for _, c := range []struct {
		name, broken string
		change       func(r *Result)
	}{
		{"an acknowledged write is lost", "acknowledged", func(r *Result) {
			w := r.Dots[dotAt(2)]
			w.Over = nil
			r.Dots[dotAt(2)] = w
		}},
		{"the replacing version is lost too", "acknowledged", func(r *Result) {
			w := r.Dots[dotAt(2)]
			w.Over = nil
			r.Dots[dotAt(2)] = w
			r.Dots[dotAt(1)] = Written{Key: "k", Kind: vclock.String, Payload: "a", Op: 0}
			r.Dots[dotAt(9)] = Written{Key: "k", Kind: vclock.String, Payload: "lost", Op: -1, Over: []vclock.Dot{dotAt(1)}}
		}},
		{"an acknowledged deletion was undone", "resurrected", func(r *Result) {
			r.History = append(r.History, withID(written("del", "", 5, 6, Reply{Text: "1"}), 2))
			r.Dots[dotAt(3)] = Written{Key: "k", Kind: vclock.Tombstone, Op: 2, Over: []vclock.Dot{dotAt(2)}}
			r.Stored = map[vclock.Dot]bool{dotAt(3): true}
		}},
		{"a read of a value that was never written", "written", func(r *Result) { r.History = append(r.History, withID(get("z", 5, 6), 2)) }},
		{"a read before the write", "written", func(r *Result) { r.History = append(r.History, withID(get("b", 0, 1), 2)) }},
		{"a read after the deadline", "expired", func(r *Result) {
			w := r.Dots[dotAt(2)]
			w.Deadline = 1
			r.Dots[dotAt(2)] = w
			r.Began = time.UnixMilli(10)
			r.History = append(r.History, withID(get("b", 5, 6), 2))
		}},
		{"a context replaced what it had not seen", "context", func(r *Result) { r.History[1].Command = "vset" }},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, _, _ := heldResult(t)
			r.Config.Keys[0].Check = Kept
			if got := violatedInvariants(r); got != "" {
				t.Fatalf("before: %s", got)
			}
			c.change(r)
			if got := violatedInvariants(r); !strings.Contains(got, c.broken) {
				t.Errorf("violated: %q, want %s", got, c.broken)
			}
		})
	}
}

// TestCheckFindsReplacedSibling checks an object with two siblings, one of which had replaced the
// other.
func TestCheckFindsReplacedSibling(t *testing.T) {
	r, _, _ := heldResult(t)
	o := &vclock.Object{Siblings: []vclock.Sibling{
		{Dot: dotAt(1), Kind: vclock.String, Value: []byte("a")}, {Dot: dotAt(2), Kind: vclock.String, Value: []byte("b")},
	}}
	if v := r.Dots.check("k", o, false); v == nil || v.Invariant != "siblings" {
		t.Errorf("found %v", v)
	}
}

// TestInspectionInvariants checks the invariants that compare two inspections of the disks.
func TestInspectionInvariants(t *testing.T) {
	var o vclock.Object
	write := func(n uint64, s vclock.Sibling) *vclock.Object {
		if _, err := o.Update(dotAt(n), nil, s); err != nil {
			t.Fatal(err)
		}
		return o.Clone()
	}
	value := write(1, vclock.Sibling{Kind: vclock.String, Value: []byte("a")})
	deleted := write(2, vclock.Sibling{Kind: vclock.Tombstone})
	anew := write(3, vclock.Sibling{Kind: vclock.String, Value: []byte("c")})
	dots := versions{
		dotAt(1): {Key: "k", Kind: vclock.String, Payload: "a", Op: 0},
		dotAt(2): {Key: "k", Kind: vclock.Tombstone, Op: 1, Over: []vclock.Dot{dotAt(1)}},
		dotAt(3): {Key: "k", Kind: vclock.String, Payload: "c", Op: 2, Over: []vclock.Dot{dotAt(2)}},
	}
	two, _, err := ring.Build(nil, []ring.Member{{ID: 1, Name: "n0", Weight: 1}, {ID: 2, Name: "n1", Weight: 1}}, ring.Options{ClusterID: 1, Partitions: 16, N: 2})
	if err != nil {
		t.Fatal(err)
	}
	one, _, err := ring.Recover(two, []ring.NodeID{1})
	if err != nil {
		t.Fatal(err)
	}
	type held = [2]*vclock.Object
	for _, c := range []struct {
		name, broken string
		before, now  held
		owed, dead   bool // n0 holds a hint for n1; n1 was declared dead
	}{
		{"nothing happens", "", held{value, value}, held{value, value}, false, false},
		{"a tombstone is collected everywhere", "", held{deleted, deleted}, held{nil, nil}, false, false},
		{"it is collected too early", "collected", held{deleted, value}, held{nil, value}, false, false},
		{"a dead machine has not seen it", "", held{deleted, value}, held{nil, value}, false, true},
		{"a hint is delivered", "", held{anew, nil}, held{anew, anew}, true, false},
		{"a hint is lost", "hints", held{anew, nil}, held{anew, nil}, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := &World{c: Config{Members: 2}, newest: two, dots: dots, began: time.Now()}
			if c.dead {
				w.newest = one
			}
			look := func(at int64, held held) *inspection {
				s := &inspection{at: time.Unix(at, 0), dropped: make([]uint64, 2), starts: make([]int, 2), hints: make([][]hintKey, 2)}
				for _, o := range held {
					objects, encoded := map[string]*vclock.Object{}, map[string][]byte{}
					if o != nil {
						objects["k"], encoded["k"] = o, o.Append(nil)
					}
					s.objects, s.encoded = append(s.objects, objects), append(s.encoded, encoded)
				}
				return s
			}
			for i := range 2 {
				w.machines = append(w.machines, &machine{w: w, index: i, nodeID: ring.NodeID(i + 1)})
			}
			w.holders = map[string][]int{"k": {0, 1}}
			before, now := look(60, c.before), look(120, c.now)
			if c.owed {
				before.hints[0] = []hintKey{{2, "k"}}
			}
			w.inspected = before
			w.checkCollected(before, now)
			w.checkDelivered(before, now)
			got := ""
			for _, v := range w.failures {
				got += v.Invariant
			}
			if got != c.broken {
				t.Errorf("violated: %q, want %q", got, c.broken)
			}
		})
	}
}
