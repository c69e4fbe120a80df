package sim

import (
	"math/rand/v2"
	"strings"
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/tests/need"
)

// written returns an operation for a handwritten history.
func written(command, value string, call, ret int64, reply Reply) *Op {
	return &Op{Command: command, Key: "k", Value: value, Call: call, Return: ret, Outcome: Acknowledged, Reply: reply}
}

func set(value string, call, ret int64) *Op {
	return written("set", value, call, ret, Reply{Text: "OK"})
}

func get(value string, call, ret int64) *Op {
	return written("get", "", call, ret, Reply{Nil: value == "", Text: value})
}

func withID(o *Op, id int) *Op {
	o.ID = id
	return o
}

// unknown changes the outcome of an operation to unknown.
func unknown(o *Op) *Op {
	o.Outcome, o.Return = Unknown, Never
	return o
}

func refused(o *Op) *Op {
	o.Outcome = Refused
	return o
}

func TestCheckRegister(t *testing.T) {
	for _, c := range []struct {
		name  string
		ops   []*Op
		legal bool
		fresh bool
	}{
		{"one after another", []*Op{set("a", 1, 2), get("a", 3, 4), set("b", 5, 6), get("b", 7, 8)}, true, true},
		{"a read of the past", []*Op{set("a", 1, 2), set("b", 3, 4), get("a", 5, 6)}, false, false},
		{"nothing after a write", []*Op{set("a", 1, 2), get("", 3, 4)}, false, false},
		{"a read beside a write", []*Op{set("a", 1, 2), set("b", 3, 6), get("a", 4, 5)}, true, true},
		{"a read that goes back", []*Op{set("a", 1, 2), set("b", 3, 10), get("b", 4, 5), get("a", 6, 7)}, false, true},
		{"an unknown write, seen late", []*Op{unknown(set("a", 1, 0)), set("b", 2, 3), get("b", 4, 5), get("a", 6, 7)}, true, true},
		{"an unknown write, seen and gone", []*Op{unknown(set("a", 1, 0)), set("b", 2, 3), get("a", 4, 5), get("b", 6, 7)}, false, true},
		{"a value that was never written", []*Op{set("a", 1, 2), get("z", 3, 4)}, false, false},
		{"a refused write, seen", []*Op{set("a", 1, 2), refused(set("b", 3, 4)), get("b", 5, 6)}, false, true},
		{"an unknown deletion", []*Op{set("a", 1, 2), unknown(written("del", "", 3, 0, Reply{})), get("a", 4, 5), get("", 6, 7)}, true, false},
		{"a deletion undone", []*Op{set("a", 1, 2), written("del", "", 3, 4, Reply{}), get("", 5, 6), get("a", 7, 8)}, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if err := CheckRegister(c.ops); (err == nil) != c.legal {
				t.Errorf("as a register: %v", err)
			}
			if strings.Contains(c.name, "delet") {
				return // CheckFresh supports only registers without deletions
			}
			if err := CheckFresh(c.ops, c.ops); (err == nil) != c.fresh {
				t.Errorf("fresh: %v", err)
			}
		})
	}
}

func TestCheckAtomic(t *testing.T) {
	text := func(s string) Reply { return Reply{Text: s} }
	for _, c := range []struct {
		name  string
		ops   []*Op
		legal bool
	}{
		{"increments", []*Op{written("incr", "", 1, 4, text("2")), written("incr", "", 2, 3, text("1")), get("2", 5, 6)}, true},
		{"a lost increment", []*Op{written("incr", "", 1, 2, text("1")), written("incr", "", 3, 4, text("1"))}, false},
		{"one winner", []*Op{written("setnx", "a", 1, 4, text("1")), written("setnx", "b", 2, 3, text("0")), get("a", 5, 6)}, true},
		{"two winners", []*Op{written("setnx", "a", 1, 4, text("1")), written("setnx", "b", 2, 3, text("1"))}, false},
		{"no winner", []*Op{written("setnx", "a", 1, 2, text("0"))}, false},
		{"appends", []*Op{written("append", "a;", 1, 2, text("2")), written("append", "b;", 3, 4, text("4")), get("a;b;", 5, 6)}, true},
		{"a lost append", []*Op{written("append", "a;", 1, 2, text("2")), written("append", "b;", 3, 4, text("2"))}, false},
		{"an exchange", []*Op{set("a", 1, 2), written("getset", "b", 3, 4, text("a")), get("b", 5, 6)}, true},
		{"an exchange of what is gone", []*Op{set("a", 1, 2), set("c", 3, 4), written("getset", "b", 5, 6, text("a"))}, false},
		{"a deletion counted", []*Op{written("del", "", 1, 2, text("0")), set("a", 3, 4), written("del", "", 5, 6, text("1"))}, true},
		{"a deletion miscounted", []*Op{set("a", 1, 2), written("del", "", 3, 4, text("0"))}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if err := CheckAtomic(c.ops); (err == nil) != c.legal {
				t.Error(err)
			}
		})
	}
}

