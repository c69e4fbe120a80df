package gossip

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// transport wraps the network of memberlist, and adds what memberlist lacks:
//
//   - It ignores packets and streams of barred addresses.
//   - It answers a stream of a barred address or of another cluster.name with a refusal before it
//     closes it. Memberlist only closes such a stream, as a proxy does whose server is not up yet.
//   - It carries the exchanges of package memberkey, and nothing else while the node is closed.
//   - It records the answers of seeds, so that reply.obstacle can tell why a join failed.
//     Memberlist returns errors as text.
//   - It gives streams more time while the node is short of processor time. A probe ends with a stream, so
//     the node then suspects no other that is merely late. Each suspicion is work for all nodes.
//   - It delivers nothing before open. Memberlist listens before it adds the node to its own list.
//     Gossip about a restarted node that arrives just then leaves the node dead in that list, and
//     memberlist panics at a later update.
type transport struct {
	memberlist.Transport
	label     string
	barred    func(from net.Addr) bool
	starved   func() bool             // nil: never
	closed    func() bool             // see Members.followKey; set before open
	isNew     func() bool             // see newLabel; set before open
	answerKey func(net.Conn)          // nil without Options.Key; set before open
	lines     *logWriter              // logs each refused stream
	packets   chan *memberlist.Packet // packets of allowed addresses; never closed
	streams   chan net.Conn           // streams of this cluster; never closed
	ctx       context.Context         // ends with Shutdown
	cancel    context.CancelFunc
	wg        sync.WaitGroup
	opened    sync.Once

	mu      sync.Mutex
	replies map[string]*reply // guarded by mu: answers of the seeds that are being asked, by address
}

// These constants answer refused streams. They are error messages in memberlist's
// encoding, so that nodes of older releases log their texts.
const (
	nameRefusal   = "\x0d\x81\xa5Error\xbbit has another cluster.name"
	closedRefusal = "\x0d\x81\xa5Error\xb1it has a password"
	barredRefusal = "\x0d\x81\xa5Error\xda\x00\x45it has no cluster.secret, so it lets in nodes of its own machine only"
)

// drainLimit bounds the bytes that are read from a refused stream. Closing a socket with unread
// bytes resets the connection, and the other side might lose the answer.
const drainLimit = 1 << 20

func newTransport(inner memberlist.Transport, o *Options, lines *logWriter) *transport {
	never := func() bool { return false }
	t := &transport{Transport: inner, label: o.Label, barred: o.Barred, starved: o.Starved, lines: lines, closed: never, isNew: never,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), replies: make(map[string]*reply)}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// open begins to deliver packets and streams.
func (t *transport) open() {
	t.opened.Do(func() {
		t.wg.Go(t.accept)
		t.wg.Go(t.readPackets)
	})
}

// PacketCh implements memberlist.Transport.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport. The inner transport may wait until its last stream is
// accepted.
func (t *transport) Shutdown() error {
	t.open()
	err := t.Transport.Shutdown()
	t.cancel()
	t.wg.Wait()
	return err
}

// accept accepts streams from the network.
func (t *transport) accept() {
	for {
		select {
		case conn := <-t.Transport.StreamCh():
			t.wg.Go(func() { t.check(conn) })
		case <-t.ctx.Done():
			return
		}
	}
}

// readPackets reads packets from the network.
func (t *transport) readPackets() {
	for {
		select {
		case p := <-t.Transport.PacketCh():
			if t.barred(p.From) || t.closed() {
				continue
			}
			select {
			case t.packets <- p:
			case <-t.ctx.Done():
				return
			}
		case <-t.ctx.Done():
			return
		}
	}
}

// check passes a stream to memberlist if it has the label of this cluster and an allowed address.
// Otherwise it refuses the stream.
func (t *transport) check(conn net.Conn) {
	stop := context.AfterFunc(t.ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if err := conn.SetDeadline(time.Now().Add(streamTimeout)); err != nil {
		_ = conn.Close()
		return
	}
	rest, label, err := memberlist.RemoveLabelHeaderFromStream(conn)
	lacksLabel := label == "" && t.label != ""
	if err != nil || lacksLabel && isEmpty(rest) {
		_ = conn.Close()
		return
	}
	barred, closed := t.barred(conn.RemoteAddr()), t.closed()
	if label == keyLabel+t.label && t.answerKey != nil && !barred {
		t.answerKey(rest)
		_ = rest.Close()
		return
	}
	if label == t.label && !barred && !closed {
		header, _ := memberlist.AddLabelHeaderToPacket(nil, label) // the label was received, so it is not too long
		select {
		case t.streams <- &labelled{Conn: rest, header: header}:
		case <-t.ctx.Done():
			_ = rest.Close()
		}
		return
	}
	answer := nameRefusal
	switch {
	case label == newLabel && t.isNew():
		answer = newAnswer
	case barred:
		answer = barredRefusal
		t.lines.barredStream(conn.RemoteAddr())
	case label == t.label:
		answer = closedRefusal
	case !strings.HasPrefix(label, keyLabel): // the node's gossip follows, and is logged
		t.lines.refusedStream(label, conn.RemoteAddr())
	}
	// The answer is best effort: the other side may be gone.
	if _, err := io.WriteString(rest, answer); err == nil {
		_, _ = io.CopyN(io.Discard, rest, drainLimit)
	}
	_ = rest.Close()
}

// isEmpty reports whether a stream has ended without a byte, as after a check of the port or a dial that was given up.
// It consumes a byte of any other stream.
func isEmpty(stream io.Reader) bool {
	n, _ := stream.Read(make([]byte, 1))
	return n == 0
}

// labelled is a stream with its label restored at the front, where memberlist expects it.
type labelled struct {
	net.Conn
	header []byte // the part that was not read yet
}

func (l *labelled) Read(b []byte) (int, error) {
	if len(l.header) == 0 {
		return l.Conn.Read(b)
	}
	n := copy(b, l.header)
	l.header = l.header[n:]
	return n, nil
}

// DialTimeout implements memberlist.Transport.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	var extra time.Duration
	if t.starved != nil && t.starved() {
		extra = patience
	}
	conn, err := t.Transport.DialTimeout(addr, timeout+extra)
	if err != nil {
		return nil, err
	}
	if extra > 0 {
		conn = patient{conn}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.replies[addr]; r != nil {
		return &recorded{conn, r}, nil
	}
	return conn, nil
}

// patient is a stream whose deadlines come later by patience.
type patient struct{ net.Conn }

func (c patient) SetDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(patience)
	}
	return c.Conn.SetDeadline(t)
}

// record records the answer of the seed at an address until stop is called.
func (t *transport) record(addr string) (r *reply, stop func()) {
	r = new(reply)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.replies[addr] = r
	return r, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.replies[addr] == r {
			delete(t.replies, addr)
		}
	}
}

// recorded is a stream to a seed.
type recorded struct {
	net.Conn
	reply *reply
}

func (c *recorded) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.reply.add(b[:n], err)
	return n, err
}

func (c *recorded) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.reply.add(nil, err)
	return n, err
}
