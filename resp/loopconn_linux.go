package resp

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"kvstore/resp/listen"
	"kvstore/storage/pieces"
)

// loopConn is a client connection on an event loop.
type loopConn struct {
	loop          *eventLoop
	fd            int
	session       Session
	local, remote net.Addr
	probing       sync.Mutex  // held by Probe, and while closed is set: the descriptor's number is reused afterwards
	tls           *listen.TLS // nil for plain TCP
	records       []byte      // encrypted replies that the socket did not accept; they precede unsent

	unsent        []byte // replies that the socket did not accept at once; unsent[:sent] has been sent since
	sent          int
	adopted       bool   // unsent is the end of a buffer of SendAndKeep
	epollMask     uint32 // the events that epoll reports
	touched       bool   // in loop.touched
	inHolding     bool   // in loop.holding
	mayHold       bool   // the last Seal called Hold, which returned true
	inWithTimeout bool   // in loop.withTimeout
	unwatched     bool   // epoll does not have the socket
	paused        bool
	hungUp        bool // epoll has reported the close, which may wait behind input
	inputClosed   bool // the client has closed its half of the connection
	broken        bool // replies no longer reach the client; see Session.Broken
	closing       bool // Close was called
	lastFlushed   bool // Close was called, and no reply is left outside unsent
	dropsInput    bool // the server has closed its half; see Session.HasInterrupted
	closed        bool
	writeErr      error     // the error of the last write
	lastProgress  time.Time // the last progress, from which the timeout counts
	heldSince     time.Time // since when each Seal has called Hold
}

func (c *loopConn) descriptor() int { return c.fd }

func (c *loopConn) open() {
	c.epollMask = epollInput
	c.session = c.loop.events.Open(c)
	if c.tls != nil {
		c.receive(nil) // what has arrived with the handshake
	}
}

func (c *loopConn) LocalAddr() net.Addr     { return c.local }
func (c *loopConn) RemoteAddr() net.Addr    { return c.remote }
func (c *loopConn) Pending() int            { return len(c.records) + len(c.unsent) - c.sent }
func (c *loopConn) Post(w Work)             { c.loop.post(w) }
func (c *loopConn) PostIn(b *Batch, w Work) { c.loop.postIn(b, w) }
func (c *loopConn) Abort()                  { c.loop.post((*abortConn)(c)) }

// abortConn is the Work that closes a loopConn on its loop.
type abortConn loopConn

func (w *abortConn) Run() { (*loopConn)(w).end(nil) }

func (c *loopConn) Touch() {
	if !c.touched {
		c.touched = true
		c.loop.touched = append(c.loop.touched, c)
	}
}

func (c *loopConn) Hold() bool {
	if c.closing || c.inputClosed {
		return false
	}
	now := time.Now()
	if c.heldSince.IsZero() {
		c.heldSince = now
		if !c.inHolding {
			c.inHolding = true
			c.loop.holding = append(c.loop.holding, c)
		}
	}
	c.mayHold = now.Sub(c.heldSince) < maxHold
	return c.mayHold
}

// ready handles the events that epoll has reported.
func (c *loopConn) ready(events uint32) {
	c.hungUp = events&unix.EPOLLRDHUP != 0
	if events&unix.EPOLLOUT != 0 {
		c.sendUnsent()
	}
	switch {
	case c.closed:
	case c.epollMask&unix.EPOLLIN != 0 && events&(unix.EPOLLIN|unix.EPOLLHUP|unix.EPOLLERR) != 0:
		c.read()
	case events&(unix.EPOLLHUP|unix.EPOLLERR) != 0: // epoll always reports these two
		c.breakOff(c.socketError())
	}
}

// breakOff notes that the socket takes no more replies. The kernel still has the input that has arrived.
func (c *loopConn) breakOff(err error) {
	if c.closed || c.broken {
		return
	}
	c.broken, c.writeErr, c.unsent, c.records, c.sent = true, err, nil, nil, 0
	c.updateEpollMask()
	c.session.Broken()
}

// socketError returns the pending error of a socket.
func (c *loopConn) socketError() error {
	if c.writeErr != nil {
		return c.writeErr
	}
	code, err := unix.GetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_ERROR)
	switch {
	case err != nil:
		return os.NewSyscallError("getsockopt", err)
	case code != 0:
		return os.NewSyscallError("read", unix.Errno(code))
	}
	return io.EOF
}

