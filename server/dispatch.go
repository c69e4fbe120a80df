package server

import (
	"bytes"
	"hash/maphash"
	"strconv"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator"
	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/resp"
	"kvstore/server/command"
	"kvstore/storage/budget"
)

const overloadedReply = "-" + resp.ErrTextOverloaded + "\r\n"

// dispatch starts one command. It returns false, and does nothing, if the command must wait for a
// parked one.
func (s *session) dispatch(args [][]byte) bool {
	cmd, text := s.server.table.Resolve(nil, args)
	if cmd == nil && s.client.InMulti {
		cmd = s.server.table.Unpaired(args)
	}
	if cmd != nil && cmd.IsDisabled() {
		cmd, text = nil, command.AppendUnknownCommand(nil, args)
	}
	if cmd == nil {
		s.countStarted(nil)
		if isHTTP(args[0]) {
			s.closeAfterReplies()
			return true
		}
		s.reject(text)
		return true
	}
	if !s.mayDoAll() && !s.permits(cmd, args) {
		return true
	}
	if s.pushes.inbox.Active() && !s.admitListener(cmd) {
		return true
	}
	if s.parser.size >= budget.Small || s.client.Multi != nil {
		if decided, began := s.reserveFor(cmd, args); decided {
			return began
		}
	}
	if cmd.Protocol != 0 && s.awaitsUpgrade(cmd) {
		return true
	}
	if s.server.env.Cache.IsActive() {
		if decided, began := s.useCache(cmd, args); decided {
			return began
		}
	}
	if cmd.Flags&command.Asking != 0 {
		s.client.Asking = true
	}
	if s.client.InMulti && !cmd.Has(command.Unqueued) {
		return s.queue(cmd, args)
	}
	db, began := s.client.DB, false // once the command has started, a worker may own the session
	if cmd.Rewrite != nil {
		began = s.rewrite(cmd, args)
	} else {
		began = s.run(cmd, args, s.client.Levels)
	}
	if began && s.server.monitors.list.Load() != nil {
		s.server.monitors.broadcast(cmd, db, s.client.Addr, args)
	}
	return began
}

// awaitsUpgrade rejects a command, and returns true, if a member does not know it.
func (s *session) awaitsUpgrade(cmd *command.Command) bool {
	if cmd.Protocol == 0 || s.server.env.Cluster.AllSpeak(cmd.Protocol) {
		return false
	}
	s.countStarted(cmd)
	s.reject(command.AppendError(nil, op.ErrOldMember))
	return true
}

// isHTTP reports whether a line begins an HTTP request or is its Host header. A web page can
// make a browser inside the network send such a request, with commands in its body. Like Redis, the
// server closes the connection before it reads them.
func isHTTP(word []byte) bool {
	return bytes.EqualFold(word, []byte("POST")) || bytes.EqualFold(word, []byte("Host:"))
}

// run runs a command by its kind.
func (s *session) run(cmd *command.Command, args [][]byte, levels op.Levels) bool {
	if cmd.Op == nil && !s.checkPresence(time.Now(), 0) { // for an Op, the coordinator reads the clock and asks
		return false
	}
	if s.server.paused.state.Load() != 0 && s.postpones(cmd, args) {
		return false
	}
	if standing := s.server.hub.Standing(); standing != pubsub.Met {
		if decided, began := s.runUnmet(cmd, standing); decided {
			return began
		}
	}
	if s.server.hub.HasWaiters() && !s.hasYielded(cmd, args, levels) {
		return false
	}
	if s.pushes.inbox.Active() && !s.trackReads(cmd, args, &levels) {
		return false
	}
	switch {
	case cmd.Blocks != nil:
		return s.runBlocking(cmd, args, levels)
	case cmd.Atomic != nil && s.sharesMove(cmd, args, levels):
		return true
	case cmd.Atomic != nil, cmd.Op == nil && s.isolates(cmd, args, levels):
		return s.runTransaction(cmd, args, levels)
	case cmd.Timeout != nil:
		return s.runLasting(cmd, args, levels)
	case s.parser.size > op.Large && (cmd.Op != nil || cmd.Scatter != nil):
		return s.runWait(cmd, args, levels)
	case cmd.Op != nil:
		return s.runOp(cmd, args, levels)
	case cmd.Messaging != 0:
		return s.runMessaging(cmd, args, levels)
	case cmd.Local != nil:
		s.runLocal(cmd, args, levels)
		return true
	case cmd.Scatter != nil:
		return s.runScatter(cmd, args, levels)
	}
	return s.runWait(cmd, args, levels)
}

