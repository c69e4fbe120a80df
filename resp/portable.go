package resp

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"kvstore/storage/pieces"
)

// portable runs connections on package net, with two goroutines each. One goroutine reads; the
// other writes and runs posted work. It serves all connections where event loops do not exist.
// Each connection has a turn of its own.
type portable struct {
	events Events
	lobby  *lobby
	linger time.Duration // Options.Linger

	mu     sync.Mutex
	conns  map[*portableConn]struct{} // guarded by mu
	closed bool                       // guarded by mu
	wg     sync.WaitGroup
}

func newPortable(o Options, events Events, lobby *lobby) *portable {
	return &portable{events: events, lobby: lobby, linger: o.Linger, conns: map[*portableConn]struct{}{}}
}

func (p *portable) adopt(nc net.Conn) error {
	c := &portableConn{socket: nc, nc: nc, linger: p.linger, signal: make(chan struct{}, 1)}
	c.resumed.L = &c.mu
	c.turn.events, c.turn.wake = p.events, c.wakeTurn
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		p.lobby.leave()
		return nc.Close()
	}
	p.conns[c] = struct{}{}
	p.wg.Go(func() {
		isOpen := c.open(p.lobby)
		if p.lobby.leave(); isOpen {
			c.serve()
		}
		p.mu.Lock()
		delete(p.conns, c)
		p.mu.Unlock()
	})
	return nil
}

func (p *portable) close() error {
	p.mu.Lock()
	p.closed = true
	for c := range p.conns {
		c.Abort()
	}
	p.mu.Unlock()
	p.wg.Wait()
	return nil
}

// portableConn is a connection with its own turn. The goroutine that holds mu acts as the event
// loop.
type portableConn struct {
	socket        net.Conn
	nc            net.Conn // the socket, or TLS on it; set before the session is opened
	linger        time.Duration
	writeDeadline atomic.Bool   // Close was called, so writes have a deadline
	isWriting     atomic.Bool   // the writer may be waiting for the socket
	signal        chan struct{} // wakes the writer; sent by wakeWriter, never closed

	mu          sync.Mutex
	resumed     sync.Cond
	turn        turn    // guarded by mu
	session     Session // guarded by mu
	out         []byte  // replies to send
	sending     int     // number of bytes that the writer is sending
	touched     bool
	paused      bool
	broken      bool // see Session.Broken
	closing     bool // Close was called
	lastFlushed bool // Close was called and all replies are in out: close once out is empty
	dropsInput  bool // the server has closed its half; see Session.HasInterrupted
	closed      bool
	reason      error
}

// open makes the handshake and opens the session. It returns false if the client does not speak TLS.
func (c *portableConn) open(l *lobby) bool {
	if l.security.covers(c.socket) {
		t, err := l.handshake(context.Background(), c.socket) // Abort ends it
		if err != nil {
			c.socket.Close()
			return false
		}
		c.nc = t
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.session = c.turn.events.Open(c)
	c.turn.run()
	return true
}

// serve reads until the connection ends.
func (c *portableConn) serve() {
	var writer sync.WaitGroup
	writer.Go(c.write)

	err := c.read()

	c.mu.Lock()
	if (errors.Is(err, io.EOF) || c.breakOff(err)) && !c.closed {
		// The client may have closed only its half of the connection and still read replies.
		var late *time.Timer
		late = time.AfterFunc(c.linger, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			if !c.closed && c.Pending() == 0 && c.session.IsWorking() {
				late.Reset(c.linger)
			} else {
				c.Abort()
			}
		})
		c.session.Ended()
		c.Touch()
		c.turn.run()
		c.mu.Unlock()
		writer.Wait()
		late.Stop()
		c.mu.Lock()
		c.reason = err
	}
	c.nc.Close()
	c.closed = true
	if c.reason != nil {
		err = c.reason
	}
	c.session.Closed(err)
	c.mu.Unlock()
	c.wakeWriter()
	writer.Wait()
}

func (c *portableConn) read() error {
	buffer := make([]byte, portableBuffer)
	for {
		n, err := c.nc.Read(buffer)
		if n > 0 {
			c.receive(buffer[:n])
		}
		if err != nil {
			return err
		}
	}
}

// receive runs one turn with the input of one read.
func (c *portableConn) receive(in []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.paused && !c.closed && !c.dropsInput {
		c.resumed.Wait()
	}
	if c.closed {
		return
	}
	if c.dropsInput {
		c.nc.SetReadDeadline(time.Now().Add(c.linger))
		return
	}
	if c.closing && c.session.HasInterrupted() { // the client reads only when it has sent all
		c.nc.SetWriteDeadline(time.Now().Add(c.linger))
	}
	c.session.Receive(in)
	c.Touch()
	c.turn.run()
}

