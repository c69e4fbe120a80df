package cluster

import (
	"context"
	"errors"

	"kvstore/cluster/call"
	"kvstore/cluster/ring"
)

// greetingsSince is the first protocol version with call.Greet.
const greetingsSince = 9

var errNoGreetings = errors.New("the node does not answer as a Sentinel")

// AnswerGreetings sets the function that answers Greet. The cluster interprets neither side.
func (n *Node) AnswerGreetings(answer func([]byte) ([]byte, error)) { n.greeted.Store(&answer) }

// Greet sends a greeting of package sentinel to a member, and returns its answer.
func (n *Node) Greet(ctx context.Context, id ring.NodeID, greeting []byte) ([]byte, error) {
	if !n.AllSpeak(greetingsSince) {
		return nil, errNoGreetings
	}
	return n.calls.Ask(ctx, id, call.Greet, greeting)
}

func (n *Node) serveGreeting(_ context.Context, _ ring.NodeID, greeting []byte) ([]byte, error) {
	if answer := n.greeted.Load(); answer != nil {
		return (*answer)(greeting)
	}
	return nil, errNoGreetings
}
