package call

import (
	"errors"
	"fmt"
	"strings"

	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
)

var (
	// ErrLost says that the connection or the node was lost before the answer came.
	ErrLost = errors.New("the connection was lost")
	// ErrMalformed says that a handler, or a caller, cannot decode a body.
	ErrMalformed = errors.New("malformed body of a service")
	// ErrNoRing is the answer of a node that has no ring yet.
	ErrNoRing = errors.New("the node has no ring yet")
	// ErrRefused says that the cluster does not take a node in, and that asking again does not
	// help. Other nodes match the text.
	ErrRefused = errors.New("the cluster refused the node")
)

// Error is the answer of a callee that did not serve a call.
type Error struct {
	Node   string
	Status wire.Status
	Text   string
}

func (e *Error) Error() string {
	if e.Text == "" {
		return fmt.Sprintf("node %s: %s", e.Node, e.Status)
	}
	return fmt.Sprintf("node %s: %s", e.Node, e.Text)
}

// IsAnswer reports whether an error is the answer of a callee, so that the callee was reached.
func IsAnswer(err error) bool {
	_, ok := errors.AsType[*Error](err)
	return ok
}

// Refusal returns the text of a callee that refused a call for good.
func Refusal(err error) (text string, refused bool) {
	if e, ok := errors.AsType[*Error](err); ok && e.Status == wire.Refused {
		return e.Text, true
	}
	return "", false
}

// clockRefusal begins the text that refuses all calls of a node whose clock is ahead. Other nodes
// match it.
const clockRefusal = "the node's clock is ahead of the cluster's, check its time (NTP): "

// clockInDoubt ends that text if the callee's own clock is disputed.
const clockInDoubt = "; but no other node has confirmed ours"

// clockRefusalOf returns the text that refuses a call for an error of hlc.Clock.Observe.
func clockRefusalOf(err error) string {
	if ahead, ok := errors.AsType[*hlc.AheadError](err); ok && ahead.InDoubt {
		return clockRefusal + err.Error() + clockInDoubt
	}
	return clockRefusal + err.Error()
}

// IsProvisional reports whether the text of a refusal comes from a callee that doubts its own clock.
func IsProvisional(refusal string) bool { return strings.HasSuffix(refusal, clockInDoubt) }

// IsClockRefusal reports whether a callee refused a call because this node's clock is ahead.
func IsClockRefusal(err error) bool {
	text, refused := Refusal(err)
	return refused && strings.HasPrefix(text, clockRefusal)
}

// unknownMethod begins the answer of a node whose release does not have a method.
const unknownMethod = "unknown service"
