package vclock

import (
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"kvstore/cluster/vclock/hlc"
)

var histories = flag.Uint64("histories", 100, "random histories of the tests of Rules")

// fact is an event as the naive model keeps it, for ever and with all that it has seen.
type fact struct {
	kind     Kind
	number   int64 // the value of a SET, or the delta of an increment
	deadline int64
	isTimer  bool
	saw      map[Dot]bool
}

// side is an object, and the events that it has received.
type side struct {
	o    *Object
	seen map[Dot]bool
}

// world has nodes that write one key, and messages that arrive late, twice or never.
type world struct {
	*testing.T
	rng      *rand.Rand
	rules    Rules
	facts    map[Dot]fact
	names    []Incarnation
	nodes    []side
	messages []side
	now      hlc.Timestamp
}

func newWorld(t *testing.T, seed uint64, rules Rules) *world {
	w := &world{T: t, rng: rand.New(rand.NewPCG(seed, 5)), rules: rules, facts: map[Dot]fact{}}
	for i := range 2 + seed%3 {
		w.names, w.nodes = append(w.names, Incarnation(i+1)), append(w.nodes, side{new(Object), map[Dot]bool{}})
	}
	return w
}

func (w *world) event(node int, f fact, apply func(o *Object, dot Dot) (int, error)) {
	w.now++
	n, dot := w.nodes[node], Dot{w.names[node], w.now}
	if _, err := apply(n.o, dot); err != nil {
		w.Fatal(err)
	}
	f.saw = maps.Clone(n.seen)
	w.facts[dot], n.seen[dot] = f, true
}

func (w *world) increment(node int) {
	f := fact{kind: Counter, number: int64(w.rng.IntN(2000) - 500)}
	w.event(node, f, func(o *Object, dot Dot) (int, error) {
		if v := o.Value(0, nil); v.Exists {
			return w.rules.Increment(o, dot, f.number, v.Deadline, false)
		}
		return w.rules.Put(o, dot, nil, Sibling{Kind: Counter, Delta: f.number}, false)
	})
}

func (w *world) reset(node int) {
	f := fact{kind: Tombstone}
	if w.rng.IntN(2) == 0 {
		f = fact{kind: String, number: int64(w.rng.IntN(9))}
	}
	w.event(node, f, func(o *Object, dot Dot) (int, error) {
		return w.rules.Put(o, dot, nil, Sibling{Kind: f.kind, Value: strconv.AppendInt(nil, f.number, 10)}, false)
	})
}

func (w *world) receive(node int, m side) {
	w.nodes[node].o = merged(w.nodes[node].o, m.o)
	maps.Copy(w.nodes[node].seen, m.seen)
}

// gossip sends the object of a node, or delivers one to it.
func (w *world) gossip(node int) {
	if n := w.nodes[node]; len(w.messages) == 0 || w.rng.IntN(2) == 0 {
		var sent Object
		if err := sent.Decode(n.o.Append(nil)); err != nil || encode(&sent) != encode(n.o) {
			w.Fatalf("%+v does not survive its encoding: %v", n.o, err)
		}
		w.messages = append(w.messages, side{&sent, maps.Clone(n.seen)})
		return
	}
	w.receive(node, w.messages[max(0, len(w.messages)-1-w.rng.IntN(8))])
}

// settle makes the nodes equal and moves the horizon. Some then collect a tombstone, and others keep it.
func (w *world) settle() {
	for i := range 2 * len(w.nodes) {
		w.receive((i+1)%len(w.nodes), w.nodes[i%len(w.nodes)])
	}
	w.messages, w.rules.Horizon = nil, w.now
	for _, n := range w.nodes {
		if kind, _ := n.o.Front(); kind == Tombstone && len(n.o.Siblings) == 1 && w.rng.IntN(2) == 0 {
			n.o.Reset()
		}
	}
}

// standing returns the events of a side that match, and that no event of a kind has seen, oldest first.
func (w *world) standing(s side, matches, replaces func(fact) bool) (dots []Dot) {
	replaced := map[Dot]bool{}
	for d := range s.seen {
		if replaces(w.facts[d]) {
			maps.Copy(replaced, w.facts[d].saw)
		}
	}
	for d := range s.seen {
		if matches(w.facts[d]) && !replaced[d] {
			dots = append(dots, d)
		}
	}
	slices.SortFunc(dots, Dot.Compare)
	return dots
}

