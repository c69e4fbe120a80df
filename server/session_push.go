package server

import (
	"math"
	"strings"
	"time"

	"kvstore/cluster/op"
	"kvstore/server/command"
	"kvstore/server/push"
)

// pushing is the state of a session's output that no command has asked for; see package push.
type pushing struct {
	inbox    *push.Client // Session.Push, for use while a worker owns the Session
	backlog  bool         // the inbox has items for which the session is not woken again
	retrying bool         // retryWork will run
}

// pushWork is the Work that moves items from the inbox to the output.
type pushWork session

func (w *pushWork) Run() { (*session)(w).pushItems() }

// pushItems moves items to the output, unless the client has not read the last ones. In the inbox
// they take less memory, because subscribers share them.
func (s *session) pushItems() {
	switch o := &s.server.options; {
	case s.closing:
	case s.inbox.Overflowed():
		s.server.slowReaders.Add(1)
		s.closing = true
		s.conn.Abort()
		return
	case s.waiter != nil && s.waiter.state == waiterTaking: // its reply comes first
	case s.blocked, s.conn.Pending() > 0, s.pipeline.heldBytes > o.OutputPause:
	case s.out != nil && len(s.out.b) > o.OutputPause:
		s.backlog = true
		return
	case s.inbox.Queued() > bufferAllowance && !s.server.hasRoomToPush(s.inbox.NextBytes(o.OutputPause)):
		s.retryAfter(memoryRetry)
	default:
		s.drain(o.OutputPause)
		return
	}
	s.backlog = true
	s.inbox.Postpone()
}

// drain appends about room bytes of items, behind the replies to the commands under way.
func (s *session) drain(room int) {
	if s.backlog = false; s.inbox.Queued() == 0 {
		return
	}
	var dst *buffer
	if s.pipeline.len() == 0 {
		dst = s.output()
	} else {
		dst = s.server.pools.buffer()
	}
	if dst.b, s.backlog = s.inbox.Drain(dst.b, s.Proto, room); dst != s.out {
		s.pipeline.push(slot{done: true, reply: dst})
	}
	s.endPacket()
	s.countBuffered(s.unreadOutput())
	s.conn.Touch()
	if s.backlog {
		s.conn.Post((*pushWork)(s))
	}
}

// How long a publisher waits for subscribers that are behind, and a subscriber for memory.
const (
	congestionRetry = time.Millisecond
	memoryRetry     = 10 * time.Millisecond
)

// retryAfter resumes the session later.
func (s *session) retryAfter(d time.Duration) {
	if !s.retrying {
		s.retrying = true
		time.AfterFunc(d, func() { s.conn.Post((*retryWork)(s)) })
	}
}

// retryWork is the Work of retryAfter.
type retryWork session

func (w *retryWork) Run() {
	w.retrying = false
	(*session)(w).resume()
}

// leave ends the subscriptions of a closed session, unless a worker still uses them.
func (s *session) leave() {
	if s.blocked {
		s.inbox.Postpone()
		return
	}
	if s.inbox.Close(); s.inbox.Active() {
		s.conn.Post((*resumeWork)(s)) // the end of that turn tells the other nodes
	}
}

// admitListener prepares a command of a client that subscribes or tracks keys. If the command is not
// allowed, it replies with an error and returns false.
func (s *session) admitListener(cmd *command.Command) bool {
	s.drain(math.MaxInt32) // a reply tells the client that it has all earlier items
	if s.Caching && !s.InMulti && (s.LastCommand == nil || !strings.HasPrefix(s.LastCommand.FullName(), "client|")) {
		s.Caching = false
	}
	text := s.RefuseSubscriber(cmd)
	if text != nil {
		s.countStarted(cmd)
		s.server.stats.Commands[cmd.Index()].Rejected.Add(1)
		s.reject(text)
	}
	return text == nil
}

// trackReads notes the keys that a command reads, and raises its read level to a quorum: a single
// replica may lack a write that is reported already. It returns false if the command must wait.
func (s *session) trackReads(cmd *command.Command, args [][]byte, levels *op.Levels) bool {
	if cmd.Local != nil || cmd.Atomic == nil && cmd.Flags&command.ReadOnly == 0 || !s.inbox.TracksReads(s.Caching) {
		return true
	}
	broker := s.server.env.Broker
	if !broker.Follow() {
		s.retryAfter(congestionRetry)
		return false
	}
	note := func(cmd *command.Command, _ uint8, args [][]byte) {
		cmd.EachCachedKey(args, func(key []byte) { broker.Read(key, s.ID) })
	}
	if note(cmd, s.DB, args); s.InMulti {
		s.Multi.EachCommand(note)
	}
	n, defaults := s.server.env.Cluster.Replication()
	switch r := levels.Or(defaults).R; {
	case r == op.LocalOne:
		levels.R = op.LocalQuorum
	case r > 0 && int(r) <= n/2:
		levels.R = op.Quorum
	}
	return true
}

// runMessaging runs a Local command that concerns other nodes. It returns false if the command must
// wait.
func (s *session) runMessaging(cmd *command.Command, args [][]byte, levels op.Levels) bool {
	broker := s.server.env.Broker
	if cmd.Messaging == command.Publishes {
		// A subscriber must find what the publisher has written before.
		if s.needsIdle = s.pipeline.pending > 0; s.needsIdle {
			return false
		}
		if broker.Congested() {
			s.retryAfter(congestionRetry)
			return false
		}
	}
	if n, first, step := cmd.Keys(args); n > 0 && s.redirect != nil && s.redirected(args, n, first, step) {
		s.countStarted(cmd)
		return true
	}
	if cmd.Messaging == command.Publishes {
		s.runLocal(cmd, args, levels)
		return true
	}
	g := &gate{s, s.pipeline.push(slot{})}
	s.runLocal(cmd, args, levels)
	broker.Hub.Sync(func() { s.conn.Post(g) })
	return true
}

// gate is a slot without a reply. It holds back the replies behind it until all nodes know of a
// subscription, so that a message published on any node after the confirmation arrives.
type gate struct {
	session *session
	slot    uint64
}

// Run implements resp.Work.
func (g *gate) Run() {
	if !g.session.closed {
		g.session.replyReady(g.slot)
	}
}

// announceWork is the Work that continues an EXEC once all nodes know of its subscriptions.
type announceWork transaction

func (w *announceWork) Run() {
	t := (*transaction)(w)
	t.endIf(t.continueExec())
}