// heldResult returns a result in which two machines hold key k. Value a has dot 1; value b has dot
// 2 and covers it.
func heldResult(t *testing.T) (r *Result, old, current []byte) {
	t.Helper()
	dot := func(n uint64) vclock.Dot { return vclock.Dot{Node: 7, Time: hlc.Timestamp(n)} }
	var o vclock.Object
	write := func(n uint64, value string) []byte {
		if _, err := o.Update(dot(n), nil, vclock.Sibling{Kind: vclock.String, Value: []byte(value)}); err != nil {
			t.Fatal(err)
		}
		return o.Append(nil)
	}
	old, current = write(1, "a"), write(2, "b")
	return &Result{
		Config:   Config{Keys: []KeySpec{{Name: "k", Check: Linear}}},
		History:  []*Op{withID(set("a", 1, 2), 0), withID(set("b", 3, 4), 1)},
		Dots:     map[vclock.Dot]Written{dot(1): {Key: "k", Kind: vclock.String, Payload: "a", Op: 0}, dot(2): {Key: "k", Kind: vclock.String, Payload: "b", Op: 1, Over: []vclock.Dot{dot(1)}}},
		Disks:    []map[string][]byte{{"k": current}, {"k": current}, {}},
		Replicas: map[string][]int{"k": {0, 1}},
	}, old, current
}

func TestVerifyReportsDiskViolations(t *testing.T) {
	for _, c := range []struct {
		name, broken string
		change       func(r *Result, old, current []byte)
	}{
		{"all is well", "", func(*Result, []byte, []byte) {}},
		{"a replica is behind", "converged", func(r *Result, old, _ []byte) { r.Disks[1]["k"] = old }},
		{"a replica has nothing", "converged", func(r *Result, _, _ []byte) { delete(r.Disks[1], "k") }},
		{"another machine holds it", "converged", func(r *Result, _, current []byte) { r.Disks[2]["k"] = current }},
		{"all are behind", "acknowledged", func(r *Result, old, _ []byte) { r.Disks[0]["k"], r.Disks[1]["k"] = old, old }},
		{"all is lost", "acknowledged", func(r *Result, _, _ []byte) { delete(r.Disks[0], "k"); delete(r.Disks[1], "k") }},
		{"a refused value is made", "refused", func(r *Result, _, _ []byte) {
			r.History[0].Outcome, r.Stored = Refused, map[vclock.Dot]bool{{Node: 7, Time: 1}: true}
		}},
		{"a dot that was never issued", "dots", func(r *Result, _, _ []byte) { delete(r.Dots, vclock.Dot{Node: 7, Time: 2}) }},
		{"a dot of something else", "dots", func(r *Result, _, _ []byte) {
			r.Dots[vclock.Dot{Node: 7, Time: 2}] = Written{Key: "k", Kind: vclock.String, Payload: "c"}
		}},
		{"a machine does not start", "available", func(r *Result, _, _ []byte) { r.Failures = append(r.Failures, Violation{"available", ""}) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, old, current := heldResult(t)
			c.change(r, old, current)
			var broken []string
			for _, v := range r.Verify() {
				broken = append(broken, v.Invariant)
			}
			if got := strings.Join(broken, " "); !strings.Contains(got, c.broken) || (c.broken == "") != (got == "") {
				t.Errorf("violated: %q, want %q", got, c.broken)
			}
		})
	}
}

func TestCheckCounted(t *testing.T) {
	var o vclock.Object
	if _, err := (vclock.Rules{}).Increment(&o, vclock.Dot{Node: 7, Time: 1}, 3, 0, true); err != nil {
		t.Fatal(err)
	}
	incr := func() *Op { return written("incr", "", 1, 2, Reply{Text: "1"}) }
	for _, c := range []struct {
		name  string
		ops   []*Op
		legal bool
	}{
		{"all there", []*Op{incr(), incr(), incr()}, true},
		{"one unknown", []*Op{incr(), incr(), unknown(incr())}, true},
		{"one lost", []*Op{incr(), incr(), incr(), incr()}, false},
		{"one twice", []*Op{incr(), incr(), refused(incr())}, false},
	} {
		r := &Result{History: c.ops, Disks: []map[string][]byte{{"k": o.Append(nil)}}, Replicas: map[string][]int{"k": {0}}}
		if err := r.CheckCounted("k"); (err == nil) != c.legal {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// TestNonIntersectingLevelsAreNotLinearizable declares keys with R=1 and W=1 linearizable. The
// checks must find a violation.
func TestNonIntersectingLevelsAreNotLinearizable(t *testing.T) {
	need.Long(t)
	for seed := uint64(7); seed < 107; seed += 10 {
		c := FromSeed(seed)
		for i := range c.Keys {
			c.Keys[i] = KeySpec{Name: "q" + c.Keys[i].Name, Commands: []string{"set", "get"}, R: oneReplica, W: oneReplica, Check: Linear}
		}
		c.Faults, c.MessageFaults = []Fault{Split, Isolate}, MessageFaults{Late: 0.05, Drop: 0.05}
		c.Plan = drawPlan(&c, rand.New(rand.NewPCG(seed, 5)))
		for _, v := range simulate(t, c).Verify() {
			if v.Invariant == "linearizable" {
				return
			}
		}
	}
	t.Error("R=1 W=1 passed as linearizable")
}