func (w *world) checkLaws() {
	a, b, c := w.nodes[0].o, w.nodes[1].o, w.nodes[len(w.nodes)-1].o
	if len(w.messages) > 0 {
		c = w.messages[w.rng.IntN(len(w.messages))].o
	}
	ab := merged(a, b)
	if encode(ab) != encode(merged(b, a)) || encode(merged(ab, b)) != encode(ab) || encode(merged(ab, c)) != encode(merged(a, merged(b, c))) {
		w.Fatalf("the merge of %+v, %+v and %+v depends on order or number", a, b, c)
	}
	if _, kind, deadline, err := PeekNewest(ab.Append(nil)); !ab.Empty() {
		if v := ab.Value(0, nil); err != nil || v.Exists != (kind != Tombstone) || v.Deadline != deadline {
			w.Fatalf("%+v is %+v, and a peek says %v until %d: %v", ab, v, kind, deadline, err)
		}
	}
}

// A counter is its last reset, plus the increments that no reset has seen.
func TestCountersEqualTheirModel(t *testing.T) {
	subtracted := 0
	for seed := range *histories {
		w := newWorld(t, seed, Rules{Sums: true, Distant: seed%2 == 0})
		for step := range 80 {
			node := w.rng.IntN(len(w.nodes))
			switch n := w.rng.IntN(40); {
			case n < 12:
				w.increment(node)
			case n < 17:
				w.reset(node)
			case n == 17:
				w.names[node] += 10
			case n == 18:
				w.settle()
			default:
				w.gossip(node)
			}
			isReset := func(f fact) bool { return f.kind != Counter }
			var want, naive int64
			o := w.nodes[node].o
			if base, _ := counted(o); base != nil && base.Kind == String {
				want = w.facts[base.Dot].number
				if resets := w.standing(w.nodes[node], isReset, isReset); !slices.Contains(resets, base.Dot) {
					t.Fatalf("seed %d, step %d: counts from %v, which is none of %v", seed, step, base.Dot, resets)
				}
			}
			naive = want
			for _, d := range w.standing(w.nodes[node], func(f fact) bool { return !isReset(f) }, isReset) {
				want += w.facts[d].number
			}
			if got, _ := ParseInt(o.Value(0, nil).Data); got != want {
				t.Fatalf("seed %d, step %d: %d, want %d, in %+v", seed, step, got, want, o)
			}
			for _, s := range o.Siblings {
				naive += s.Delta
			}
			if w.checkLaws(); naive != want {
				subtracted++
			}
		}
		w.settle()
		w.reset(0)
		w.settle()
		if w.reset(0); w.nodes[0].o.HasNotes() {
			t.Fatalf("seed %d: notes outlast the horizon: %+v", seed, w.nodes[0].o.Newest().Past)
		}
	}
	if subtracted == 0 {
		t.Fatal("no counter has continued a spent sum")
	}
}

func counted(o *Object) (*Sibling, int64) {
	if o.Empty() {
		return nil, 0
	}
	return o.Counted()
}

// Of the deadlines that no other one has seen, the latest holds. A write that keeps a deadline changes nothing,
// except that it makes one of several.
func TestDeadlinesEqualTheirModel(t *testing.T) {
	const soonest = 1 << 40
	for seed := range *histories {
		w := newWorld(t, seed, Rules{Sums: true, Distant: true})
		isTimer := func(f fact) bool { return f.isTimer }
		write := func(node int, sets bool) {
			deadline := soonest + w.rng.Int64N(1000)
			if !sets {
				deadline = w.nodes[node].o.Value(0, nil).Deadline
			}
			f := fact{deadline: deadline, isTimer: sets || len(w.standing(w.nodes[node], isTimer, isTimer)) > 1}
			w.event(node, f, func(o *Object, dot Dot) (int, error) {
				switch {
				case seed/3%2 == 0:
					return w.rules.Increment(o, dot, 1, deadline, sets)
				case sets && w.rng.IntN(2) == 0:
					return w.rules.Expire(o, dot, nil, deadline)
				}
				return w.rules.Put(o, dot, nil, Sibling{Kind: String, Deadline: deadline}, sets)
			})
		}
		write(0, true)
		w.settle()
		for step := range 80 {
			node := w.rng.IntN(len(w.nodes))
			if n := w.rng.IntN(8); n < 3 {
				write(node, n == 0)
			} else {
				w.gossip(node)
			}
			var want int64
			for _, d := range w.standing(w.nodes[node], isTimer, isTimer) {
				want = max(want, w.facts[d].deadline)
			}
			if got := w.nodes[node].o.Value(0, nil).Deadline; got != want {
				t.Fatalf("seed %d, step %d: deadline %d, want %d", seed, step, got-soonest, want-soonest)
			}
			w.checkLaws()
		}
	}
}

