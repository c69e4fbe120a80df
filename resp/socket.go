package resp

import (
	"crypto/tls"
	"errors"
	"io/fs"
	"net"
	"runtime"
	"time"

	"github.com/rs/zerolog"

	"kvstore/resp/listen"
)

// Session is the server's side of one connection. The connection's event loop calls all methods,
// one at a time. Closed is the last call. A session gets all input that has arrived, even if its
// client has closed the connection without reading the replies.
type Session interface {
	// Receive processes the bytes of one read. in is valid only during the call.
	Receive(in []byte)
	// Seal is called at the end of a turn. Flush then sends the replies appended so far.
	Seal()
	// Flush passes the sealed replies to Conn.Send. It is called after the commit.
	Flush()
	// Drained reports that all bytes that Send had buffered are sent. If the session appends
	// replies because of it, it must call Touch itself.
	Drained()
	// Ended reports that the client has closed its half of the connection. The client may still
	// read, so the session calls Conn.Close after the last reply.
	Ended()
	// Closed reports that the connection is closed. err is nil if the server closed it, and io.EOF
	// if the client did.
	Closed(err error)

	// MaxRead returns the most bytes that the next Receive should have, or 0 for no limit.
	MaxRead() int
	// Broken reports that replies no longer reach the client. Send drops them, and Ended follows the last input.
	Broken()
	// IsWorking reports whether the session gets on with its commands. Options.Linger does not run meanwhile.
	IsWorking() bool
	// HasInterrupted reports whether the session closes in the middle of a command. Most clients read nothing before
	// they have sent all, and a close would reset their connection. So the socket only closes its half after the
	// replies, and drops the input until that ends or pauses for Options.Linger.
	HasInterrupted() bool
}

// Events is the interface between the sockets and the server.
type Events interface {
	// Refuse decides about a new connection. If text is not empty, the connection is closed after
	// text was sent as an error. The accepting goroutine calls it.
	Refuse(from net.Addr) (text string)
	// Open returns the session of a new connection. It runs on the connection's event loop.
	Open(c Conn) Session
	// EndTurn commits the writes of a turn and sends its messages to other nodes.
	EndTurn()
	// EndTurnOrGather is EndTurn that may keep messages back, so that later input shares their flush. After true the loop
	// ends another turn before it sleeps.
	EndTurnOrGather() (isGathering bool)
}

// Work is a task for the event loop of a connection.
type Work interface{ Run() }

// WorkFunc is a function as Work.
type WorkFunc func()

// Run implements Work.
func (f WorkFunc) Run() { f() }

// Conn is one client connection. Only its session may call the methods, except where noted.
type Conn interface {
	// Touch requests calls of Seal and Flush at the end of this turn.
	Touch()
	// Hold is called by Seal. It reports whether unsealed replies may wait for later replies to the
	// same packet. If so, Seal is called again within maxHold, and Hold then returns false.
	Hold() bool
	// Send writes b to the socket and does not keep it. Bytes that the socket does not accept at
	// once are buffered; Session.Drained reports when all of them are sent.
	Send(b []byte)
	// SendAndKeep is Send without a copy. The caller never uses b again.
	SendAndKeep(b []byte)
	// Pending returns the number of buffered bytes.
	Pending() int
	// Pause stops reading and Resume continues. One more read may arrive after Pause.
	Pause()
	Resume()
	// Close closes the connection at the end of a turn, once all replies are sent. If the client
	// does not read them, it closes the connection after Options.Linger.
	Close()
	// Abort closes the connection asynchronously and drops unsent replies. Any goroutine may call
	// it.
	Abort()
	// Post runs w on the connection's event loop and ends a turn after it. Work runs in the order
	// in which it was posted. Any goroutine may call Post, even after the connection has closed. If
	// the loop is busy, posting costs no wake-up.
	Post(w Work)
	// PostIn is Post, but the loop wakes up only at b.End.
	PostIn(b *Batch, w Work)
	// Any goroutine may call LocalAddr and RemoteAddr.
	LocalAddr() net.Addr
	RemoteAddr() net.Addr
}

// Options configures Listen.
type Options struct {
	Addr       string // host:port; port 0 picks a free port; commas separate several addresses
	Unix       string // path of a Unix socket, which is never encrypted; with it, Addr may be empty
	UnixMode   fs.FileMode
	TLS        *tls.Config // nil for plain TCP
	PlainAddr  string      // those addresses of Addr that are never encrypted
	Portable   bool        // use a goroutine per connection even where event loops exist
	Loops      int         // number of event loops; 0 for one per two processors
	EventLoops *Loops      // use these event loops and do not close them; nil: start new ones
	// Linger is the timeout of a connection that is closing, or whose client has closed its half.
	// It applies when the connection makes no progress; 0 means defaultLinger. An open connection
	// has no timeout, however late its client reads.
	Linger time.Duration
	// HandshakePause is listen.Handshakes.Pause.
	HandshakePause func() time.Duration
	Logger         zerolog.Logger
}

