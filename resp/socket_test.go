package resp

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// echo is a server that sends its input back. A few words have special effects.
type echo struct {
	full     atomic.Bool
	turns    atomic.Int64
	watches  bool // the sockets notice that a connection has closed even while it is paused
	sessions chan *echoSession
	ended    chan error

	interrupts atomic.Bool

	gathers, isGathering atomic.Bool
}

func newEcho() *echo {
	return &echo{sessions: make(chan *echoSession, 100), ended: make(chan error, 100)}
}

func (e *echo) Refuse(net.Addr) string {
	if e.full.Load() {
		return "ERR full"
	}
	return ""
}

func (e *echo) Open(c Conn) Session {
	s := &echoSession{echo: e, conn: c, drained: make(chan struct{}, 1000), unsent: make(chan struct{}, 1000)}
	e.sessions <- s
	return s
}

func (e *echo) EndTurn() { e.turns.Add(1); e.isGathering.Store(false) }

func (e *echo) EndTurnOrGather() bool {
	e.turns.Add(1)
	e.isGathering.Store(e.gathers.Load())
	return e.gathers.Load()
}

type echoSession struct {
	echo     *echo
	conn     Conn
	out      []byte
	sealed   int
	waiting  bool // the reply to "slow" is due
	holds    bool // set by "hold": the session holds its replies as long as it may
	ended    bool
	drained  chan struct{}
	unsent   chan struct{} // a token for each Send that the socket did not accept completely
	received atomic.Int64
}

func (s *echoSession) Receive(in []byte) {
	s.received.Add(int64(len(in)))
	switch {
	case bytes.HasPrefix(in, []byte("large")):
		s.out = append(s.out, bytes.Repeat([]byte("x"), largeReply)...)
	case bytes.HasPrefix(in, []byte("later")):
		s.conn.Post(WorkFunc(func() { s.out = append(s.out, "done"...); s.conn.Touch() }))
	case bytes.HasPrefix(in, []byte("slow")):
		s.waiting = true
	case bytes.HasPrefix(in, []byte("hold")):
		s.holds = true
		s.out = append(s.out, in...)
	case bytes.HasPrefix(in, []byte("pause")):
		s.conn.Pause()
		s.out = append(s.out, "paused"...)
	default:
		s.out = append(s.out, in...)
	}
	if bytes.HasSuffix(in, []byte("quit")) {
		s.conn.Close()
	}
}

func (s *echoSession) Seal() {
	s.sealed = len(s.out)
	if s.holds && s.sealed > 0 && s.conn.Hold() {
		s.sealed = 0
	}
}

func (s *echoSession) Flush() {
	if s.sealed > 0 {
		s.conn.Send(s.out[:s.sealed])
		if s.conn.Pending() > 0 {
			s.unsent <- struct{}{}
		}
		s.out = append(s.out[:0], s.out[s.sealed:]...)
		s.sealed = 0
	}
}

func (s *echoSession) Ended() {
	if s.ended = true; !s.waiting {
		s.conn.Close()
	}
}

// answer sends the reply to "slow".
func (s *echoSession) answer() {
	s.waiting = false
	s.out = append(s.out, "at last"...)
	if s.conn.Touch(); s.ended {
		s.conn.Close()
	}
}

func (*echoSession) MaxRead() int       { return 0 }
func (s *echoSession) Broken()          { s.conn.Resume() }
func (*echoSession) IsWorking() bool    { return false }
func (s *echoSession) Drained()         { s.drained <- struct{}{} }
func (s *echoSession) Closed(err error) { s.echo.ended <- err }

// testLinger is the Linger of the tests' sockets. It is longer than a busy machine can delay a
// client.
const testLinger = time.Minute

// largeReply is the size of the reply to "large", which exceeds a socket's buffers.
const largeReply = 20 << 20

// contract runs a test against every kind of socket.
func contract(t *testing.T, test func(t *testing.T, e *echo, dial func() net.Conn)) {
	t.Helper()
	contractWithin(t, testLinger, test)
}

