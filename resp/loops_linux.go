package resp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"kvstore/resp/listen"
)

// Loops is a set of event loops that several owners share. They serve the connections that Listen
// accepts with Options.EventLoops, and those passed to Watch. One turn, and so one commit, covers
// all of them.
type Loops struct {
	all    []*eventLoop
	next   atomic.Uint32 // counts connections, to spread them round-robin
	helper atomic.Uint32 // the same for the loops that Share asks
	wg     sync.WaitGroup
}

// NewLoops starts n event loops, or one per two processors if n is 0. On systems without event
// loops it returns nil.
func NewLoops(n int) (*Loops, error) {
	l := &Loops{}
	for range loopsFor(n) {
		e, err := newEventLoop()
		if err != nil {
			for _, made := range l.all {
				made.closeFDs()
			}
			return nil, fmt.Errorf("start event loop: %w", err)
		}
		l.all = append(l.all, e)
	}
	for _, e := range l.all {
		l.wg.Go(e.serve)
	}
	return l, nil
}

// Close stops the loops and closes their remaining connections. l may be nil.
func (l *Loops) Close() {
	if l == nil {
		return
	}
	for _, e := range l.all {
		e.post((*stopLoop)(e))
	}
	l.wg.Wait()
}

// pick returns the loop for the next connection.
func (l *Loops) pick() *eventLoop { return l.all[l.next.Add(1)%uint32(len(l.all))] }

// Watch makes a loop read from nc and pass the input to s. The caller must not use nc afterwards,
// even if Watch fails.
//
// The streams of a loop share one EndBatch per turn, called on any one of them. The loop does not
// call it while it also serves clients: then Events.EndTurn ends the batch.
func (l *Loops) Watch(nc net.Conn, s Stream) error {
	c := &streamConn{loop: l.pick(), stream: s}
	if c.tls, _ = nc.(*listen.TLS); c.tls != nil {
		nc = c.tls.Detach()
	}
	var err error
	if c.fd, err = descriptorOf(nc); err != nil {
		return err
	}
	return c.loop.add(c)
}

// loopEngine runs client connections on event loops.
type loopEngine struct {
	*Loops
	events    Events
	linger    time.Duration // Options.Linger
	ownsLoops bool          // the engine started the loops and closes them

	lobby      *lobby
	handshakes sync.WaitGroup
	open       context.Context // ends the handshakes
	cancel     context.CancelFunc
}

func newEngine(o Options, events Events, lobby *lobby) (engine, error) {
	l := &loopEngine{Loops: o.EventLoops, events: events, linger: o.Linger, lobby: lobby}
	if l.Loops == nil {
		var err error
		if l.Loops, err = NewLoops(o.Loops); err != nil {
			return nil, err
		}
		l.ownsLoops = true
	}
	l.open, l.cancel = context.WithCancel(context.Background())
	l.each(func(e *eventLoop) { e.events, e.linger, e.mayGather = l.events, l.linger, true })
	return l, nil
}

// each runs fn on every loop, one after another, and waits for it.
func (l *loopEngine) each(fn func(e *eventLoop)) {
	for _, e := range l.all {
		w := &loopCall{run: func() { fn(e) }, done: make(chan struct{})}
		e.post(w)
		select {
		case <-w.done:
		case <-e.done:
		}
	}
}

// loopCall is Work whose caller waits for its end.
type loopCall struct {
	run  func()
	done chan struct{} // closed by Run
}

func (w *loopCall) Run() {
	w.run()
	close(w.done)
}

func (l *loopEngine) adopt(nc net.Conn) error {
	if !l.lobby.security.covers(nc) {
		defer l.lobby.leave()
		return l.serve(nc, nil)
	}
	l.handshakes.Go(func() {
		defer l.lobby.leave()
		if t, err := l.lobby.handshake(l.open, nc); err != nil || l.serve(t.Detach(), t) != nil {
			nc.Close()
		}
	})
	return nil
}

// serve passes a connection to a loop.
func (l *loopEngine) serve(nc net.Conn, t *listen.TLS) error {
	c := &loopConn{loop: l.pick(), tls: t, local: nc.LocalAddr(), remote: nc.RemoteAddr()}
	var err error
	if c.fd, err = descriptorOf(nc); err != nil {
		return err
	}
	return c.loop.add(c)
}

func (l *loopEngine) close() error {
	l.cancel()
	l.handshakes.Wait()
	if l.ownsLoops {
		l.Close()
		return nil
	}
	l.each(func(e *eventLoop) {
		for _, s := range e.sockets {
			if c, ok := s.(*loopConn); ok {
				c.end(nil)
			}
		}
		e.endGathering()
		e.events = nil
	})
	return nil
}

// descriptorOf duplicates the socket's file descriptor and closes nc. This removes the socket from
// the poller of package net, which would otherwise wake a thread for all input.
func descriptorOf(nc net.Conn) (fd int, err error) {
	defer nc.Close() // closes the original descriptor; the duplicate keeps the socket open
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return 0, fmt.Errorf("connection without a file descriptor: %T", nc)
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return 0, err
	}
	err = errors.Join(raw.Control(func(of uintptr) {
		fd, err = unix.FcntlInt(of, unix.F_DUPFD_CLOEXEC, 0)
	}), os.NewSyscallError("dup", err))
	return fd, err
}
