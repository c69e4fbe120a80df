package resp

import (
	"time"

	"golang.org/x/sys/unix"
)

const (
	pollClosed     = unix.POLLRDHUP
	pollShowsClose = true
	ioctlUnread    = unix.SIOCINQ
)

// Probe implements Prober.
func (c *loopConn) Probe() Peer {
	c.probing.Lock()
	defer c.probing.Unlock()
	if c.closed {
		return Peer{Closed: true}
	}
	p := probe(c.fd)
	p.Opaque = p.Opaque || c.tls != nil
	return p
}

// lateTurn is the age of a poll from which a close may have come since.
const lateTurn = 10 * time.Millisecond

// MayHaveClosed implements CloseHinter.
func (c *loopConn) MayHaveClosed(now time.Time) bool {
	return c.hungUp || now.Sub(c.loop.polledAt) > lateTurn
}

// waitBeforeClose returns Peer.Waited. The segment that closes a connection has an acknowledgement. It is the last
// one, unless the client has had a reply to acknowledge.
func waitBeforeClose(fd int) time.Duration {
	ago, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || ago.Last_data_sent < ago.Last_data_recv || ago.Last_data_recv < ago.Last_ack_recv {
		return 0
	}
	return time.Duration(ago.Last_data_recv-ago.Last_ack_recv) * time.Millisecond
}