// contractWithin is contract with another Linger.
func contractWithin(t *testing.T, linger time.Duration, test func(t *testing.T, e *echo, dial func() net.Conn)) {
	config := selfSigned(t)
	for name, o := range map[string]Options{
		"loops": {Loops: 1}, "two loops": {Loops: 2}, "portable": {Portable: true}, "tls": {TLS: config},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEcho()
			e.watches = !o.Portable && runtime.GOOS == "linux"
			o.Addr, o.Linger = "127.0.0.1:0", linger
			s, err := Listen(o, e)
			if err != nil {
				t.Fatal(err)
			}
			test(t, e, func() net.Conn {
				t.Helper()
				c, err := net.Dial("tcp", s.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				if o.TLS != nil {
					c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
				}
				c.SetDeadline(time.Now().Add(testLinger))
				t.Cleanup(func() { c.Close() })
				return c
			})
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

func selfSigned(t *testing.T) *tls.Config {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
}

// ask sends a message and expects the reply want.
func ask(t *testing.T, c net.Conn, message, want string) {
	t.Helper()
	if _, err := io.WriteString(c, message); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Fatalf("%q: got %q, %v", message, got, err)
	}
}

// expectClosed expects that the server has closed the connection.
func expectClosed(t *testing.T, c net.Conn) {
	t.Helper()
	if n, err := c.Read(make([]byte, 1)); n > 0 || err == nil {
		t.Fatalf("the connection is open: read %d bytes", n)
	} else if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		t.Fatal("the connection is still open")
	}
}

func TestEcho(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		a, b := dial(), dial()
		ask(t, a, "one", "one")
		ask(t, b, "two", "two")
		ask(t, a, "later", "done")
		ask(t, b, strings.Repeat("y", 100_000), strings.Repeat("y", 100_000))
		a.Close()
		if err := <-e.ended; err == nil {
			t.Error("Closed got no error when the client closed")
		}
		if e.turns.Load() == 0 {
			t.Error("no turn was ended")
		}
	})
}

func TestGatheringEndsWithTheInput(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		e.gathers.Store(true)
		ask(t, dial(), "hello", "hello")
		for began := time.Now(); e.isGathering.Load(); time.Sleep(time.Millisecond) {
			if time.Since(began) > testLinger {
				t.Fatal("the loop sleeps on what it has gathered")
			}
		}
	})
}

func TestHeldRepliesAreSentInTime(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		a, b := dial(), dial()
		for range 5 {
			ask(t, a, "hold one", "hold one")
			ask(t, b, "hold two", "hold two")
		}
		io.WriteString(b, "hold until closed")
		b.Close()
		<-e.ended
		ask(t, a, "three", "three")
	})
}

func TestCloseSendsEverything(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		c := dial()
		ask(t, c, "large quit", strings.Repeat("x", 20<<20))
		expectClosed(t, c)
		<-e.ended
	})
}

func TestDrained(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		c := dial()
		io.WriteString(c, "large")
		s := <-e.sessions
		<-s.unsent // if the client read at once, Send might buffer nothing and Drained would not be called
		got, err := io.ReadAll(io.LimitReader(c, 20<<20))
		if err != nil || len(got) != 20<<20 {
			t.Fatalf("%d bytes, %v", len(got), err)
		}
		<-s.drained
		ask(t, c, "on", "on")
	})
}

func TestPauseStopsReading(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		c := dial()
		ask(t, c, "pause", "paused")
		s := <-e.sessions
		// More than the sockets' buffers and one read can hold.
		const much = 64 << 20
		sent := make(chan int)
		go func() {
			n, _ := c.Write(make([]byte, much))
			sent <- n
		}()
		other := dial()
		for range 50 { // the server is active and does not read from c
			ask(t, other, "other", "other")
		}
		if n := s.received.Load(); n > 1<<20 {
			t.Errorf("%d bytes received while paused", n)
		}
		s.conn.Abort()
		if n := <-sent; n == much {
			t.Error("the paused connection was read")
		}
		<-e.ended
	})
}

