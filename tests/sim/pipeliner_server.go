package sim

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/ring"
	"kvstore/resp"
	"kvstore/server"
	"kvstore/server/command"
	"kvstore/tests/fake"
)

// frontend serves the pipeliners of a process. It runs package server and its sessions on the
// process's event loops, without sockets.
type frontend struct {
	w      *World
	server *server.Server
	env    *command.Env
	events resp.Events
	loops  *eventLoops
	conns  []*clientConn // open connections
	opened int
}

// serve starts the frontend of an open process.
func (w *World) serve(p *process) *frontend {
	env := &command.Env{Table: w.table, Keys: p.node.Keyspace, Topology: p.node, Readiness: fake.Ready{}, Cache: p.node.Cache}
	o := server.Options{Env: env, Workers: 1, MaxUnderWay: w.c.MaxUnderWay}
	o.Parts = server.Parts{Requests: p.node.Requests, Clients: p.node.Clients, ClientPause: p.node.ClientPause, Hub: p.node.Hub(), Holds: p.node.Replica.Holds()}
	if w.c.ClusterScope {
		env.ClusterScope, env.Single, o.IsOutdated = true, true, p.node.NewRecovery().IsDue
	}
	if w.c.Shards {
		o.Redirect = func(key []byte) (slot int, addr string) { return int(ring.SlotOf(key)), "" }
	}
	s, err := server.New(o)
	if err != nil {
		panic(err) // the options are valid
	}
	s.SetOrderedPipelines(w.c.Ordered || w.c.Redis)
	f := &frontend{w: w, server: s, env: env, events: s.Attach(), loops: p.rpc.loops}
	f.loops.serve(f.events)
	if w.c.Events != "" {
		p.node.Hub().SetEvents(w.c.Events)
	}
	return f
}

// drainWithin is how long a process that stops waits for running commands.
const drainWithin = 5 * time.Second

// stop answers the running commands and closes all connections. f may be nil.
func (f *frontend) stop() {
	if f != nil {
		ctx, cancel := context.WithTimeout(context.Background(), drainWithin)
		defer cancel()
		_ = f.server.Detach(ctx) // the clients notice it on their connections
	}
}

// kill breaks all connections at once. f may be nil.
func (f *frontend) kill() {
	if f == nil {
		return
	}
	for _, l := range slices.Clone(f.conns) {
		f.w.loop.after(time.Millisecond, l.end)
	}
	f.w.background.Go(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = f.server.Detach(ctx)
	})
}

// clientConn is a pipeliner's end of a connection to a process.
type clientConn struct {
	client  *pipeliner
	process *process
	socket  *socket
	sent    []*Command // commands without a reply, in order
	in      []byte     // incomplete replies
	over    bool

	toClient, toServer sequence
	waitsSince         time.Time // of the last byte that was sent; zero after a reply. See resp.Peer.Waited
}

// sequence keeps the order of one direction of a connection. When a pause ends, a new event can run
// before those that were held.
type sequence struct {
	mu      sync.Mutex
	actions []func() // guarded by mu
}

// add appends an action, and returns a function that runs the oldest one.
func (s *sequence) add(do func()) (next func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.actions = append(s.actions, do)
	return func() {
		s.mu.Lock()
		oldest := s.actions[0]
		s.actions = s.actions[1:]
		s.mu.Unlock()
		oldest()
	}
}

// clientLatency is the one-way delay between a client and its server.
const clientLatency = 100 * time.Microsecond

// connect opens a connection. Connections are assigned to the event loops in rotation.
func (f *frontend) connect(c *pipeliner, p *process) *clientConn {
	l := &clientConn{client: c, process: p}
	e := f.loops.all[f.opened%len(f.loops.all)]
	f.opened++
	l.socket = e.open(f.events, func(b []byte) {
		b = slices.Clone(b)
		l.answer(func() { l.receive(b) })
	}, func() { l.answer(l.end) })
	f.conns = append(f.conns, l)
	return l
}

// answer runs do at the client after the network delay.
func (l *clientConn) answer(do func()) {
	w, do := l.client.w, l.toClient.add(do)
	leave := func() { w.loop.at(w.loop.instant(time.Now().Add(clientLatency)), do) }
	if !w.net.Hold(l.process.machine.index, leave) {
		leave()
	}
}

// send sends bytes to the server.
func (l *clientConn) send(b []byte) {
	l.waitsSince = time.Now()
	l.arrive(func() { l.socket.unread.Add(int64(len(b))) }, func() {
		l.socket.receive(b)
		l.socket.loop.post(func() { l.socket.unread.Add(-int64(len(b))) })
	})
}

// arrive runs do at the server after the network delay, in the order of the client's actions. inKernel
// comes first, and does not wait for the end of a pause.
func (l *clientConn) arrive(inKernel, do func()) {
	w, do := l.client.w, l.toServer.add(do)
	w.loop.at(w.loop.instant(time.Now().Add(clientLatency)), func() {
		if inKernel(); !l.process.killed && !w.net.Hold(l.process.machine.index, do) {
			do()
		}
	})
}

// receive parses the bytes of replies.
func (l *clientConn) receive(b []byte) {
	if l.over {
		return
	}
	l.in, l.waitsSince = append(l.in, b...), time.Time{}
	for len(l.sent) > 0 {
		n, _ := redcon.ReadNextRESP(l.in)
		if n == 0 {
			return
		}
		c := l.sent[0]
		l.sent = l.sent[1:]
		l.client.answered(c, string(l.in[:n]))
		l.in = l.in[n:]
	}
	l.client.schedule(l.client.w.c.ThinkTime)
}

// end ends the connection. Commands without a reply may have taken effect, or may do so later.
func (l *clientConn) end() {
	if l.over {
		return
	}
	l.over = true
	f := l.process.frontend
	f.conns = slices.DeleteFunc(f.conns, func(other *clientConn) bool { return other == l })
	l.client.disconnected(l)
}

// leave closes the connection from the client's side.
func (l *clientConn) leave() {
	var waited time.Duration
	if !l.waitsSince.IsZero() {
		waited = time.Since(l.waitsSince)
	}
	l.arrive(func() {
		if !l.client.w.c.BlindSockets {
			l.socket.waited.Store(int64(waited))
			l.socket.hungUp.Store(true)
		}
	}, l.socket.leave)
	l.end()
}
