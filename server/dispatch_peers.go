package server

import (
	"math/rand/v2"

	"kvstore/server/command"
)

// RandomIDs returns a value for Options.LastID, so that an ID names nobody at other nodes or after a restart. Two
// clients have the same ID with a probability of 2^-52. All IDs have 16 digits, and JavaScript and Lua hold them exactly.
func RandomIDs() uint64 { return 1<<51 + rand.Uint64N(1<<52) }

// inquiry is the question of one command to the other nodes; see command.Spread.
type inquiry struct {
	command    uint64 // its number among those of the session
	answers    []command.Answer
	isAnswered bool
	resume     func()
}

// Run takes the answers on the session's loop.
func (q *inquiry) Run() {
	q.isAnswered = true
	q.resume()
}

// inquire asks the other nodes, and then calls resume on the session's loop. It returns nil if the call needs none of
// them. It takes no worker, so that a node that hangs delays no other command.
func (s *session) inquire(cmd *command.Command, args [][]byte, resume func()) *inquiry {
	if cmd.Spread == nil {
		return nil
	}
	request, isForOne := cmd.Spread.Question(s.ctx, args)
	if request == nil {
		return nil
	}
	q := &inquiry{command: s.counters.started, resume: resume}
	go func() {
		for from, body := range s.server.relay.Ask(s.server.workers.ctx, request) {
			answer := command.Answer{From: from, Body: body}
			if len(body) > 0 && isForOne {
				q.answers = []command.Answer{answer}
				break
			}
			if len(body) > 0 || body == nil && cmd.Spread.NeedsAll {
				q.answers = append(q.answers, answer)
			}
		}
		s.conn.Post(q)
	}()
	return q
}

// awaitsPeers reports whether the current command has to wait for other nodes. If not, its context has their answers.
func (s *session) awaitsPeers(cmd *command.Command, args [][]byte) bool {
	if !s.hasInquired() {
		s.inquiry = s.inquire(cmd, args, s.resume)
	}
	if q := s.inquiry; q != nil && q.isAnswered {
		s.ctx.Answers, s.inquiry = q.answers, nil
	}
	return s.inquiry != nil
}

// hasInquired reports whether the current command has gone to the other nodes.
func (s *session) hasInquired() bool {
	return s.inquiry != nil && s.inquiry.command == s.counters.started
}
