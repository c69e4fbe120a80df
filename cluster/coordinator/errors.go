package coordinator

import (
	"errors"
	"fmt"

	"kvstore/cluster/hlc"
	"kvstore/cluster/replica"
	"kvstore/cluster/term"
	"kvstore/cluster/version"
	"kvstore/cluster/wire"
)

// Errors that a request ends with. After ErrTimeout the outcome of a write is unknown. After the
// others nothing was written.
var (
	// ErrNoQuorum: too few replicas of the key can be reached for the level. The request was
	// refused before anything was sent or written.
	ErrNoQuorum = errors.New("too few replicas are reachable")
	// ErrTimeout: too few replicas acknowledged the request in time. Its outcome is unknown.
	ErrTimeout = errors.New("not enough replicas answered in time, the outcome is unknown")
	// ErrOverloaded: a queue is full. Nothing was written.
	ErrOverloaded = errors.New("a queue is full")
	// ErrLevel: the level needs more replicas than the key has.
	ErrLevel = errors.New("the level asks for more replicas than a key has")
	// ErrFull: the disk of the soft primary is full. Nothing was written.
	ErrFull = errors.New("the disk is full")
	// ErrShortage: the soft primary has too few file descriptors or too little memory for writes at
	// present. Nothing was written.
	ErrShortage = errors.New("the node is short of file descriptors or memory")
	// ErrReadOnly: the disk of the soft primary has failed to flush. The node refuses writes until
	// it is restarted.
	ErrReadOnly = errors.New("writes are refused after a failed flush to disk")
	// ErrSlow: the disk of the soft primary has not stored the next bound of the clock in time.
	// Nothing was written.
	ErrSlow = errors.New("the disk is slow, writes are refused until it has caught up")
	// ErrCorrupt: the stored record of the key is damaged.
	ErrCorrupt = errors.New("the stored record is damaged")
	// ErrNotReady: the node is not a member of a ring, or not yet.
	ErrNotReady = errors.New("the node is not part of a ring yet")
	// ErrTooManySiblings: clients have made too many concurrent values of the key.
	ErrTooManySiblings = errors.New("the key has too many siblings")
)

// errExpired is the ErrTimeout of a request whose deadline is over, or whose sender may have given up.
// Nothing was done.
var errExpired = fmt.Errorf("the request has waited too long: %w", ErrTimeout)

// statusOf returns the status that stands for an error in a message.
func statusOf(err error) wire.Status {
	switch {
	case err == nil:
		return wire.OK
	case errors.Is(err, errExpired):
		return wire.Expired
	case errors.Is(err, ErrTimeout):
		return wire.Timeout
	case errors.Is(err, ErrNoQuorum):
		return wire.NoQuorum
	case errors.Is(err, ErrOverloaded):
		return wire.Overloaded
	case errors.Is(err, ErrFull):
		return wire.Full
	case errors.Is(err, term.ErrSuperseded):
		return wire.Superseded
	case errors.Is(err, errMoved):
		return wire.WrongEpoch
	case errors.Is(err, ErrNotReady):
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
		return ErrTimeout
	case wire.NoQuorum:
		return ErrNoQuorum
	case wire.Overloaded:
		return ErrOverloaded
	case wire.Full:
		return ErrFull
	case wire.WrongEpoch, wire.NotReplica:
		return ErrNotReady
	}
	text := string(m.Body)
	if m.Status == wire.Refused {
		return &RemoteError{"another node refuses this one's messages: " + text}
	}
	for _, known := range [...]error{ErrReadOnly, ErrSlow, ErrShortage, ErrTooManySiblings, ErrLevel, ErrCorrupt, ErrContended, ErrTxnTooLarge, ErrTooLarge, ErrOldMember} {
		if len(text) >= len(known.Error()) && text[:len(known.Error())] == known.Error() {
			return known
		}
	}
	return &RemoteError{text}
}

// sendError returns the error that ends a request whose first message could not be sent.
func (c *Coordinator) sendError(err error) error {
	if c.o.Overloaded != nil && errors.Is(err, c.o.Overloaded) {
		return ErrOverloaded
	}
	return ErrNoQuorum
}

// storeError translates errors of the local replica into errors of this package. Others are
// returned unchanged.
func storeError(err error) error {
	switch {
	case errors.Is(err, replica.ErrBusy):
		return ErrOverloaded
	case errors.Is(err, hlc.ErrReserving):
		return ErrSlow
	case errors.Is(err, replica.ErrLate):
		return errExpired
	case errors.Is(err, replica.ErrFrozen):
		return ErrNotReady
	case errors.Is(err, version.ErrTooManySiblings):
		return ErrTooManySiblings
	case errors.Is(err, version.ErrCorrupt):
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}
