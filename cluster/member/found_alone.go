package member

import (
	"errors"
	"fmt"
	"net"
	"time"

	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
)

// ErrExpected says that a node without data and without seeds is at the address of a member of a cluster that runs.
var ErrExpected = errors.New("a cluster expects one of its members at this address")

// noteCall implements rpc.Options.Sought.
func (f *founder) noteCall(by net.Addr) {
	host, _, _ := net.SplitHostPort(by.String()) // the host only serves the error's text
	select {
	case f.calledFrom <- host:
	default:
	}
}

// alone founds a cluster of this node. The first node of a cluster needs no seeds, so with a new disk it looks like
// the first node of a new one. Only the calls of the old members tell the two apart.
func (f *founder) alone() error {
	if f.o.ListenFirst > 0 {
		select {
		case host := <-f.calledFrom:
			return fmt.Errorf("%w, and calls from %s", ErrExpected, host)
		case <-time.After(f.o.ListenFirst):
		}
	}
	return f.foundRing(datadir.Random64(), []ring.Member{memberOf(f.meta())})
}
