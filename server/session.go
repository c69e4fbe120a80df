package server

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/resp"
	"kvstore/server/command"
	"kvstore/storage/pieces"
)

// maxStalledInput is the limit of buffered input behind a stalled command. Above it the session
// stops reading.
const maxStalledInput = 64 << 10

// session is the server's side of one client connection. It belongs to the connection's event loop.
// While a worker runs one of its commands, the embedded Session belongs to the worker.
type session struct {
	command.Session
	server   *Server
	conn     resp.Conn
	guard    resp.Guard
	redirect func(key []byte) (slot int, addr string) // Options.Redirect, or nil for a client that sees one Redis
	ctx      command.Ctx
	args     [][]byte // storage for the arguments of the current command
	hashes   []uint64 // storage for the hashes of its keys

	in           *buffer // buffered input; in[:inPos] has run already; nil if empty
	inPos        int     // at most half of in; then the rest moves to the start
	mayKeepInput bool    // runBuffered runs commands from in, whose arguments may keep the buffer
	inputKept    bool    // a command has kept the buffer in
	size         int     // bytes of the current command
	out          *buffer // replies not yet passed to conn, in order; nil if empty
	sealed       int     // out[:sealed] may be sent
	packetEnd    int     // out[:packetEnd] completes the replies to a packet
	heldBytes    int     // number of bytes at the end of out that wait for the other replies to their packet
	pipeline     pipeline
	deferred     int // bytes held by deferred calls

	stalled     bool // the next command waits for a parked one, or for the client to read
	fullLen     int  // length of the pipeline if the session stalled because it was full, else 0
	paused      bool // the session has stopped reading
	blocked     bool // a worker runs a command
	postponed   bool // the next command waits for the end of CLIENT PAUSE
	needsIdle   bool // the next command needs a worker, so it waits for all earlier ones
	fetching    bool // the next page of a long reply is on its way
	exclusive   bool // a transaction runs alone
	inputClosed bool // the client has closed its half of the connection
	closing     bool // run no more commands, and close after the last reply
	closed      bool

	pushing
	yielding
	delivering
	heldMemory
	presence presence
	waiter   *waiter      // the running blocking command, or nil
	waiting  atomic.Int32 // see notWaiting

	lastSlow   time.Duration // of the last parked command in the slow log
	turnTime   time.Time     // the time of this turn, or zero; see now
	monitoring bool          // the session is in Server.monitors

	commandsRun    uint64 // commands started
	received, sent uint64 // bytes
	processed      int64  // commands not yet added to Stats.Processed
	hits, misses   int64  // lookups not yet added to Stats

	mu   sync.Mutex
	info command.ClientInfo // guarded by mu; a copy for other goroutines
}

func newSession(server *Server, c resp.Conn, id uint64) *session {
	now := time.Now()
	s := &session{server: server, conn: c}
	s.Session = command.Session{
		ID: id, Addr: c.RemoteAddr().String(), LAddr: c.LocalAddr().String(), Proto: 2,
		Created: now, LastActive: now, Sender: s,
	}
	s.presence.cleared.Store(server.backlogCleared.Load())
	if socket := c.LocalAddr(); socket.Network() == "unix" { // as Redis shows it
		s.Addr, s.LAddr = socket.String()+":0", socket.String()+":0"
	}
	if s.Single = server.isSingle(c.LocalAddr()); !s.Single {
		s.redirect = server.options.Redirect
	}
	if server.isClustered() {
		s.pipeline.expected = replyWindow / firstWindow
	}
	s.inbox = server.env.Broker.Open(id, func() { c.Post((*pushWork)(s)) })
	s.Push = s.inbox
	s.Account, s.Authenticated = server.env.Users.Initial()
	s.guard = resp.NewGuard(server.options.Limits, !s.Authenticated)
	s.ctx = command.Ctx{Session: &s.Session, Env: server.env}
	s.publish()
	return s
}

// Receive runs the complete commands in the input and buffers the rest.
func (s *session) Receive(in []byte) {
	s.received += uint64(len(in))
	s.server.stats.InputBytes.Add(int64(len(in)))
	now := time.Now() // the process may have paused within this turn
	if s.turnTime.IsZero() {
		s.turnTime = now
	}
	if s.checkPresence(now, len(in)); s.closing {
		return
	}
	if len(s.deliveries) > 0 {
		s.confirmDeliveries(0)
	}
	if !s.blocked {
		s.LastActive = s.now()
	}
	if s.in == nil {
		in = in[s.pump(in):]
		if len(in) == 0 || s.closing {
			return
		}
		s.in = s.server.pools.buffer()
		s.in.b = append(s.in.b, in...)
	} else {
		s.in.b = pieces.Append(s.in.b, in)
		s.runBuffered()
	}
	s.updateReading()
}

// bufferAllowance is the part of each connection's buffers that does not count towards
// Options.MaxBuffered.
const bufferAllowance = 16 << 10

