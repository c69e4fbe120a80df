package reads

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// takeCommand notes the command of a wire.Evaluate.
func (t *answerTask) takeCommand(m *wire.Message) {
	r := &t.command
	if r.Op, r.Proto, r.Args = nil, m.Proto, append(r.Args[:0], m.Args...); m.Kind != wire.Evaluate {
		return
	}
	if o := t.c.node.Options.Ops[string(m.Op)]; o != nil && !o.Write {
		r.Op = o
	}
}

// reply runs the command on a collection whose pages the reader lacks. It returns nil unless memory gives a short reply
// on a living key; the reader then makes a query. The reader judges the doubts about the record.
func (t *answerTask) reply(s *replica.Scratch) []byte {
	r := &t.command
	if r.Op == nil || !vclock.IsPaged(message.Record(s)) {
		return nil
	}
	read := t.c.borrowRead(t.v, r, t.key, r.Args, time.Time{})
	if !read.runOnce(&s.Object, nil) || !r.Found || len(r.Out) > op.Large {
		return nil
	}
	return r.Out
}

// forgetCommand keeps the pool from holding the memory of a message or of a long reply.
func (t *answerTask) forgetCommand() {
	if clear(t.command.Args); cap(t.command.Out) > inflight.MaxKept {
		t.command.Out = nil
	}
}