func (c *loopConn) read() {
	limit := c.loop.clientLimit
	limit = min(limit, cmp.Or(c.session.MaxRead(), limit))
	n, err := c.loop.read(c.fd, limit)
	switch {
	case n > 0 && c.dropsInput:
		c.lastProgress = time.Now()
	case n > 0:
		if c.closing && c.session.HasInterrupted() { // the client reads only when it has sent all
			c.lastProgress = time.Now()
		}
		c.receive(c.loop.buffer[:n])
	case err == unix.EAGAIN || err == unix.EINTR:
	case err != nil:
		if c.breakOff(os.NewSyscallError("read", err)); !c.closed {
			c.endInput()
		}
	default:
		c.endInput()
	}
}

// receive passes input to the session. No complete record stays behind, because epoll would not report it.
func (c *loopConn) receive(in []byte) {
	in, err := c.loop.decrypt(c.tls, in)
	if len(in) > 0 {
		c.session.Receive(in)
		c.Touch()
	}
	if err == io.EOF {
		c.endInput()
	} else if err != nil {
		c.end(err)
	}
}

// endInput notes the end of the input. The client may have closed only its half and still read replies.
func (c *loopConn) endInput() {
	c.inputClosed = true
	c.updateEpollMask()
	c.startTimeout()
	c.session.Ended()
	c.Touch()
}

// updateEpollMask updates the events that epoll reports.
func (c *loopConn) updateEpollMask() {
	var wanted uint32
	if (!c.paused || c.dropsInput) && !c.inputClosed {
		wanted = epollInput
	}
	if c.Pending() > 0 {
		wanted |= unix.EPOLLOUT
	}
	op := unix.EPOLL_CTL_MOD
	switch isUnwanted := c.broken && wanted == 0; { // epoll would report a broken socket in every turn
	case c.closed, isUnwanted && c.unwatched:
		return
	case isUnwanted:
		op, c.unwatched = unix.EPOLL_CTL_DEL, true
	case c.unwatched:
		op, c.unwatched = unix.EPOLL_CTL_ADD, false
	case wanted == c.epollMask:
		return
	}
	c.epollMask = wanted
	if c.loop.epollCtl(op, c.fd, wanted) != nil { // only adding can fail, if the kernel lacks memory
		c.Abort()
	}
}

func (c *loopConn) Pause() {
	c.paused = true
	c.updateEpollMask()
}

func (c *loopConn) Resume() {
	c.paused = false
	c.updateEpollMask()
}

func (c *loopConn) Send(b []byte)        { c.send(b, false) }
func (c *loopConn) SendAndKeep(b []byte) { c.send(b, true) }

func (c *loopConn) send(b []byte, mayKeep bool) {
	if c.closed || c.writeErr != nil {
		return
	}
	if c.Pending() == 0 {
		if c.inputClosed { // a reply counts as progress
			c.lastProgress = time.Now()
		}
		if b = b[c.write(b):]; len(b)+len(c.records) == 0 || c.writeErr != nil {
			return
		}
		if c.closing || c.inputClosed {
			c.startTimeout()
		}
	}
	if mayKeep && c.sent == len(c.unsent) {
		c.unsent, c.sent, c.adopted = b, 0, true
	} else {
		c.unsent = pieces.Append(c.unsent, b)
	}
	c.updateEpollMask()
}

// maxEncrypted bounds what is encrypted before the socket has accepted it.
const maxEncrypted = 64 << 10

// write writes b without blocking and returns how many bytes it has taken.
func (c *loopConn) write(b []byte) (taken int) {
	if c.tls == nil {
		return c.writeSocket(b)
	}
	if c.records = c.records[c.writeSocket(c.records):]; len(c.records) == 0 {
		c.records = nil
	}
	for e := c.loop; taken < len(b) && len(c.records) == 0 && c.writeErr == nil; {
		piece := b[taken:min(len(b), taken+maxEncrypted)]
		taken += len(piece)
		e.encrypted, c.writeErr = c.tls.Encrypt(e.encrypted[:0], piece)
		c.records = bytes.Clone(e.encrypted[c.writeSocket(e.encrypted):])
	}
	return taken
}