// runBuffered runs buffered commands.
func (s *session) runBuffered() {
	if s.in == nil || s.closing {
		return
	}
	s.mayKeepInput = true
	s.inPos += s.pump(s.in.b[s.inPos:])
	s.mayKeepInput = false
	if s.inputKept {
		s.inputKept = false
		rest := s.in.b[s.inPos:]
		s.in, s.inPos = s.server.pools.buffer(), 0
		s.in.b = append(s.in.b, rest...)
	}
	if s.inPos == len(s.in.b) || s.closing {
		s.server.pools.freeBuffer(s.in)
		s.in, s.inPos = nil, 0
		return
	}
	// Move the rest only if it is the smaller half. Otherwise a long input behind a stalled command
	// would move again for each command that runs.
	if 2*s.inPos >= len(s.in.b) {
		s.in.b = s.in.b[:copy(s.in.b, s.in.b[s.inPos:])]
		s.inPos = 0
	}
}

// pendingInput returns the number of buffered bytes that have not run.
func (s *session) pendingInput() int {
	if s.in == nil {
		return 0
	}
	return len(s.in.b) - s.inPos
}

// updateReading stops reading while too much input waits behind a stalled command, or while there is no
// memory for the rest of a partial one. Behind a client that waits for elements it reads on, to notice the
// end of the connection. So it does while it is listening.
func (s *session) updateReading() {
	listens := s.presence.state == listening
	stalled := s.stalled && s.waiting.Load() == notWaiting && !listens
	lacksRoom := !stalled && !listens && !s.makeRoomForInput()
	if full := stalled && s.pendingInput() > maxStalledInput; (full || lacksRoom) && !s.paused {
		s.paused = true
		s.conn.Pause()
	} else if s.paused && !stalled && !lacksRoom {
		s.paused = false
		s.conn.Resume()
	}
}

// pump dispatches the commands in the input. It stops at one that must wait or is partial, and
// returns the number of bytes used.
func (s *session) pump(in []byte) (used int) {
	s.stalled, s.fullLen = false, 0
	largest := 0
	for used < len(in) && !s.closing {
		if s.mustWait() {
			s.stalled = true
			if s.pipelineFull() {
				s.fullLen = s.pipeline.len()
			}
			break
		}
		args, n, err := s.guard.Next(in[used:], s.args[:0])
		if err != nil {
			s.reject(resp.AppendProtocolError(nil, err))
			s.closeAfterReplies()
			break
		}
		if n == 0 {
			break
		}
		s.args = args
		largest, s.size = max(largest, len(args)), n
		if len(args) > 0 && !s.dispatch(args) {
			s.stalled = true
			break
		}
		if s.incoming != 0 {
			s.endIncoming()
		}
		used += n
	}
	s.endPacket()
	s.dropArgs(largest)
	return used
}

// endPacket marks the last command as the end of a packet, so that its replies need not wait for
// those to later input.
func (s *session) endPacket() {
	if s.pipeline.len() > 0 {
		s.pipeline.at(s.pipeline.tail - 1).endsPacket = true
	} else if s.out != nil {
		s.packetEnd = len(s.out.b)
	}
}

// maxKeptArgs is the largest number of arguments whose storage a session keeps.
const maxKeptArgs = 16

// dropArgs clears the arguments, so that they do not keep the input in memory.
func (s *session) dropArgs(n int) {
	if n > maxKeptArgs {
		s.args = nil
		return
	}
	clear(s.args[:min(n, cap(s.args))])
}

// mustWait reports whether the next command must wait, whichever it is.
func (s *session) mustWait() bool {
	return s.blocked || s.waiter != nil || s.yield != nil || s.exclusive || s.needsIdle && s.pipeline.pending > 0 || s.pipelineFull() ||
		s.pipeline.parked.elements >= maxParkedElements || s.holdsTooMuch() || s.presence.state == listening
}

// pipelineFull reports whether the pipeline is full. Its limit is lower while the cluster is busy.
// A command that waits in the client's socket costs nothing yet; more commands in flight would only
// delay the others until some are refused.
func (s *session) pipelineFull() bool {
	n := s.pipeline.len() + s.pipeline.extended
	return n >= min(busyParked, s.server.options.MaxParked) && (n >= s.server.options.MaxParked || s.server.busy())
}

// unreadOutput returns the number of bytes of replies that the client has not read, including those
// that wait for earlier replies.
func (s *session) unreadOutput() int {
	n := s.conn.Pending() + s.pipeline.heldBytes + int(s.queuedPages.Load())
	if s.out != nil {
		n += len(s.out.b)
	}
	return n
}

// resume continues after an event that the session may have waited for. The loop calls it outside
// Receive.
func (s *session) resume() {
	if s.closed {
		return
	}
	s.continueReply()
	// A full pipeline resumes when it is half empty. Resuming after each reply would move the rest
	// of the input each time.
	if s.stalled && !s.mustWait() && (s.fullLen == 0 || 2*s.pipeline.len() <= s.fullLen) {
		s.runBuffered()
		s.updateReading()
	} else if s.paused && !s.stalled {
		s.updateReading()
	}
	if s.backlog {
		s.pushItems()
	}
	s.closeIfInputEnded()
	s.conn.Touch()
}

