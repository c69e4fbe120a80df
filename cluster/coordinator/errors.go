package coordinator

import (
	"errors"
	"fmt"

	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// errExpired is the ErrTimeout of a request whose deadline is over, or whose sender may have given up.
// Nothing was done.
var errExpired = fmt.Errorf("the request has waited too long: %w", op.ErrTimeout)

// statusOf returns the status that stands for an error in a message.
func statusOf(err error) wire.Status {
	switch {
	case err == nil:
		return wire.OK
	case errors.Is(err, errExpired):
		return wire.Expired
	case errors.Is(err, op.ErrTimeout):
		return wire.Timeout
	case errors.Is(err, op.ErrNoQuorum):
		return wire.NoQuorum
	case errors.Is(err, op.ErrOverloaded):
		return wire.Overloaded
	case errors.Is(err, op.ErrFull):
		return wire.Full
	case errors.Is(err, term.ErrSuperseded):
		return wire.Superseded
	case errors.Is(err, errMoved):
		return wire.WrongEpoch
	case errors.Is(err, op.ErrChanging), errors.Is(err, op.ErrNotReady):
		return wire.NotReplica
	}
	return wire.Failed
}

// RemoteError is an error of another node that has no equivalent in this package.
type RemoteError struct{ Text string }

func (e *RemoteError) Error() string { return e.Text }

// errorOf returns the error that the status of a message stands for.
func errorOf(m *wire.Message) error {
	switch m.Status {
	case wire.OK, wire.Same, wire.Absent, wire.Stale:
		return nil
	case wire.Timeout, wire.Expired:
		return op.ErrTimeout
	case wire.NoQuorum:
		return op.ErrNoQuorum
	case wire.Overloaded:
		return op.ErrOverloaded
	case wire.Full:
		return op.ErrFull
	case wire.WrongEpoch, wire.NotReplica:
		return op.ErrChanging
	}
	text := string(m.Body)
	if m.Status == wire.Refused {
		return &RemoteError{"another node refuses this one's messages: " + text}
	}
	if known := errorNamed(m.Body, false); known != nil {
		return known
	}
	return &RemoteError{text}
}

// SendError returns the error that ends a request whose first message could not be sent.
func (n *nodeState) SendError(err error) error {
	if n.Options.Overloaded != nil && errors.Is(err, n.Options.Overloaded) {
		return op.ErrOverloaded
	}
	return op.ErrNoQuorum
}

// storeError translates errors of the local replica into errors of this package. Others are
// returned unchanged.
func storeError(err error) error {
	switch {
	case errors.Is(err, replica.ErrBusy):
		return op.ErrOverloaded
	case errors.Is(err, hlc.ErrReserving):
		return op.ErrSlow
	case errors.Is(err, replica.ErrLate):
		return errExpired
	case errors.Is(err, replica.ErrFrozen):
		return errMoved
	case errors.Is(err, vclock.ErrTooManySiblings):
		return op.ErrTooManySiblings
	case errors.Is(err, vclock.ErrCorrupt):
		return fmt.Errorf("%w: %w", op.ErrCorrupt, err)
	}
	return err
}
