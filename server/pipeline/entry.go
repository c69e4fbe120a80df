package pipeline

import (
	"math"
	"sync/atomic"

	"kvstore/cluster/op"
	"kvstore/server/admission"
)

// running is a command that has begun at the cluster or on a worker: a call, a gather, a transaction or a job.
// A burst stands for several commands.
type running interface {
	// mayWrite reports whether the command may still have an effect on keys.
	mayWrite() bool
	// parkedCalls returns the calls behind which later commands on the same keys wait.
	parkedCalls() []*call

	// The other methods are valid once the command is done.

	// size returns the bytes of the reply, and those of the values that were examined for it.
	size() (reply, examined int)
	// failure returns why the cluster has not completed the command, or nil.
	failure() error
	// pages returns the present page of the reply, and the further ones, which may be nil.
	pages() (page *[]byte, more *op.Pages)
	// appendReply appends the reply to the session's output, and ends the command.
	appendReply(mute bool)
}

// working is a running command that occupies a worker.
type working interface {
	interrupt()
	mayWaitForEver() bool
}

// entry holds the place of one command in the order of replies. It has a running command, or a finished reply, or
// neither while it only holds back later replies.
type entry struct {
	done       bool
	noReply    bool  // the client wants no reply (CLIENT REPLY)
	endsPacket bool  // the last command of its packet
	subscribes bool  // see subscriptionEntry
	isPush     bool  // reply has messages, which may tell of writes
	extended   int32 // further commands whose replies are in reply
	command    running
	reply      *buffer // of a Local command, or an error
	pass       Pass    // until it is done
}

// size is running.size for any entry that is done.
func (s *entry) size() (reply, examined int) {
	switch {
	case s.command != nil:
		return s.command.size()
	case s.reply != nil:
		return len(s.reply.b), 0
	}
	return 0, 0
}

func (s *entry) replySize() int {
	n, _ := s.size()
	return n
}

func (s *entry) mayWrite() bool { return s.command != nil && s.command.mayWrite() }

func (s *entry) failure() error {
	if s.command == nil {
		return nil
	}
	return s.command.failure()
}

func (s *entry) parkedCalls() []*call {
	if s.command == nil {
		return nil
	}
	return s.command.parkedCalls()
}

// isPaged reports whether the entry's reply has further pages.
func (s *entry) isPaged() bool {
	if !s.done || s.command == nil {
		return false
	}
	_, more := s.command.pages()
	return *more != nil
}

// worker returns the command if it occupies a worker, or nil.
func (s *entry) worker() working {
	w, _ := s.command.(working)
	return w
}

// burst returns the burst that has the entry, or nil.
func (s *entry) burst() *burst {
	b, _ := s.command.(*burst)
	return b
}

// Pass is what a command under way holds of a gate. The zero pass holds nothing.
type Pass struct {
	Gate   *admission.Gate
	Ticket admission.Ticket
	Count  *atomic.Int32 // of its hash slot, or nil
	Lane   uint8
}

// NoEntry is the number of no entry.
const NoEntry = math.MaxUint64
