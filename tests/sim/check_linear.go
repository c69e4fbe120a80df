package sim

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"kvstore/tests/linear"
)

// register is the state of one key in the models.
type register struct {
	exists bool
	value  string
}

// checkTimeout limits the CPU time of one linearizability check.
const checkTimeout = 20 * time.Second

// CheckRegister checks that GET, SET and DEL on a key are linearizable. It ignores the reply of
// DEL.
func CheckRegister(ops []*Op) error {
	return checkLinearizable(pruneUnseen(ops), func(s register, o *Op) (bool, register) {
		switch o.Command {
		case "set":
			return true, register{true, o.Value}
		case "del":
			return true, register{}
		}
		return s.reads(o.Reply), s
	})
}

// CheckAtomic checks that all commands on a key are linearizable, including their replies.
func CheckAtomic(ops []*Op) error {
	return checkLinearizable(ops, func(s register, o *Op) (bool, register) {
		known := o.Outcome == Acknowledged
		switch o.Command {
		case "set":
			return true, register{true, o.Value}
		case "get":
			return s.reads(o.Reply), s
		case "del":
			return !known || (parseInt(o.Reply) == 1) == s.exists, register{}
		case "getset":
			return !known || s.reads(o.Reply), register{true, o.Value}
		case "setnx":
			next := s
			if !s.exists {
				next = register{true, o.Value}
			}
			return !known || (parseInt(o.Reply) == 1) == !s.exists, next
		case "append":
			next := register{true, s.value + o.Value}
			return !known || parseInt(o.Reply) == int64(len(next.value)), next
		case "incr":
			n := int64(0)
			if s.exists {
				n = parseInt(Reply{Text: s.value})
			}
			next := register{true, fmt.Sprint(n + 1)}
			return !known || parseInt(o.Reply) == n+1, next
		}
		return false, s
	})
}

// reads reports whether a GET in this state returns the reply.
func (s register) reads(r Reply) bool {
	return r.Nil == !s.exists && (r.Nil || r.Text == s.value)
}

// transition applies an operation to a register, and reports whether its reply is possible there.
type transition func(register, *Op) (bool, register)

// checkLinearizable searches for an order in which step accepts all operations.
func checkLinearizable(ops []*Op, step transition) error {
	switch checkUntil(ops, step, Never) {
	case porcupine.Illegal:
		end := firstIllegal(ops, step)
		return fmt.Errorf("key %s: not linearizable: no order explains the replies up to operation %d; operations around it:\n%s",
			ops[0].Key, end.ID, listOps(opsAround(ops, end.Return)))
	case porcupine.Unknown:
		return fmt.Errorf("key %s: linearizability not decided in %v", ops[0].Key, checkTimeout)
	}
	return nil
}

// checkUntil checks the operations with the knowledge available at a logical time.
func checkUntil(ops []*Op, step transition, at int64) porcupine.CheckResult {
	// DELs without an end can take each other's place. So the search tries them only in the order of their calls.
	var openDels []*Op
	type searched struct {
		register
		dels int // of openDels
	}
	model := porcupine.Model{
		Init: func() any { return searched{} },
		Step: func(state, in, ended any) (ok bool, next any) {
			o, s := in.(*Op), state.(searched)
			if !ended.(bool) && o.Command == "del" {
				return o == openDels[s.dels], searched{dels: s.dels + 1}
			}
			if !ended.(bool) {
				unknown := *o
				unknown.Outcome = Unknown
				o = &unknown
			}
			ok, s.register = step(s.register, o)
			return ok, s
		},
	}
	var history []porcupine.Operation
	for _, o := range ops {
		ended := o.Return <= at && o.Outcome == Acknowledged
		if o.Outcome == Refused || !ended && o.reads() || o.Call > at {
			continue
		}
		h := porcupine.Operation{ClientId: o.Client, Input: o, Output: ended, Call: o.Call, Return: Never}
		if ended {
			h.Return = o.Return
		} else if o.Command == "del" {
			openDels = append(openDels, o)
		}
		history = append(history, h)
	}
	slices.SortFunc(openDels, func(a, b *Op) int { return cmp.Compare(a.Call, b.Call) })
	return linear.Search(model, history, checkTimeout)
}

// firstIllegal returns the operation whose reply makes the history illegal.
func firstIllegal(ops []*Op, step transition) *Op {
	byReturn := slices.SortedFunc(slices.Values(ops), func(a, b *Op) int { return cmp.Compare(a.Return, b.Return) })
	i := sort.Search(len(byReturn)-1, func(i int) bool { return checkUntil(ops, step, byReturn[i].Return) == porcupine.Illegal })
	return byReturn[i]
}

// opsAround returns the operations that ran shortly before a logical time, without refused ones.
func opsAround(ops []*Op, at int64) (near []*Op) {
	const calls = 150
	for _, o := range ops {
		if o.Outcome != Refused && o.Call <= at && o.Return >= at-calls {
			near = append(near, o)
		}
	}
	return near
}

// pruneUnseen removes writes with an unknown outcome whose values no operation read. They may have
// taken effect after all others, and would only enlarge the search.
func pruneUnseen(ops []*Op) (kept []*Op) {
	seen := make(map[string]bool)
	for _, o := range ops {
		if o.Outcome == Acknowledged && o.reads() && !o.Reply.Nil {
			seen[o.Reply.Text] = true
		}
	}
	for _, o := range ops {
		if o.Outcome != Unknown || o.Command == "del" || seen[o.Value] {
			kept = append(kept, o)
		}
	}
	return kept
}

// listOps formats operations for reports.
func listOps(ops []*Op) string {
	var b strings.Builder
	for _, o := range ops {
		fmt.Fprintln(&b, o)
	}
	return b.String()
}
