//go:build !linux

package resp

import (
	"errors"
	"net"
	"time"
)

// Loops is a set of event loops. This system has no implementation.
type Loops struct{}

// NewLoops returns nil, because this system has no event loops.
func NewLoops(int) (*Loops, error) { return nil, nil }

// Len returns 1: all connections count as one loop.
func (l *Loops) Len() int { return 1 }

// BusyFor returns 0.
func (l *Loops) BusyFor() time.Duration { return 0 }

// Close does nothing.
func (l *Loops) Close() {}

// Watch always fails. Callers must not use it on a nil Loops.
func (l *Loops) Watch(nc net.Conn, _ Stream) error {
	return errors.Join(errors.ErrUnsupported, nc.Close())
}

// newEngine returns the portable engine, because this system has no epoll.
func newEngine(o Options, events Events, lobby *lobby) (engine, error) {
	return newPortable(o, events, lobby), nil
}