func TestResume(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		c := dial()
		ask(t, c, "pause", "paused")
		s := <-e.sessions
		s.conn.Post(WorkFunc(s.conn.Resume))
		ask(t, c, "again", "again")
	})
}

func TestHalfClosedClientIsAnswered(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		c := dial()
		io.WriteString(c, "last words")
		if err := c.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(c); err != nil || string(got) != "last words" {
			t.Errorf("%q, %v", got, err)
		}
		<-e.ended
	})
}

func TestHalfClosedClientIsAnsweredLater(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		c := dial()
		io.WriteString(c, "slow")
		s := <-e.sessions
		if err := c.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		other := dial()
		for range 10 {
			ask(t, other, "other", "other")
		}
		s.conn.Post(WorkFunc(s.answer))
		if got, err := io.ReadAll(c); err != nil || string(got) != "at last" {
			t.Errorf("%q, %v", got, err)
		}
		if err := <-e.ended; !errors.Is(err, io.EOF) {
			t.Errorf("closed because of %v", err)
		}
	})
}

func TestResetConnectionIsClosed(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		for _, message := range []string{"hello", "pause", "large"} {
			c := dial()
			io.WriteString(c, message)
			s := <-e.sessions
			for s.received.Load() == 0 {
				runtime.Gosched()
			}
			if tc, ok := c.(*tls.Conn); ok {
				c = tc.NetConn()
			}
			c.(*net.TCPConn).SetLinger(0)
			c.Close()
			if message == "pause" && !e.watches {
				s.conn.Abort() // without epoll, nothing notices the end of a paused connection
			}
			if err := <-e.ended; err == nil {
				t.Errorf("%s: Closed got no error when the client was gone", message)
			}
		}
	})
}

func TestRefusal(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		e.full.Store(true)
		c := dial()
		if tc, ok := c.(*tls.Conn); ok {
			c = tc.NetConn() // the server refuses before the TLS handshake
		}
		if got, _ := io.ReadAll(c); string(got) != "-ERR full\r\n" {
			t.Errorf("%q", got)
		}
		e.full.Store(false)
		ask(t, dial(), "in", "in")
	})
}

func TestPostAfterClose(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		c := dial()
		ask(t, c, "one quit", "one quit")
		expectClosed(t, c)
		<-e.ended
		s := <-e.sessions
		for range 100 {
			s.conn.Post(WorkFunc(func() { s.conn.Touch() }))
			s.conn.Abort()
		}
	})
}

func TestPostsShareWakeUps(t *testing.T) {
	contract(t, func(t *testing.T, e *echo, dial func() net.Conn) {
		c := dial()
		ask(t, c, "one", "one")
		s := <-e.sessions
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for range 250 {
					s.conn.Post(WorkFunc(func() { s.out = append(s.out, '.'); s.conn.Touch() }))
				}
			})
		}
		wg.Wait()
		ask(t, c, "", strings.Repeat(".", 1000))
	})
}

// TestLateReaderGetsItsReplies checks that an open connection has no timeout, as in Redis.
func TestLateReaderGetsItsReplies(t *testing.T) {
	const linger = 50 * time.Millisecond
	contractWithin(t, linger, func(t *testing.T, e *echo, dial func() net.Conn) {
		c := dial()
		io.WriteString(c, "large")
		time.Sleep(10 * linger)
		if _, err := io.CopyN(io.Discard, c, largeReply); err != nil {
			t.Errorf("reading late: %v", err)
		}
		ask(t, c, "still there", "still there")
	})
}

func TestClosingConnectionTimesOut(t *testing.T) {
	contractWithin(t, 300*time.Millisecond, func(t *testing.T, e *echo, dial func() net.Conn) {
		io.WriteString(dial(), "large quit")
		if err := <-e.ended; !errors.Is(err, ErrStuck) {
			t.Errorf("closed because of %v", err)
		}
	})
}

func TestAddressInUse(t *testing.T) {
	first, err := Listen(Options{Addr: "127.0.0.1:0"}, newEcho())
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if _, err := Listen(Options{Addr: first.Addr().String()}, newEcho()); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("listen twice: %v", err)
	}
}