// Timeouts of a connection, and the buffer size of a portable one.
const (
	keepAlive        = 300 * time.Second // as Redis's tcp-keepalive
	defaultLinger    = 5 * time.Second   // for the last bytes of a closing connection
	handshakeTimeout = 10 * time.Second
	refuseTimeout    = 100 * time.Millisecond
	acceptRetry      = 20 * time.Millisecond // between attempts while the process has no free file descriptor
	portableBuffer   = 8 << 10
	// maxHold limits how long replies wait for other replies to the same packet. It is longer than
	// another node takes to answer, and short for a client.
	maxHold = time.Millisecond
)

// ErrStuck is passed to Session.Closed when a client did not read its last replies in time.
var ErrStuck = errors.New("the client does not read its replies")

// Sockets is a listener with the connections that it has accepted.
type Sockets struct {
	listener net.Listener
	events   Events
	logger   zerolog.Logger
	engine   engine
	lobby    *lobby
	accepted chan struct{} // closed when the accepting goroutine ends
}

// engine runs connections.
type engine interface {
	// adopt takes over nc, which is in the lobby. It closes nc if it fails.
	adopt(nc net.Conn) error
	// close closes all connections and waits for the engine's goroutines.
	close() error
}

// Listen opens the listener and starts to accept connections.
func Listen(o Options, events Events) (*Sockets, error) {
	listener, err := o.listen()
	if err != nil {
		return nil, err
	}
	if o.Linger <= 0 {
		o.Linger = defaultLinger
	}
	s := &Sockets{listener: listener, events: events, logger: o.Logger, lobby: newLobby(o), accepted: make(chan struct{})}
	if o.Portable {
		s.engine = newPortable(o, events, s.lobby)
	} else if s.engine, err = newEngine(o, events, s.lobby); err != nil {
		listener.Close()
		return nil, err
	}
	go func() {
		defer close(s.accepted)
		s.accept()
	}()
	return s, nil
}

func (o Options) listen() (net.Listener, error) {
	var all []net.Listener
	if o.Unix == "" || len(listen.Split(o.Addr)) > 0 {
		l, err := listen.TCP(net.ListenConfig{KeepAlive: keepAlive}, o.Addr)
		if err != nil || o.Unix == "" {
			return l, err
		}
		all = append(all, l)
	}
	l, err := listen.Unix(o.Unix, o.UnixMode)
	if err == nil {
		return listen.Join(append(all, l)...), nil
	}
	for _, l := range all {
		l.Close()
	}
	return nil, err
}

// loopsFor returns the number of event loops for the option n.
func loopsFor(n int) int {
	if n > 0 {
		return n
	}
	return max(1, runtime.GOMAXPROCS(0)/2)
}

// Addr returns the listener's address.
func (s *Sockets) Addr() net.Addr { return s.listener.Addr() }

// Opening returns the number of accepted connections that have no session yet. s may be nil.
func (s *Sockets) Opening() int {
	if s == nil {
		return 0
	}
	return int(s.lobby.count.Load())
}

// StopAccepting closes the listener. Open connections continue.
func (s *Sockets) StopAccepting() {
	s.listener.Close()
	<-s.accepted
}

// Close closes the listener and all connections, and waits for their goroutines.
func (s *Sockets) Close() error {
	s.StopAccepting()
	return s.engine.close()
}

// accept accepts connections until the listener is closed. After an error, such as too many open
// files, it waits and tries again.
func (s *Sockets) accept() {
	starved := false
	for {
		nc, err := s.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			if !starved {
				s.logger.Warn().Err(err).Msg("cannot accept connections")
			}
			starved = true
			time.Sleep(acceptRetry)
			continue
		}
		starved = false
		if text := s.events.Refuse(nc.RemoteAddr()); text != "" {
			refuse(nc, text)
			continue
		}
		s.lobby.enter()
		if err := s.engine.adopt(nc); err != nil {
			s.logger.Warn().Err(err).Stringer("client", nc.RemoteAddr()).Msg("cannot take connection")
		}
	}
}

// refuse sends an error and closes the connection. It does not wait long for a client that does not
// read.
func refuse(nc net.Conn, text string) {
	nc.SetWriteDeadline(time.Now().Add(refuseTimeout))
	nc.Write([]byte("-" + text + "\r\n"))
	nc.Close()
}
