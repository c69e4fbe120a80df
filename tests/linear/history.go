// Package linear checks the replies to commands on strict keys. The simulator and the tests of real
// clusters share it.
//
// A Workload draws requests, and records their replies as a history of operations. Check searches
// with porcupine for an order of each key's operations in which the specification gives every reply.
// The specification (spec.go) shares no code with the server. It demands:
//
//   - An acknowledged command takes effect between its call and its return.
//   - The acknowledged commands of a client keep their order, except for consecutive reads.
//   - A refused command never takes effect.
//   - A command with an unknown outcome takes effect at most once, and not after it is settled.
//   - A key does not expire before its time to live has passed since its command was sent.
//   - Fencing numbers never fall, and grow with each new value.
//
// CheckOn searches for an order of all operations together, with another server as the specification.
//
// A Workload is safe for concurrent use.
package linear

import (
	"fmt"
	"strings"
	"time"
)

// Outcome is what a client knows about the effect of its command.
type Outcome uint8

const (
	// Abandoned: the client has no reply, and its node may still begin the command.
	Abandoned Outcome = iota
	// TimedOut: the reply was TIMEOUT, or the node has ended. A later write settles the command.
	TimedOut
	// Refused: the command has not taken effect and never will.
	Refused
	// Acknowledged: the command has taken effect.
	Acknowledged
)

// OutcomeOf returns the outcome that a reply stands for. Other errors than those of the cluster count
// as acknowledged, so the specification rejects them.
func OutcomeOf(reply string) Outcome {
	switch class, _, _ := strings.Cut(reply, " "); class {
	case "NOQUORUM", "OVERLOADED", "MISCONF", "CLUSTERDOWN":
		return Refused
	case "TIMEOUT", "CORRUPT":
		return TimedOut
	}
	if strings.HasPrefix(reply, "ERR another node refuses") { // because of the clocks
		return TimedOut
	}
	return Acknowledged
}

// Nil is the text of a null reply.
const Nil = "nil"

// Op is one command on one key.
type Op struct {
	Client       int // less than MaxClients
	Node         string
	Words        []string // name, key and arguments; "fence" stands for VCLOCK FENCE
	Call, Return time.Duration
	Outcome      Outcome
	Reply        string // its text; the items of an array are separated by spaces
	After        *Op    // for CheckOn: an acknowledged operation that comes first, or nil

	of *key // set if a Workload has drawn it
}

// MaxClients limits the clients of a history, so that a state of the search has a fixed size.
const MaxClients = 24

func (o *Op) key() string { return o.Words[1] }

func (o *Op) unknown() bool { return o.Outcome <= TimedOut }

func (o *Op) String() string {
	text := fmt.Sprintf("%9.4f-%9.4f c%-2d %-3s %s: %s", o.Call.Seconds(), o.Return.Seconds(), o.Client, o.Node, strings.Join(o.Words, " "), o.Reply)
	return strings.ReplaceAll(text, padding, "_")
}
