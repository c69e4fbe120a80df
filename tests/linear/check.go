package linear

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// Bounds are the guarantees that depend on clocks. A zero bound is not checked.
type Bounds struct {
	// Settle: a write that begins this long after a TIMEOUT, and is acknowledged, settles it.
	Settle time.Duration
	// Linger: a key is gone this long after its time to live has ended.
	Linger time.Duration
}

// ErrUndecided reports that the search for an order took too long.
var ErrUndecided = errors.New("linearizability is not decided")

const (
	// patience limits the CPU time of one search.
	patience = time.Minute
	// never is later than every time of a history.
	never = time.Duration(1) << 60
	// resolution is the unit of deadlines, by which a key can expire early.
	resolution = time.Millisecond
)

// Check checks a history, in which the operations of each client are in the order of their sending.
// It reports the first key that breaks the specification.
func Check(history []*Op, b Bounds) (undecided error) {
	keys := make(map[string][]*Op)
	for _, o := range history {
		keys[o.key()] = append(keys[o.key()], o)
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		switch b.search(keys[key], never) {
		case porcupine.Illegal:
			return b.explain(keys[key])
		case porcupine.Unknown:
			undecided = fmt.Errorf("key %s: %w after %v", key, ErrUndecided, patience)
		}
	}
	return undecided
}

// explain names the first reply that no order explains, and lists the operations before it.
func (b Bounds) explain(ops []*Op) error {
	const listed = 40
	byReturn := slices.SortedFunc(slices.Values(ops), func(a, b *Op) int { return cmp.Compare(a.Return, b.Return) })
	i := sort.Search(len(ops)-1, func(i int) bool { return b.search(ops, byReturn[i].Return) == porcupine.Illegal })
	from, wrong := byReturn[max(0, i-listed)].Return, byReturn[i]
	var text strings.Builder
	for _, o := range ops {
		if o.Call <= wrong.Return && (o.Return >= from || o.unknown()) {
			fmt.Fprintf(&text, "\n%.150s", o)
		}
	}
	return fmt.Errorf("key %s is not linearizable at %v; its operations until then:%s", wrong.key(), wrong, &text)
}

// state is a key after some of its operations.
type state struct {
	content
	expired time.Duration // the key has expired at this time or later, so no further command ended before
	written time.Duration // the latest call of an acknowledged write

	fence      int64 // the latest fencing number that was read
	fenceValue string

	writes [MaxClients]uint16 // how many acknowledged writes of each client have run
}

// step is an operation in the search.
type step struct {
	*Op
	known   bool          // the reply has to match
	after   uint16        // acknowledged writes that its client had sent before
	settled time.Duration // without a reply: it has no effect after a write that began later than this
}

// search looks for an order that explains the replies up to a time.
func (b Bounds) search(ops []*Op, until time.Duration) porcupine.CheckResult {
	// The last step settles all operations that are left.
	history := []porcupine.Operation{{Input: &step{}, Call: int64(never), Return: int64(never)}}
	var writes [MaxClients]uint16
	for _, o := range ops {
		s := &step{Op: o, known: o.Outcome == Acknowledged && o.Return <= until, after: writes[o.Client], settled: never - 1}
		if o.Outcome == Refused || o.Call > until || !s.known && (reads(o.Words[0]) || o.Words[0] == "getex") {
			continue
		}
		end := o.Return
		if !s.known {
			if o.Outcome == TimedOut && b.Settle > 0 {
				s.settled = o.Return + b.Settle
			}
			end = firstWrite(ops, s.settled, until)
		} else if !reads(o.Words[0]) {
			writes[o.Client]++
		}
		history = append(history, porcupine.Operation{Input: s, Call: int64(o.Call), Return: int64(end)})
	}
	seed := maphash.MakeSeed()
	model := porcupine.NondeterministicModel{
		Init: func() []any { return []any{state{}} },
		Hash: func(s any) uint64 { return maphash.String(seed, s.(state).value) },
		Step: func(s, in, _ any) []any { return b.next(s.(state), in.(*step)) },
	}
	return Search(model.ToModel(), history, patience)
}

// firstWrite returns the earliest return of an acknowledged write that lies between two times.
func firstWrite(ops []*Op, from, until time.Duration) time.Duration {
	end := never
	for _, o := range ops {
		if o.Call > from && o.Return <= until && o.wrote() {
			end = min(end, o.Return)
		}
	}
	return end
}

// next returns the states after a step: with an expiry before it, and without.
func (b Bounds) next(s state, do *step) (states []any) {
	switch {
	case do.Op == nil:
		return []any{state{written: never}}
	case !do.known && s.written > do.settled:
		return []any{s}
	}
	l := s.lease
	if overdue := l != nil && b.Linger > 0 && !l.unknown() && do.Call > l.Return+l.ttl()+b.Linger; !overdue {
		if next, ok := s.after(do); ok {
			states = append(states, next)
		}
	}
	if l != nil {
		s.content, s.expired = content{}, max(s.expired, l.Call+l.ttl()-resolution)
		if next, ok := s.after(do); ok {
			states = append(states, next)
		}
	}
	return states
}

// after runs a step, and reports whether it is possible in this state.
func (s state) after(do *step) (state, bool) {
	if do.known && (do.Return < s.expired || s.writes[do.Client] != do.after) {
		return s, false
	}
	before := s.content
	reply := s.run(do.Op)
	switch name := do.Words[0]; {
	case !do.known: // Without an effect it waits until it is settled, which keeps the search small.
		return s, s.content != before
	case name == "fence" && reply != Nil:
		return s.afterFence(do.Reply)
	case !reads(name):
		s.writes[do.Client]++
	}
	if do.wrote() {
		s.written = max(s.written, do.Call)
	}
	return s, reply == do.Reply
}

// afterFence checks the reply of VCLOCK FENCE for a key that exists.
func (s state) afterFence(reply string) (state, bool) {
	value, digits, _ := strings.Cut(reply, " ")
	n, err := strconv.ParseInt(digits, 10, 64)
	ok := err == nil && value == s.value && (n > s.fence || n == s.fence && value == s.fenceValue)
	s.fence, s.fenceValue = n, value
	return s, ok
}
