package linear

import (
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// Machine is a specification of all keys together, whose state is out of reach, such as a real server. It runs
// operations in an order, from its first state. It returns the reply that it wants for the last one, which is
// Op.Reply if it agrees. Orders of the same operations that end in the same state must allow the same replies
// afterwards.
type Machine func(order []*Op) (want, state string)

// Mismatch is the reply at which the longest possible order of a history ends.
type Mismatch struct {
	Op   *Op
	Want string
}

func (m *Mismatch) Error() string {
	return fmt.Sprintf("no order explains the reply of client %d: %.300s, want %.300s", m.Op.Client, m.Op.Reply, m.Want)
}

// run is a state of a Machine, and an order that leads there.
type run struct {
	order []*Op
	state string
}

// CheckOn searches for an order of a history that is consistent with real time and Op.After, and in which a machine
// gives every reply. A refused operation never takes effect, and one with an unknown outcome at any time after its call, or
// never. CheckOn returns nil, a *Mismatch, or ErrUndecided once its time is over.
func CheckOn(m Machine, history []*Op, within time.Duration) error {
	var operations []porcupine.Operation
	for _, o := range history {
		if o.unknown() {
			operations = append(operations, porcupine.Operation{Input: o, Call: int64(o.Call), Return: int64(never)})
		} else if o.Outcome != Refused {
			operations = append(operations, porcupine.Operation{Input: o, Call: int64(o.Call), Return: int64(o.Return)})
		}
	}
	var deepest *Mismatch
	depth, end, seed := 0, time.Now().Add(within), maphash.MakeSeed()
	// The search ends by itself, because the machine must be idle when CheckOn returns.
	found := porcupine.CheckOperations(porcupine.Model{
		Init:  func() any { return run{} },
		Equal: func(a, b any) bool { return a.(run).state == b.(run).state },
		Hash:  func(s any) uint64 { return maphash.String(seed, s.(run).state) },
		Step: func(s, in, _ any) (bool, any) {
			o := in.(*Op)
			isEarly := o.After != nil && !slices.Contains(s.(run).order, o.After)
			if isEarly || time.Now().After(end) {
				return false, s
			}
			order := append(slices.Clip(s.(run).order), o)
			want, state := m(order)
			fits := o.unknown() || want == o.Reply
			if !fits && len(order) > depth {
				deepest, depth = &Mismatch{o, want}, len(order)
			}
			return fits, run{order, state}
		},
	}, operations)
	switch {
	case found:
		return nil
	case time.Now().After(end):
		return ErrUndecided
	}
	return deepest
}