// rewrite runs the command that cmd wraps, with the consistency levels that cmd sets.
func (s *session) rewrite(cmd *command.Command, args [][]byte) bool {
	c := &command.Ctx{Session: &s.client, Env: s.server.env, Args: args, Levels: s.client.Levels}
	inner, levels, ok := cmd.Rewrite(c)
	text := c.Out
	if ok {
		if cmd, text = s.server.table.Resolve(nil, inner); cmd != nil {
			return s.awaitsUpgrade(cmd) || s.run(cmd, inner, levels.Or(s.client.Levels))
		}
	}
	s.countStarted(cmd)
	s.reject(text)
	return true
}

// countStarted counts a command that will get a reply.
func (s *session) countStarted(cmd *command.Command) {
	s.counters.start()
	s.client.LastCommand = cmd
}

// reject replies with an error to a command that does not run.
func (s *session) reject(text []byte) {
	text = s.doomMulti(text)
	s.server.stats.CountError(text)
	s.reply(text)
}

// reply replies to the current command.
func (s *session) reply(text []byte) {
	if s.skipsReply() {
		return
	}
	if s.pipeline.len() == 0 {
		s.output.write(text)
		return
	}
	b := s.server.pools.buffer()
	b.b = append(b.b, text...)
	s.pipeline.push(slot{done: true, reply: b})
}

// skipsReply reports whether the client wants no reply to the current command. It ends the effect
// of CLIENT REPLY SKIP.
func (s *session) skipsReply() bool {
	if s.client.Reply == command.ReplyOn {
		return false
	}
	if s.client.Reply == command.ReplySkip {
		s.client.Reply = command.ReplyOn
	}
	return true
}

// runLocal runs a Local command. Its reply goes to the output, or into a slot if earlier commands
// are parked.
func (s *session) runLocal(cmd *command.Command, args [][]byte, levels op.Levels) {
	s.countStarted(cmd)
	began := time.Now()
	parked := s.pipeline.len() > 0
	var dst *buffer
	if parked {
		dst = s.server.pools.buffer()
	} else {
		dst = s.output.buffer()
	}
	from, skipping := len(dst.b), s.client.Reply == command.ReplySkip
	c := &s.ctx
	c.Args, c.Levels, c.Out, c.Err = args, levels, dst.b, nil
	cmd.Local(c)
	dst.b = c.Out
	if c.Err != nil {
		dst.b = command.AppendError(dst.b[:from], c.Err)
	}
	c.Args, c.Out = nil, nil
	took := time.Since(began)
	s.counters.complete(cmd, dst.b[from:], took)
	s.slowLog.add(cmd, args, took)
	if s.skipsLocalReply(skipping) && cmd.Messaging != command.Subscribes {
		dst.b = dst.b[:from]
	}
	if parked {
		s.pipeline.push(slot{done: true, reply: dst})
	}
	s.applySession()
}

// applySession acts on what a Local command has changed in the session.
func (s *session) applySession() {
	if s.client.Authenticated {
		s.parser.setAuthenticated()
	}
	if s.client.Monitors != s.monitoring {
		s.monitoring = s.client.Monitors
		s.server.monitors.set(s, s.monitoring)
	}
	if s.client.Close {
		s.closeAfterReplies()
	}
}

// skipsLocalReply is skipsReply for a Local command, which may have changed the reply mode itself.
// CLIENT REPLY ON gets a reply; OFF and SKIP do not.
func (s *session) skipsLocalReply(skipping bool) bool {
	switch s.client.Reply {
	case command.ReplyOn:
		return false
	case command.ReplySkipNext:
		s.client.Reply = command.ReplySkip
	case command.ReplySkip:
		if skipping {
			s.client.Reply = command.ReplyOn
		}
	}
	return true
}