// Ended runs the commands received so far and then closes the connection.
func (s *session) Ended() {
	if s.inputClosed = true; s.waiter != nil && time.Since(s.waiter.began) > halfCloseWithin {
		s.abandonWait()
	}
	s.checkPresence(time.Now(), 0)
	s.closeIfInputEnded()
}

// closeIfInputEnded calls closeAfterReplies if the client has closed its half and all its commands
// are dispatched. Remaining input is a partial command, or follows a command that waits for elements.
func (s *session) closeIfInputEnded() {
	if s.inputClosed && !s.closing && (!s.stalled && s.waiter == nil || s.waiting.Load() != notWaiting) {
		s.closeAfterReplies()
	}
}

// closeAfterReplies stops dispatching. The connection closes after the last reply.
func (s *session) closeAfterReplies() {
	s.closing = true
	if s.abandonWait(); s.pipeline.len() == 0 && s.waiter == nil {
		s.conn.Close()
	}
}

// output returns the buffer for replies.
func (s *session) output() *buffer {
	if s.out == nil {
		s.out = s.server.pools.buffer()
	}
	return s.out
}

// Seal marks the replies that Flush may send.
//
// Replies that need other nodes arrive in groups of two or three. A client that sends many commands
// in one packet usually waits for all replies. So replies wait a short time for the others to the
// same packet.
func (s *session) Seal() {
	s.sealed, s.heldBytes, s.turnTime = 0, 0, time.Time{}
	if s.out != nil {
		s.sealed = len(s.out.b)
		if more := s.sealed - s.packetEnd; more > 0 && more <= maxHeldReplies && s.mayHold() && s.conn.Hold() {
			s.sealed, s.heldBytes = s.packetEnd, more
		}
	}
	if s.presence.state == watched {
		s.endWatch()
	}
	if !s.blocked {
		s.publish()
	}
}

// maxHeldReplies is the largest number of bytes of replies that wait for others.
const maxHeldReplies = 16 << 10

// mayHold reports whether the missing replies are in flight and nothing waits for the client to
// read the others.
func (s *session) mayHold() bool {
	return s.pipeline.pending > 0 && !s.stalled && !s.blocked && !s.closing
}

// Flush sends the sealed replies.
func (s *session) Flush() {
	if s.sealed == 0 {
		return
	}
	n := s.sealed
	s.sealed = 0
	s.sent += uint64(n)
	s.server.stats.OutputBytes.Add(int64(n))
	rest := s.send(n)
	if s.closed {
		return // Send closed the connection
	}
	if int64(s.conn.Pending())+s.queuedPages.Load() > s.server.limits.outputLimit.Load() {
		s.server.slowReaders.Add(1)
		s.conn.Abort()
	}
	s.packetEnd = max(s.packetEnd-n, 0)
	if rest == 0 {
		s.server.pools.freeBuffer(s.out)
		s.out = nil
	} else if rest > s.heldBytes {
		s.conn.Touch()
	}
	if s.backlog || s.stalled && !s.mustWait() || s.pipeline.pagedSlot() != nil {
		s.conn.Post((*resumeWork)(s))
	}
}

// resumeWork is the Work that continues with the input in the next turn.
type resumeWork session

func (w *resumeWork) Run() { (*session)(w).resume() }

// Drained continues with the input once the client has read its replies.
func (s *session) Drained() {
	if s.stalled || s.backlog || s.pipeline.pagedSlot() != nil {
		s.resume()
	}
}

// Closed ends the session. Calls in flight complete later, and are only freed then.
func (s *session) Closed(err error) {
	s.closed, s.closing = true, true
	if errors.Is(err, resp.ErrStuck) {
		s.server.slowReaders.Add(1)
	}
	s.publishCounters()
	s.setBuffered(buffers{})
	s.endIncoming()
	s.leaveWindow(s.windowKeys)
	s.pipeline.cancel()
	s.in, s.inPos, s.out, s.args = nil, 0, nil, nil
	s.packetEnd, s.heldBytes = 0, 0
	if s.monitoring {
		s.server.monitors.set(s, false)
	}
	s.setPostponed(false)
	s.abandonWait()
	s.endDeliveries()
	s.leave()
	s.server.removeSession(s)
}

// publish updates the copy of the session's state that other goroutines see.
func (s *session) publish() {
	s.publishCounters()
	s.Commands, s.TotalIn, s.TotalOut = s.commandsRun, s.received, s.sent
	s.QueryBytes = s.pendingInput() + s.deferred + s.Multi.Size()
	s.OutputBytes = s.unreadOutput()
	s.countBuffered(s.OutputBytes)
	s.mu.Lock()
	s.info.Session = s.Session
	s.info.Working, s.info.Blocked = s.blocked, s.postponed || s.waiting.Load() != notWaiting
	s.mu.Unlock()
}