// Without a horizon, and with a new incarnation for each write, the notes of an event stay bounded.
func TestNotesAreBounded(t *testing.T) {
	o, rules := new(Object), Rules{Sums: true, Distant: true}
	for i := range hlc.Timestamp(300) {
		dot := Dot{Incarnation(i + 1), i + 1}
		_, err := rules.Put(o, dot, nil, Sibling{Kind: Counter, Delta: 1, Deadline: 1 << 40}, true)
		if p := o.Newest().past(); err != nil || len(p.Spent) != min(int(i), MaxEntries) || len(p.Timers) != min(int(i), maxTimers) {
			t.Fatalf("write %d notes %d sums and %d timers: %v", i, len(p.Spent), len(p.Timers), err)
		}
	}
}

// A write that learns late of a counter notes it under the same dot. All replicas must prefer that version.
func TestSpendWinsEveryMerge(t *testing.T) {
	rules, west, east := Rules{Sums: true}, new(Object), new(Object)
	_, _ = rules.Put(west, Dot{1, 1}, nil, Sibling{Kind: Counter, Delta: 1000}, false)
	_, _ = rules.Put(east, Dot{2, 2}, nil, Sibling{Kind: String, Value: []byte("0")}, false)
	amended := merged(east, west)
	amended.Spend(Dot{2, 2}, west.Newest())
	amended.Siblings = amended.Siblings[1:]
	_, _ = rules.Increment(west, Dot{1, 3}, 1, 0, false)
	first, second := merged(east, west), merged(amended, west)
	if got := merged(first, second).Value(0, nil).Int; got != 1 || first.Covers(second) || !second.Covers(first) {
		t.Errorf("the merge is %d; the first version is %v the second", got, first.Compare(second))
	}
}

// Until the upgrade is final, a release without notes reads all that is written.
func TestZeroRulesMakeNoNotes(t *testing.T) {
	w := newWorld(t, 1, Rules{})
	for range 200 {
		node := w.rng.IntN(len(w.nodes))
		[]func(int){w.increment, w.reset, w.gossip}[w.rng.IntN(3)](node)
		if w.nodes[node].o.HasNotes() {
			t.Fatalf("%+v has notes", w.nodes[node].o)
		}
	}
}

// notedObjects returns a counter with a deadline, the tombstone and the long string of concurrent resets, and a merge.
func notedObjects() []*Object {
	rules, counter := Rules{Sums: true, Distant: true}, new(Object)
	_, _ = rules.Put(counter, Dot{1, 1}, nil, Sibling{Kind: Counter, Delta: 1000, Deadline: 5}, true)
	deleted, set := counter.Clone(), counter.Clone()
	_, _ = rules.Put(deleted, Dot{2, 2}, nil, Sibling{Kind: Tombstone}, false)
	_, _ = rules.Put(set, Dot{3, 3}, nil, Sibling{Kind: String, Value: make([]byte, 4096), Deadline: 7}, true)
	_, _ = rules.Increment(counter, Dot{4, 4}, 1, 9, true)
	return []*Object{counter, deleted, set, merged(merged(counter, deleted), set)}
}

// A write that reads only the outline of a string inherits its notes.
func TestOutlineKeepsNotes(t *testing.T) {
	set, outline := notedObjects()[2], new(Object)
	record := set.Append(nil)
	if !outline.DecodeOutline(BareOutline(record), len(record)) || outline.Newest().Notes.compare(&set.Newest().Notes) != 0 {
		t.Errorf("the outline of %+v is %+v", set.Newest().Notes, outline)
	}
}

func BenchmarkPut(b *testing.B) {
	for name, rules := range map[string]Rules{"zero": {}, "sums": {Sums: true}} {
		b.Run(name, func(b *testing.B) {
			var o Object
			for at := hlc.Timestamp(1); b.Loop(); at++ {
				_, _ = rules.Put(&o, Dot{1, at}, nil, Sibling{Kind: String}, false)
			}
		})
	}
}