// call is a request to the cluster. Two parties hold it: the dispatcher until Submit returns, and
// the coordinator until completion. The party that releases it last processes the result.
type call struct {
	coordinator.Request
	session      *session
	cmd          *command.Command
	gather       *gather // the Scatter command that it belongs to, or nil
	slot         uint64
	hash         uint64    // of database and key; set when the call is parked
	began        time.Time // zero unless the call is timed
	slowInfo     slowInfo
	returnsValue bool   // the command returns the key's value, even if it writes
	lookedUp     []byte // a copy of the key, if a miss is to be published
	refs         atomic.Int32
	elements     int32 // while it is parked; see maxParkedElements

	deferral
	prev, next *call // neighbours in parkedCalls

	room [16]byte // for a short reply
}

func newCall() *call {
	c := &call{}
	c.Owner, c.Out = c, c.room[:0]
	return c
}

// Complete implements coordinator.Completer.
func (c *call) Complete(*coordinator.Request) {
	if g := c.gather; g != nil {
		if g.refs.Add(-1) == 0 {
			g.session.post(g)
		}
		return
	}
	if c.refs.Add(-1) == 0 {
		c.session.post(c)
	}
}

// post posts work to the session's event loop. If the cluster reports the end of its batches, the
// loop wakes up only then.
func (s *session) post(w resp.Work) {
	if s.server.endsBatches {
		s.conn.PostIn(&s.server.batch, w)
	} else {
		s.conn.Post(w)
	}
}

// Run processes the completion of a parked call on the session's loop.
func (c *call) Run() {
	s := c.session
	if s.flow.isClosed() {
		c.elements = 0
		s.server.pools.freeCall(c)
		return
	}
	s.replyReady(c.slot)
}

// timingSample is the sampling interval of request times. Each measured time counts for that many
// requests, because reading the clock twice costs as much as looking up the command.
const timingSample = 16

// prepareCall returns a call for one key.
func (s *session) prepareCall(cmd *command.Command, op *op.Op, key []byte, args [][]byte, levels op.Levels) *call {
	c := s.server.pools.call()
	c.session, c.cmd = s, cmd
	c.Op, c.Key, c.Args = op, key, args
	c.DB, c.Proto, c.Levels, c.Client, c.Sender = s.client.DB, s.client.Proto, levels, s.client.ID, &s.presence
	if s.server.hub.ReportsMisses() {
		c.lookedUp = append([]byte{}, key...)
	}
	c.Out = c.Out[:0]
	c.returnsValue = cmd.ReturnsValue != nil && cmd.ReturnsValue(args)
	c.slowInfo.since = time.Time{}
	return c
}

// runOp submits an operation on one key. If an earlier command on the key is in flight, it may
// defer the operation instead.
func (s *session) runOp(cmd *command.Command, args [][]byte, levels op.Levels) bool {
	key, asking, hash := args[cmd.KeyIndex(args)], s.client.Asking, uint64(0)
	var before *call
	if s.pipeline.pending > 0 {
		hash = s.hash(key)
		before = s.pipeline.parked.latest(hash)
	}
	if s.router.redirects() && s.redirected(args, 1, cmd.KeyIndex(args), 1) {
		s.countStarted(cmd)
		return true
	}
	var start time.Time
	if s.slowLog.timesLocal() {
		start = time.Now()
	}
	c := s.prepareCall(cmd, cmd.Op, key, args, levels)
	c.began, c.Paged = time.Time{}, true
	if s.counters.started%timingSample == 0 {
		c.began = time.Now()
	}
	parked, behind := true, !c.maySubmit(before)
	if !behind {
		parked, behind = c.submit()
	}
	if behind && !s.deferrals.add(c) {
		s.server.pools.freeCall(c)
		s.client.Asking = asking
		return false
	}
	s.countStarted(cmd)
	mute := s.client.Reply != command.ReplyOn && s.skipsReply()
	if parked || behind {
		if c.hash = hash; hash == 0 {
			c.hash = s.hash(key)
		}
		s.slowLog.keep(&c.slowInfo, key, args, s.parser.size)
		c.elements = int32(max(len(args)-fewArgs, 0))
		c.slot = s.pipeline.push(slot{noReply: mute, call: c})
		return true
	}
	if !start.IsZero() {
		s.slowLog.add(cmd, args, time.Since(start))
	}
	if s.pipeline.len() > 0 || c.More != nil {
		s.pipeline.push(slot{done: true, noReply: mute, call: c})
		s.continueReply()
		return true
	}
	s.appendCallReply(c, mute)
	return true
}

