package server

import (
	"time"

	"kvstore/server/pipeline"
	"kvstore/storage/budget"
)

// Many libraries send a whole pipeline before they read. If such a client's replies fill the socket, the session runs
// no further command. If the session also stopped reading, both sides would wait for ever. So it reads ahead:
//
//	the client                                        the session
//	takes replies                                     lets the input wait in the socket
//	has taken none for a moment                       reads on, while the memory for input lasts
//	has taken none for long, and that memory is full  closes the connection with an error

// textPipelineTooLarge does not advise a retry, because a part of the pipeline has run.
const textPipelineTooLarge = "-ERR the pipeline does not fit into server.memory_budget, and its rest has not run: read replies while sending, or send less at once\r\n"

// jam is the time in which both input and replies wait for a client.
type jam struct {
	timer   pipeline.Retry
	taken   uint64    // bytes of replies that the socket had accepted at movedAt
	movedAt time.Time // zero without a jam
	isRead  bool      // the client has taken replies after a standstill, so it reads while it sends
}

// observe takes the bytes that the socket has accepted, and returns for how long they have stayed the same.
func (j *jam) observe(taken uint64, now time.Time) (still time.Duration) {
	if j.movedAt.IsZero() || taken != j.taken {
		j.isRead = j.isRead || !j.movedAt.IsZero() && now.Sub(j.movedAt) >= housekeepingInterval
		j.taken, j.movedAt = taken, now
	}
	return now.Sub(j.movedAt)
}

// end follows when the input no longer waits.
func (j *jam) end() { j.movedAt, j.isRead = time.Time{}, false }

// limits returns the standstills after which the session reads on, and after which it gives up. A client that is known
// to read gets more time, because a socket shows a slow reader's progress only in large steps.
func (j *jam) limits() (readOn, giveUp time.Duration) {
	if j.isRead {
		return stalledAfter, inputPatience
	}
	return housekeepingInterval, maxFullTime
}

// readsAhead reports whether a session whose input waits behind a stalled command has to read on.
func (s *session) readsAhead() bool {
	unsent := s.conn.Pending()
	if unsent == 0 || s.flow.isClosing() {
		return s.input.isInterrupted
	}
	still := s.jam.observe(s.pipe.Output.Sent-uint64(unsent), time.Now())
	s.jam.timer.After(housekeepingInterval)
	switch readOn, giveUp := s.jam.limits(); {
	case still < readOn:
		return false
	case s.makeRoomAhead():
		return true
	case still < giveUp:
		return false
	}
	s.refusePipeline()
	return true // the rest of the input is dropped, so that the client gets to read the error
}

// makeRoomAhead grows the input for the next read, and reports whether it could. All connections together get the share
// of large commands, and leave half of MaxBuffered to others. A client that has not logged in gets nothing.
func (s *session) makeRoomAhead() bool {
	have := s.input.pending()
	all := s.server.held.input.Load() + int64(have-s.memory.counted.input)
	if !s.parser.isAuthenticated() || all >= min(budget.Room()/incomingShare, int64(s.server.options.MaxBuffered/2)) {
		return false
	}
	return s.input.growTowards(have+max(have/4, readSize)) == nil
}

// refusePipeline closes the connection after the replies so far and an error.
func (s *session) refusePipeline() {
	s.server.slowReaders.Add(1)
	s.server.options.Logger.Warn().Stringer("client", s.conn.RemoteAddr()).Int("bytes", s.input.pending()).
		Msg("a client sends a pipeline without reading its replies, and server.memory_budget has no room for more; closing its connection")
	if s.pipe.OnWorker() { // no error can follow a reply that has not ended
		s.conn.Abort()
		return
	}
	s.interrupt([]byte(textPipelineTooLarge))
}

// reviewJam looks at a jam again.
func (s *session) reviewJam() {
	if !s.flow.isClosing() {
		s.updateReading()
		s.conn.Touch()
	}
}
