// Package guess predicts what the soft primaries of other nodes will reply to the steps of a program.
//
// A step whose reply the program ignores is expected to succeed. Any other step runs on a private copy of this node's
// replica of its key, or of a record that it has fetched, after the earlier writes of the run. The copies take no lock,
// may be out of date, and are never stored or sent. So the caller has to compare each Guess with the real reply before
// the run counts.
//
// One goroutine at a time may use a Guesser.
package guess

import (
	"bytes"
	"slices"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/budget"
	"kvstore/storage/recycle"
)

const (
	// maxHeld bounds the memory of a run's copies. Beyond it the run asks for the replies that it reads.
	maxHeld = 64 << 20
	// copySize is about the memory of a copy without its record.
	copySize = 1 << 10
)

// Guess is the expected result of a step. The zero value expects any reply but an error.
type Guess struct {
	reply        []byte
	found, exact bool
}

// Matches reports whether the real result is as expected.
func (g Guess) Matches(found bool, reply []byte) bool {
	if g.exact {
		return found == g.found && bytes.Equal(reply, g.reply)
	}
	return !op.IsError(reply)
}

// IsExact reports whether the guess comes from a replica, so that a later one may be better.
func (g Guess) IsExact() bool { return g.exact }

// Size returns the bytes of the expected reply.
func (g Guess) Size() int { return len(g.reply) }

// Guesser guesses for one run after another.
type Guesser struct {
	node   *nodestate.Node
	group  *replica.Group
	to     replicate.Target
	cmd    replicate.Command
	call   op.Run
	runner replicate.Runner

	view   *quorum.View
	keys   map[ring.Token]key
	copies []*replica.Scratch // the elements behind the length are reused
	held   int
}

// key is what a run has done with a key. Most are only written, and never need a copy.
type key struct {
	copy    *replica.Scratch
	fetched []byte // the record, if this node has no replica; see Fetch
	behind  []byte // encoded steps that the copy lacks
	unknown bool   // no copy can follow the soft primary any more
}

// New returns a guesser on the replicas of a node.
func New(node *nodestate.Node, replicas *replicate.Coordinator) *Guesser {
	g := &Guesser{node: node, group: node.Options.Replica.NewGroup(), keys: make(map[ring.Token]key)}
	g.runner.Init(replicas, &g.to, &g.cmd, &g.call)
	return g
}

// Begin begins a run.
func (g *Guesser) Begin(v *quorum.View) { g.view = v }

// End ends a run, and reports whether the memory of the guesser is worth keeping.
func (g *Guesser) End() (small bool) {
	small = g.held+cap(g.call.Out) <= op.Large && !slices.ContainsFunc(g.copies, (*replica.Scratch).Oversized)
	clear(g.keys)
	g.runner.Reset()
	g.copies, g.held, g.cmd = g.copies[:0], 0, replicate.Command{}
	return small
}

// Guess gives a step its likely result, if the step allows that. It has to see all steps on a key, each with its
// message.AppendStep. After false the step is unchanged.
func (g *Guesser) Guess(s *op.Step, token ring.Token, encoded []byte) (guess Guess, ok bool) {
	k := g.keys[token]
	defer func() { g.keys[token] = k }()
	if len(encoded) > inflight.MaxKept || g.held > maxHeld {
		k = key{unknown: true}
	}
	switch {
	case k.unknown:
	case s.Needs == op.LikelyReply && (k.fetched != nil || g.hasReplica(token)):
		if k.unknown = g.predict(&k, s, token) != nil; !k.unknown {
			s.Out, s.Found = recycle.Append(s.Out, g.call.Out), g.call.Exists
			return Guess{reply: bytes.Clone(g.call.Out), found: s.Found, exact: true}, true
		}
	case !s.Op.Write:
	case s.Needs == op.OnlySuccess, s.Needs == op.LikelyReply:
		k.behind, g.held = append(k.behind, encoded...), g.held+len(encoded)
	default:
		k.unknown = true
	}
	return Guess{}, s.Needs == op.OnlySuccess
}

// Pass takes the place of Guess for a step that needs no guess.
func (g *Guesser) Pass(s *op.Step, token ring.Token, encoded []byte) {
	if !s.Op.Write {
		return
	}
	k := g.keys[token]
	if isSmall := len(encoded) <= inflight.MaxKept && g.held <= maxHeld; isSmall && s.Needs == op.LikelyReply {
		k.behind, g.held = append(k.behind, encoded...), g.held+len(encoded)
	} else {
		k.unknown = true
	}
	g.keys[token] = k
}

// hasReplica reports whether this node has a key.
func (g *Guesser) hasReplica(token ring.Token) bool {
	p := g.view.Ring.PartitionOf(token)
	return g.view.Local[p] >= 0 && g.node.Owner.Lacks(p) == 0
}

// predict runs a step on the copy of its key, and leaves the result in call.
func (g *Guesser) predict(k *key, s *op.Step, token ring.Token) error {
	g.to.Aim(g.view, replica.Key{Token: token, DB: s.DB, Name: s.Key}, op.Levels{})
	if k.copy == nil {
		if len(g.copies) == 0 {
			g.cmd = replicate.Command{Began: time.Now(), Kept: true, Reserve: reserve}
		}
		k.copy = inflight.AppendReused(&g.copies)
		if _, err := g.group.Load(k.copy, g.to.Key, true); err != nil {
			return err
		}
		if g.held += copySize + len(k.copy.Stored()); len(k.fetched) > 0 {
			if err := k.copy.Object.Decode(k.fetched); err != nil {
				return err
			}
		}
	}
	for steps := codec.NewReader(k.behind); steps.More(); {
		earlier := message.ReadStep(&steps, g.node.Options.Ops)
		if steps.Failed() {
			return message.ErrConflict
		}
		if err := g.run(k.copy, earlier); err != nil {
			return err
		}
	}
	k.behind = nil
	return g.run(k.copy, s)
}

// reserve refuses large replies. A round trip costs less than making them twice.
func reserve(bytes int) error {
	if bytes > op.Large {
		return budget.ErrTooLarge
	}
	return budget.TryReserve(bytes)
}

// run runs a step on a copy.
func (g *Guesser) run(on *replica.Scratch, s *op.Step) error {
	defer s.EndTiming(s.StartTiming(&on.Object, len(on.Stored())))
	g.cmd.Op, g.cmd.Args, g.cmd.Proto = s.Op, s.Args, s.Proto
	if err := g.runner.Run(on, &on.Object); err != nil || g.call.Does() == op.NoEffect {
		return err
	}
	value := g.call.NewValue()
	*value, g.held = bytes.Clone(*value), g.held+inflight.SizeOf(*value, s.Args)
	err := g.runner.MakeEvent(&on.Object)
	if err == nil && s.Op.After != nil {
		s.Op.After(&g.call.Call)
	}
	return err
}
