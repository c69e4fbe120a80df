package rpc

import (
	"context"
	"fmt"
	"sync"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/pieces"
)

// IsCaller reports whether an id passed to Receive may be the temporary id of a caller.
func IsCaller(id ring.NodeID) bool { return id&callerBit != 0 }

// Call sends one Control request to the node at addr over a new connection, and returns the answer,
// which the caller owns. This node need not be in a cluster. ctx bounds the call. If the message
// has no Timeout, the time left of ctx is used.
func (t *Transport) Call(ctx context.Context, addr string, m *wire.Message) (*wire.Message, error) {
	if m.Kind != wire.Control {
		return nil, fmt.Errorf("call with a %v, only a control can be called", m.Kind)
	}
	conn, r, _, err := t.dial(ctx, addr, hello{role: roleCaller})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	r.SetLimits(t.o.PacketLimit, wire.MaxMessage)
	interrupt := func() { _ = conn.SetDeadline(time.Unix(1, 0)) }
	defer context.AfterFunc(ctx, interrupt)()
	defer context.AfterFunc(t.ctx, interrupt)()
	asked := *m
	if deadline, ok := ctx.Deadline(); ok && asked.Timeout == 0 {
		asked.Timeout = max(time.Until(deadline), 1)
	}
	if err := sendOne(conn, &asked); err != nil {
		return nil, t.callError(ctx, addr, err)
	}
	reply, err := receiveOne(r, wire.ControlReply)
	if err != nil {
		return nil, t.callError(ctx, addr, err)
	}
	reply.Body = pieces.Clone(reply.Body)
	return &reply, nil
}

// callError returns the reason for the interruption of a call, if there was one, instead of err.
func (t *Transport) callError(ctx context.Context, addr string, err error) error {
	switch {
	case ctx.Err() != nil:
		err = ctx.Err()
	case t.ctx.Err() != nil:
		err = ErrClosed
	}
	return fmt.Errorf("call %s: %w", addr, err)
}

// serveCaller serves an accepted connection of a caller. Answers are sent by Send and Flush like
// all messages.
func (t *Transport) serveCaller(in *inbound) {
	l := t.newLink(in.conn)
	t.mu.Lock()
	for in.id == 0 || t.callers[in.id] != nil || (*t.peers.Load())[in.id] != nil {
		t.lastID++
		in.id = callerBit | ring.NodeID(t.lastID)
	}
	t.callers[in.id] = l
	t.mu.Unlock()
	t.addLink(l)
	var wg sync.WaitGroup
	wg.Go(l.writer)
	err := t.readMessages(in, func(k wire.Kind) bool { return k == wire.Control })
	l.fail(err)
	wg.Wait()
	t.removeLink(l)
	t.mu.Lock()
	delete(t.callers, in.id)
	t.mu.Unlock()
	t.log.Debug().Stringer("from", in.conn.RemoteAddr()).Err(err).Msg("caller left")
}