// writeSocket returns how many bytes the socket accepted.
func (c *loopConn) writeSocket(b []byte) (taken int) {
	for taken < len(b) {
		n, err := writeNow(c.fd, b[taken:])
		switch {
		case n > 0:
			taken += n
		case err == unix.EINTR:
		case err == unix.EAGAIN:
			return taken
		default:
			c.writeErr = os.NewSyscallError("write", err)
			return taken
		}
	}
	return taken
}

// maxKeptUnsent is the largest capacity of an emptied unsent buffer that is kept for reuse.
const maxKeptUnsent = 64 << 10

// sendUnsent continues to send the unsent replies.
func (c *loopConn) sendUnsent() {
	n := c.write(c.unsent[c.sent:])
	c.loop.bytesMoved += n
	if c.writeErr != nil {
		c.breakOff(c.writeErr)
		return
	}
	if n > 0 {
		c.sent, c.lastProgress = c.sent+n, time.Now()
	}
	if c.Pending() > 0 {
		return
	}
	if c.unsent, c.sent = c.unsent[:0], 0; cap(c.unsent) > maxKeptUnsent || c.adopted {
		c.unsent, c.adopted = nil, false
	}
	c.updateEpollMask()
	if c.lastFlushed {
		c.finish()
	} else {
		c.session.Drained()
	}
}

// startTimeout starts the timeout that closes the connection when it makes no progress.
func (c *loopConn) startTimeout() {
	c.lastProgress = time.Now()
	if !c.inWithTimeout {
		c.inWithTimeout = true
		c.loop.withTimeout = append(c.loop.withTimeout, c)
	}
}

// checkTimeout reports whether the connection still has a timeout. It closes a connection whose
// timeout has expired.
func (c *loopConn) checkTimeout(now time.Time) bool {
	switch {
	case c.closed, c.Pending() == 0 && !c.inputClosed && !c.dropsInput:
		c.inWithTimeout = false
	case now.Sub(c.lastProgress) <= c.loop.linger:
		return true
	case c.Pending() == 0 && c.session.IsWorking():
		c.lastProgress = now
		return true
	case c.Pending() == 0: // the client has closed the connection, and its last commands take too long
		c.end(io.EOF)
	default:
		c.end(ErrStuck)
	}
	return false
}

func (c *loopConn) Close() {
	if c.closing = true; c.Pending() > 0 {
		c.startTimeout()
	}
	c.Touch()
}

func (c *loopConn) seal() {
	c.touched, c.mayHold = false, false
	if !c.closed {
		c.session.Seal()
	}
	if !c.mayHold {
		c.heldSince = time.Time{}
	}
}

func (c *loopConn) flush() {
	if c.closed {
		return
	}
	c.session.Flush()
	c.lastFlushed = c.closing && !c.touched
	if c.writeErr != nil {
		c.breakOff(c.writeErr)
	}
	if c.lastFlushed && c.Pending() == 0 {
		c.finish()
	}
}

// finish closes the connection after its last reply.
func (c *loopConn) finish() {
	if reason := c.closeReason(); reason != nil || !c.session.HasInterrupted() {
		c.end(reason)
	} else if !c.dropsInput {
		c.sayGoodbye()
		c.dropsInput = true
		_ = unix.Shutdown(c.fd, unix.SHUT_WR) // the next read reports a broken socket
		c.updateEpollMask()
		c.startTimeout()
	}
}

// sayGoodbye ends the output of TLS, if that is complete and still open.
func (c *loopConn) sayGoodbye() {
	if c.tls != nil && c.Pending() == 0 && !c.dropsInput {
		c.writeSocket(c.tls.Goodbye())
	}
}

// closeReason returns the argument for Session.Closed once all replies are sent or a write has
// failed.
func (c *loopConn) closeReason() error {
	if c.writeErr == nil && c.inputClosed {
		return io.EOF
	}
	return c.writeErr
}

// end closes the connection immediately.
func (c *loopConn) end(err error) {
	if c.closed {
		return
	}
	c.probing.Lock()
	c.closed = true
	c.probing.Unlock()
	c.sayGoodbye()
	c.loop.closeFD(c.fd)
	c.unsent, c.records = nil, nil
	c.sent = 0
	c.session.Closed(err)
}
