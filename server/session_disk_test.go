package server

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"kvstore/cluster/flush"
	"kvstore/cluster/op"
)

// fakeLog is the log of a fakeCluster with fsync=always. A flush ends only when the test says so.
type fakeLog struct {
	flush.Log // nil, because no session calls the other methods

	flusher           *flush.Flusher
	appended, durable atomic.Uint64
	isRefused         atomic.Bool
	positions         map[string]flush.Position // of the last write of each key; guarded by fakeCluster.mu
	flushes           chan func(error)          // each call ends a flush
}

// withLog returns a cluster whose replies wait for its log.
func withLog() *fakeCluster {
	f, l := newFake(), &fakeLog{positions: map[string]flush.Position{}, flushes: make(chan func(error), 100)}
	l.flusher = flush.New(l, true)
	f.log, f.flusher = l, l.flusher
	return f
}

// runFlusher ends the waits of a server until the end of the test.
func runFlusher(t *testing.T, s *Server) {
	var wg sync.WaitGroup
	wg.Go(func() { s.flusher.Run(t.Context().Done(), s.EndTurn) })
	t.Cleanup(wg.Wait)
}

func (l *fakeLog) Appended() uint64  { return l.appended.Load() }
func (l *fakeLog) Durable() uint64   { return l.durable.Load() }
func (l *fakeLog) NoteRefused(error) { l.isRefused.Store(true) }

func (l *fakeLog) SyncTo(operation uint64, done func(error)) {
	l.flushes <- func(err error) {
		if err == nil {
			l.durable.Store(operation)
		}
		done(err)
	}
}

// note gives a request that has run the position of the last write of its key.
func (l *fakeLog) note(r *op.Request) {
	if r.Op.Write {
		l.appended.Add(1)
		l.positions[string(r.Key)] = l.flusher.Now()
	}
	r.Needs = max(l.positions[string(r.Key)], flush.None)
}

// diskScene is a server in a bubble of synctest, with one connection.
type diskScene struct {
	*pipe
	t      *testing.T
	server *Server
	log    *fakeLog
}

func inDiskScene(t *testing.T, test func(*diskScene)) {
	synctest.Test(t, func(t *testing.T) {
		f := withLog()
		s, p := open(t, f, Options{})
		runFlusher(t, s)
		test(&diskScene{p, t, s, f.log})
	})
}

func (s *diskScene) ask(p *pipe, in, want string) {
	s.t.Helper()
	got := p.send(in)
	synctest.Wait()
	if got += p.take(); got != want {
		s.t.Fatalf("%q: %q, want %q", in, got, want)
	}
}

// endFlush ends the oldest flush, and compares the replies that follow.
func (s *diskScene) endFlush(err error, want string) {
	s.t.Helper()
	(<-s.log.flushes)(err)
	synctest.Wait()
	if got := s.take(); got != want {
		s.t.Fatalf("after a flush: %q, want %q", got, want)
	}
}

func TestReplyWaitsForItsPosition(t *testing.T) {
	for in, want := range map[string]string{
		cmd("GET", "a"):               "$1\r\n1\r\n",
		cmd("MGET", "old", "a", "no"): "*3\r\n$-1\r\n$1\r\n1\r\n$-1\r\n",
	} {
		inDiskScene(t, func(s *diskScene) {
			s.ask(connect(s.server), cmd("SET", "a", "1"), "")
			s.ask(s.pipe, in, "")
			s.endFlush(nil, want)
			s.ask(s.pipe, in, want)
		})
	}
}

func TestLaterRepliesKeepTheirOrderAndShareTheNextFlush(t *testing.T) {
	inDiskScene(t, func(s *diskScene) {
		s.ask(s.pipe, cmd("SET", "a", "1"), "")
		s.ask(s.pipe, cmd("PING")+cmd("SET", "b", "2"), "")
		s.ask(s.pipe, cmd("SET", "c", "3")+cmd("GET", "a"), "")
		s.endFlush(nil, "+OK\r\n")
		s.ask(s.pipe, cmd("SET", "d", "4"), "")
		s.endFlush(nil, "+PONG\r\n+OK\r\n+OK\r\n$1\r\n1\r\n")
		s.ask(s.pipe, cmd("GET", "old"), "")
		s.endFlush(nil, "+OK\r\n$-1\r\n")
	})
}

func TestOtherConnectionsAreNotHeld(t *testing.T) {
	inDiskScene(t, func(s *diskScene) {
		s.ask(s.pipe, cmd("SET", "a", "1"), "")
		s.ask(connect(s.server), cmd("GET", "old")+cmd("PING"), "$-1\r\n+PONG\r\n")
		s.endFlush(nil, "+OK\r\n")
	})
}

func TestRefusedFlushGivesNoSuccess(t *testing.T) {
	inDiskScene(t, func(s *diskScene) {
		s.ask(s.pipe, cmd("SET", "a", "1"), "")
		if s.endFlush(errors.New("the disk fails"), ""); !s.aborted {
			s.t.Error("the client waits for ever")
		}
	})
}

func TestQuitWaitsForHeldReplies(t *testing.T) {
	inDiskScene(t, func(s *diskScene) {
		if s.ask(s.pipe, cmd("SET", "a", "1")+cmd("QUIT"), ""); s.closing {
			s.t.Error("the connection closes before the flush")
		}
		if s.endFlush(nil, "+OK\r\n+OK\r\n"); !s.closing {
			s.t.Error("the connection stays open")
		}
	})
}

// Nothing but the end of the flush makes the loop of this connection run.
func TestFlushWakesTheConnection(t *testing.T) {
	both(t, func(t *testing.T, o Options) {
		f := withLog()
		s := serve(t, f, o)
		runFlusher(t, s)
		c := dial(t, s)
		c.send(cmd("SET", "a", "1"))
		(<-f.log.flushes)(nil)
		c.expect("+OK\r\n")
	})
}

// No other connection makes the loop run.
func TestConnectionClosesAfterItsHeldReplies(t *testing.T) {
	both(t, func(t *testing.T, o Options) {
		f := withLog()
		s := serve(t, f, o)
		runFlusher(t, s)
		for in, want := range map[string]string{cmd("QUIT"): "+OK\r\n+OK\r\n", "": "+OK\r\n"} {
			c := dial(t, s)
			if c.send(cmd("SET", "a", "1") + in); in == "" {
				c.Conn.(*net.TCPConn).CloseWrite()
			}
			(<-f.log.flushes)(nil)
			if got := c.expectClosed(); string(got) != want {
				t.Errorf("got %q before the end, want %q", got, want)
			}
		}
	})
}
