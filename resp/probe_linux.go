package resp

import "golang.org/x/sys/unix"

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
