package rpc

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/ping"
	"kvstore/cluster/rpc/wire"
)

// peer is a node to which the transport keeps connections. For each class a goroutine dials, serves
// the connection, and dials again.
type peer struct {
	t      *Transport
	id     ring.NodeID
	cancel context.CancelFunc
	// sending is the link that Send uses. For Foreground, the goroutine that calls PeerUp stores it
	// just before the call.
	sending  [classes]atomic.Pointer[link]
	pinger   [classes]atomic.Pointer[ping.Pinger] // of the present connections
	rtt      atomic.Int64
	distance atomic.Uint32          // a ring.Distance
	sent     atomic.Uint64          // bytes of packets
	version  [classes]atomic.Uint32 // protocol version of the last connection
	kick     [classes]chan struct{} // of capacity 1: skips the wait for the next attempt

	mu     sync.Mutex
	addr   string
	out    [classes]*link
	reason error // of the last loss
}

// startPeer creates a peer and starts its goroutines. The caller holds t.mu.
func (t *Transport) startPeer(want Peer) *peer {
	p := &peer{t: t, id: want.ID, addr: want.Addr}
	p.distance.Store(uint32(want.Distance))
	var ctx context.Context
	ctx, p.cancel = context.WithCancel(t.ctx)
	for c := range Class(classes) {
		p.kick[c] = make(chan struct{}, 1)
		t.wg.Go(func() { p.run(ctx, c) })
	}
	return p
}

func (p *peer) isAtLeast(d ring.Distance) bool { return ring.Distance(p.distance.Load()) >= d }

func (p *peer) address() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addr
}

// setAddr sets the address, and reports whether it changed.
func (p *peer) setAddr(addr string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed := p.addr != addr
	p.addr = addr
	return changed
}

// reconnect closes the present connections, and dials again at once.
func (p *peer) reconnect(reason error) {
	p.mu.Lock()
	out := p.out
	p.mu.Unlock()
	for _, l := range out {
		if l != nil {
			l.fail(reason)
		}
	}
	p.wakeUp()
}

func (p *peer) wakeUp() {
	for _, k := range p.kick {
		select {
		case k <- struct{}{}:
		default:
		}
	}
}

// backoffMin is the pause after a first failure to connect or to accept.
const backoffMin = 20 * time.Millisecond

// RedialWithin is the default of Options.BackoffMax: the longest pause before a node dials a member again.
const RedialWithin = time.Second

// run keeps one connection open until ctx ends.
func (p *peer) run(ctx context.Context, class Class) {
	log := p.t.log.With().Stringer("peer", p.id).Logger()
	backoff, lastError := backoffMin, ""
	for ctx.Err() == nil {
		dialed := time.Now()
		conn, r, version, err := p.t.dial(ctx, p.address(), hello{role: rolePeer, expected: p.id, class: class})
		if err == nil {
			p.version[class].Store(uint32(version))
			log.Debug().Uint8("class", uint8(class)).Stringer("addr", conn.RemoteAddr()).Msg("connected to peer")
			began := time.Now()
			err = p.serve(ctx, class, conn, r)
			if time.Since(began) > p.t.o.BackoffMax {
				backoff = backoffMin
			}
		} else if class == Foreground && ctx.Err() == nil && !errors.Is(err, ErrRefused) && !errors.Is(err, errReached) {
			p.t.o.DialFailed(p.id, dialed)
		}
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, ErrDisplaced) || errors.Is(err, ErrHeld) || errors.Is(err, ErrNoPart) {
			p.t.o.Displaced(p.id, err)
		}
		// Repeated failures with the same text are logged once.
		if text := err.Error(); text != lastError {
			lastError = text
			log.WithLevel(levelOf(err)).Uint8("class", uint8(class)).Str("addr", p.address()).Err(err).Msg("no connection to peer")
		}
		select {
		case <-time.After(backoff/2 + rand.N(backoff/2+1)):
			backoff = min(2*backoff, p.t.o.BackoffMax)
		case <-p.kick[class]:
		case <-ctx.Done():
		}
	}
}

// dial connects and makes the handshake. Version is the common protocol version.
func (t *Transport) dial(ctx context.Context, addr string, h hello) (_ net.Conn, _ *wire.Reader, version uint16, _ error) {
	ctx, cancel := t.withHandshakeTimeout(ctx)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil && ctx.Err() != nil {
		return nil, nil, 0, fmt.Errorf("dial %s: %w", addr, context.Cause(ctx))
	}
	if err != nil {
		return nil, nil, 0, err // the error contains operation and address already
	}
	conn = secureDialed(conn, addr, t.o.TLS)
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	r := wire.NewReader(conn, handshakePacketLimit, handshakePacketLimit)
	if err = greetWithTLS(conn); err == nil {
		version, err = t.dialHandshake(conn, r, h)
	}
	if !stop() {
		err = context.Cause(ctx) // also after success: the deadline is set already, or will be
	}
	if err == nil {
		err = conn.SetDeadline(time.Time{})
	}
	if err != nil {
		_ = conn.Close()
		return nil, nil, 0, fmt.Errorf("handshake with %s: %w", addr, err)
	}
	return conn, r, version, nil
}

// withHandshakeTimeout returns a context that ends when a handshake that begins now has had its time.
func (t *Transport) withHandshakeTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, liveness.StarvedFactor*t.o.HandshakeTimeout)
	ctx, expire := context.WithCancelCause(ctx)
	usual := time.AfterFunc(t.o.HandshakeTimeout, func() {
		if !t.o.Starved() {
			expire(context.DeadlineExceeded)
		}
	})
	return ctx, func() { usual.Stop(); cancel() }
}

// connected and disconnected record the present connections. A bulk connection is usable at once, a
// foreground connection at PeerUp.
func (p *peer) connected(class Class, l *link) {
	p.mu.Lock()
	p.out[class] = l
	p.mu.Unlock()
	if class == Bulk {
		p.sending[Bulk].Store(l)
	}
	p.t.stateChanges.post(p.id)
}

func (p *peer) disconnected(class Class, l *link) {
	p.sending[class].CompareAndSwap(l, nil)
	p.mu.Lock()
	p.out[class] = nil
	if class == Foreground {
		p.reason = l.reason()
	}
	p.mu.Unlock()
	p.rtt.Store(0)
	if class == Foreground {
		p.t.stateChanges.post(p.id)
	}
}