// appendCallReply appends the reply of a completed call to the output.
func (s *session) appendCallReply(c *call, mute bool) {
	out := s.output.buffer()
	from := len(out.b)
	if c.Err != nil {
		out.b = command.AppendError(out.b, c.Err)
	} else if from == 0 && len(c.Out) > maxPooledBuffer {
		out.b, c.Out = c.Out, nil
	} else {
		out.b = append(out.b, c.Out...)
	}
	if !c.began.IsZero() {
		s.server.stats.Commands[c.cmd.Index()].Time(time.Since(c.began), timingSample)
	}
	s.counters.complete(c.cmd, out.b[from:], 0)
	s.slowLog.addParked(c.cmd, &c.slowInfo)
	s.counters.lookup(c, out.b[from:])
	if mute {
		out.b = out.b[:from]
	}
	s.server.pools.freeCall(c)
}

// router decides whether a client is sent to another node. The zero router is that of a client
// that sees one Redis.
type router struct {
	locate func(key []byte) (slot int, addr string) // Options.Redirect
	client *command.Session
}

func (r *router) redirects() bool { return r.locate != nil }

// crossSlot is Redis's error for a command whose keys no single node serves.
const crossSlot = "-CROSSSLOT Keys in request don't hash to the same slot\r\n"

// redirection returns MOVED if another node serves the keys, or CROSSSLOT if the keys are in several
// slots and this node does not serve all of them. It returns nil if the command runs here. After
// ASKING the next command always runs here.
func (r *router) redirection(args [][]byte, n, first, step int) []byte {
	if r.client.Asking {
		r.client.Asking = false
		return nil
	}
	slot, addr, several := 0, "", false
	for i := range n {
		at, to := r.locate(args[first+i*step])
		several = several || i > 0 && at != slot
		if slot = at; addr == "" {
			addr = to
		}
	}
	switch {
	case addr == "":
		return nil
	case several:
		return []byte(crossSlot)
	}
	text := strconv.AppendInt([]byte("-MOVED "), int64(slot), 10)
	text = append(append(text, ' '), addr...)
	return append(text, '\r', '\n')
}

// redirected rejects a command, and returns true, if the router has a redirection for it.
func (s *session) redirected(args [][]byte, n, first, step int) bool {
	text := s.router.redirection(args, n, first, step)
	if text != nil {
		s.reject(text)
	}
	return text != nil
}

// hash returns a hash of key and the selected database.
func (s *session) hash(key []byte) uint64 {
	return maphash.Bytes(s.server.seed, key)<<8 | uint64(s.client.DB)
}

// replyReady marks a slot as done. It appends the replies that no longer wait for an earlier one.
func (s *session) replyReady(at uint64) {
	if s.deferrals.complete(&s.pipeline, at); s.memory.incoming != 0 {
		s.endIncoming()
	}
	s.appendReplies()
}

func (s *session) appendReplies() {
	for {
		done, ok := s.pipeline.pop()
		if !ok {
			break
		}
		s.appendSlotReply(&done)
		if done.endsPacket {
			s.output.endPacket()
		}
	}
	if s.flow.isClosing() && s.pipeline.len() == 0 {
		s.conn.Close()
		return
	}
	s.resume()
}

// appendSlotReply appends the reply of the oldest slot.
func (s *session) appendSlotReply(done *slot) {
	switch {
	case done.call != nil:
		s.appendCallReply(done.call, done.noReply)
	case done.gather != nil:
		s.appendScatterReply(done.gather, done.noReply)
	case done.txn != nil:
		s.appendTransactionReply(done.txn, done.noReply)
	case done.job != nil:
		s.appendJobReply(done.job, done.noReply)
	case done.reply != nil:
		s.output.write(done.reply.b)
		s.server.pools.freeBuffer(done.reply)
	}
}