// write runs turns that other goroutines scheduled, and sends the replies.
func (c *portableConn) write() {
	var spare []byte
	for range c.signal {
		c.mu.Lock()
		if c.turn.scheduled.Load() {
			c.turn.run()
		}
		for len(c.out) > 0 && !c.closed {
			batch := c.out
			c.out, c.sending = spare[:0], len(batch)
			if c.isWriting.Store(true); c.turn.scheduled.Load() {
				c.turn.run()
			}
			c.mu.Unlock()
			err := c.send(batch)
			c.mu.Lock()
			c.isWriting.Store(false)
			c.sending = 0
			if spare = batch; cap(spare) > 8*portableBuffer {
				spare = nil
			}
			if err != nil && !c.breakOff(err) {
				c.end(err)
			} else if len(c.out) == 0 {
				if c.session.Drained(); c.touched {
					c.turn.run()
				}
			}
		}
		done := c.closed
		if c.lastFlushed && len(c.out) == 0 {
			c.finish()
			done = true
		}
		c.mu.Unlock()
		if done {
			return
		}
	}
}

// send writes b in pieces. Once the connection is closing, each piece has a deadline.
func (c *portableConn) send(b []byte) error {
	for len(b) > 0 {
		piece := b[:min(len(b), 8*portableBuffer)]
		if c.writeDeadline.Load() {
			c.nc.SetWriteDeadline(time.Now().Add(c.linger))
		}
		if _, err := c.nc.Write(piece); err != nil {
			if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
				err = ErrStuck
			}
			return err
		}
		b = b[len(piece):]
	}
	return nil
}

// breakOff reports whether an error means only that the client has left, and the session goes on with the input
// that has arrived. The caller holds mu.
func (c *portableConn) breakOff(err error) bool {
	hasLeft := errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
	if hasLeft && !c.broken && !c.closed {
		c.broken, c.out = true, nil
		c.session.Broken()
	}
	return hasLeft && c.broken
}

// finish closes the connection after its last reply. The caller holds mu.
func (c *portableConn) finish() {
	half, hasHalves := c.socket.(interface{ CloseWrite() error })
	if !hasHalves || !c.session.HasInterrupted() || half.CloseWrite() != nil {
		c.end(nil)
		return
	}
	c.dropsInput = true
	c.nc.SetReadDeadline(time.Now().Add(c.linger))
	c.resumed.Broadcast()
}

// end makes both goroutines finish. The caller holds mu.
func (c *portableConn) end(reason error) {
	if c.closed {
		return
	}
	c.closed = true
	if c.reason = reason; reason == nil {
		c.reason = net.ErrClosed
	}
	c.resumed.Broadcast()
	c.nc.Close()
}

// wakeTurn has posted work run. The writer does that, unless it waits for a client that may never read.
func (c *portableConn) wakeTurn() {
	if c.wakeWriter(); c.isWriting.Load() {
		go func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			if !c.closed && c.turn.scheduled.Load() {
				c.turn.run()
			}
		}()
	}
}

func (c *portableConn) wakeWriter() {
	select {
	case c.signal <- struct{}{}:
	default:
	}
}

func (c *portableConn) LocalAddr() net.Addr     { return c.nc.LocalAddr() }
func (c *portableConn) RemoteAddr() net.Addr    { return c.nc.RemoteAddr() }
func (c *portableConn) Pending() int            { return len(c.out) + c.sending }
func (c *portableConn) Post(w Work)             { c.turn.post(w) }
func (c *portableConn) PostIn(b *Batch, w Work) { c.turn.postIn(b, w) }
func (c *portableConn) Pause()                  { c.paused = true }

// Hold returns false, because no timer would release held replies.
func (c *portableConn) Hold() bool { return false }

func (c *portableConn) Touch() {
	if !c.touched {
		c.touched = true
		c.turn.touched = append(c.turn.touched, c)
	}
}

func (c *portableConn) Send(b []byte) {
	if !c.closed && !c.broken {
		c.out = pieces.Append(c.out, b)
		c.wakeWriter()
	}
}

func (c *portableConn) SendAndKeep(b []byte) {
	if c.closed || c.broken || len(c.out) > 0 {
		c.Send(b)
		return
	}
	c.out = b
	c.wakeWriter()
}

func (c *portableConn) Resume() {
	c.paused = false
	c.resumed.Broadcast()
}

func (c *portableConn) Close() {
	c.closing = true
	c.writeDeadline.Store(true)
	c.nc.SetWriteDeadline(time.Now().Add(c.linger))
	c.Touch()
	c.wakeWriter()
}

func (c *portableConn) Abort() {
	c.socket.Close()
	c.turn.post(abortPortable{c})
}

// abortPortable is the Work that ends a connection whose reader is paused.
type abortPortable struct{ c *portableConn }

func (w abortPortable) Run() { w.c.end(nil) }

func (c *portableConn) seal() {
	c.touched = false
	if !c.closed {
		c.session.Seal()
	}
}

func (c *portableConn) flush() {
	if !c.closed {
		c.session.Flush()
		c.lastFlushed = c.closing && !c.touched
		c.wakeWriter()
	}
}
