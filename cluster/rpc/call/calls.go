// Package call lets the parts of a node ask other nodes for services.
//
// A call is everything that is not a request on a key: joining, rings, pages of a scan, hints. A
// part registers a Handler for each Method that it serves, and asks other nodes with Calls.Ask.
//
// # The life of a call
//
// Ask registers the call under an id and sends a wire.Control on the bulk connection, so that no
// request on a key waits behind it (classOf has the exceptions). The callee runs the handler on a
// goroutine of its own, because handlers read the disk and call other nodes. Its wire.ControlReply
// wakes the caller. A call ends with an error when its context ends, when the connection is lost,
// or when the node shuts down.
//
// # How long a call waits
//
// A call that waits has its node pinged, and package rpc closes the connection of a silent node, which
// ends its calls. So a call needs no short deadline to notice a dead node, and such a deadline would
// fail at a slow disk or a far node each time. A caller sets one only if it goes on without the answer.
// Otherwise Patience applies. A call that may still run after its caller has gone on ends earlier, as soon as its
// node is lost (Method.endsWithVerdict).
//
// # What a callee refuses
//
// A callee answers wire.Refused to a caller whose clock is too far ahead (see IsClockRefusal), and
// wire.Overloaded while it runs maxServing handlers. After its work.Group is closed it does not
// answer.
//
// Handle and SetTransport come before the first message. All other methods may be called
// concurrently.
package call

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/pieces"
)

// Handler serves a call. An error that wraps ErrRefused reaches the caller as a refusal (see
// Refusal), any other one as its text.
type Handler func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error)

// Transport carries the messages; see package rpc.
type Transport interface {
	Send(to ring.NodeID, class rpc.Class, m *wire.Message) error
	Call(ctx context.Context, addr string, m *wire.Message) (*wire.Message, error)
	Connected(id ring.NodeID) bool
	Speaks(id ring.NodeID) uint16
}

// Options configure Calls. All fields but Ping and UntilLost are required.
type Options struct {
	Self  ring.NodeID
	Clock *hlc.Clock
	// Ring returns the ring that the node goes by, nil while it has none.
	Ring func() *ring.Ring
	// Name returns a node's name for error texts.
	Name func(ring.NodeID) string
	// EndTurn commits the log and sends what is queued for other nodes.
	EndTurn func()
	// LogFrom returns the wire.Message.LogFrom of work that begins now. It may be nil.
	LogFrom func() uint64
	// Ping is called while an answer is overdue. It may be nil.
	Ping func(ring.NodeID)
	// UntilLost returns for how long a silent node is still waited for, or 0 once it is lost. It may be nil.
	UntilLost func(ring.NodeID) time.Duration
	Work      *work.Group
}

const (
	// maxServing bounds the handlers that run at the same time.
	maxServing = 256
	// Patience bounds a call without a deadline. It is for a callee whose disk hangs. The longest
	// handler, which adds a node, flushes about fifteen times.
	Patience = 30 * time.Second
	// bulkOverdue is when the answer is overdue of a call for which no write waits.
	bulkOverdue = 250 * time.Millisecond
	// UpWithin is how much later than its caller a node may learn that the connections between them
	// stand.
	UpWithin = 500 * time.Millisecond
)

// Calls sends calls to other nodes and serves theirs.
type Calls struct {
	o         Options
	transport Transport
	handlers  [256]served
	serving   chan struct{} // holds a token for each handler that runs
	refusing  chan struct{} // holds a token for each refusal that waits for its connection

	mu      sync.Mutex
	lastID  uint64             // guarded by mu
	waiting map[uint64]waiting // guarded by mu
}

// served is a registered handler.
type served struct {
	handler    Handler
	background bool
}

// waiting is a call that has no answer yet.
type waiting struct {
	to ring.NodeID
	// answer has capacity 1. It takes the answer, or is closed when the connection is lost.
	answer chan<- wire.Message
}

// New returns Calls without handlers and without a transport.
func New(o Options) *Calls {
	return &Calls{
		o: o, waiting: make(map[uint64]waiting),
		serving: make(chan struct{}, maxServing), refusing: make(chan struct{}, maxServing),
	}
}

// SetTransport sets what carries the calls.
func (c *Calls) SetTransport(t Transport) { c.transport = t }

// Handle registers the handler of a method.
func (c *Calls) Handle(m Method, h Handler) { c.handlers[m] = served{handler: h} }

// HandleBackground registers a handler that runs at low priority, because no client waits for it.
func (c *Calls) HandleBackground(m Method, h Handler) {
	c.handlers[m] = served{handler: h, background: true}
}

// Connected reports whether a connection with another node stands.
func (c *Calls) Connected(id ring.NodeID) bool { return c.transport.Connected(id) }

// Speaks returns the protocol version of a connection, 0 when there is none.
func (c *Calls) Speaks(id ring.NodeID) uint16 { return c.transport.Speaks(id) }

// Name returns a node's name, its id when it has none.
func (c *Calls) Name(id ring.NodeID) string { return c.o.Name(id) }

// Ask calls a member and waits for the answer. It calls the handler itself when the member is this
// node.
func (c *Calls) Ask(ctx context.Context, to ring.NodeID, method Method, body []byte) ([]byte, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	if to == c.o.Self {
		return c.Serve(ctx, to, method, body)
	}
	reply, err := c.ask(ctx, to, method, body)
	if err != nil {
		return nil, fmt.Errorf("ask node %s: %w", c.Name(to), err)
	}
	if reply.Status != wire.OK {
		return nil, &Error{c.Name(to), reply.Status, string(reply.Body)}
	}
	return reply.Body, nil
}

// bounded gives a context without a deadline that of Patience.
func bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, Patience)
}

func (c *Calls) ask(ctx context.Context, to ring.NodeID, method Method, body []byte) (reply wire.Message, err error) {
	answer := make(chan wire.Message, 1)
	c.mu.Lock()
	if c.lastID == 0 {
		c.lastID = rand.Uint64() >> 1 // a peer may still answer calls of the process before this one
	}
	c.lastID++
	id := c.lastID
	c.waiting[id] = waiting{to, answer}
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		delete(c.waiting, id)
		c.mu.Unlock()
	}()
	m := c.message(method, body)
	m.ID = id
	if deadline, ok := ctx.Deadline(); ok {
		m.Timeout = max(time.Until(deadline), 1)
	}
	if err := c.transport.Send(to, classOf(&m), &m); err != nil {
		return reply, err
	}
	c.o.EndTurn()
	// Lost may have run before the call was registered.
	if !c.transport.Connected(to) || c.heedsVerdict(ctx, method) && c.o.UntilLost(to) == 0 {
		return reply, ErrLost
	}
	if c.heedsVerdict(ctx, method) {
		return c.await(ctx, answer, liveness.PingEvery, c.untilVerdict(to))
	}
	first := liveness.PingEvery
	if classOf(&m) == rpc.Bulk {
		first = bulkOverdue
	}
	return c.await(ctx, answer, first, c.untilClosed(to, first))
}

// untilVerdict returns the overdue of await for a call that ends when its node is lost.
func (c *Calls) untilVerdict(to ring.NodeID) func() time.Duration {
	return func() time.Duration {
		c.ping(to)
		return min(c.o.UntilLost(to), liveness.PingEvery)
	}
}

// untilClosed returns the overdue of await for other calls. Its pings become rarer, because a busy node needs no more work.
func (c *Calls) untilClosed(to ring.NodeID, wait time.Duration) func() time.Duration {
	return func() time.Duration {
		c.ping(to)
		wait *= 2
		return wait
	}
}

func (c *Calls) ping(to ring.NodeID) {
	if c.o.Ping != nil {
		c.o.Ping(to)
	}
}

// await waits for the answer to a call. After the time first it calls overdue, which returns the time until its next
// call, or 0 to give up.
func (c *Calls) await(ctx context.Context, answer <-chan wire.Message, first time.Duration, overdue func() time.Duration) (none wire.Message, err error) {
	timer := time.NewTimer(first)
	defer timer.Stop()
	for {
		select {
		case reply, ok := <-answer:
			if !ok {
				return none, ErrLost
			}
			return reply, nil
		case <-timer.C:
			again := overdue()
			if again == 0 && len(answer) == 0 {
				return none, ErrLost
			}
			timer.Reset(again)
		case <-ctx.Done():
			return none, ctx.Err()
		case <-c.o.Work.Done():
			return none, c.o.Work.Err()
		}
	}
}

// AskOthers calls all other members of a ring that are connected. The function that it returns
// waits for their answers. Members that do not answer are missing there.
func (c *Calls) AskOthers(ctx context.Context, r *ring.Ring, method Method, body []byte) (answers func() map[ring.NodeID][]byte) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	got := make(map[ring.NodeID][]byte) // guarded by mu
	for i := range r.Members {
		if id := r.Members[i].ID; id != c.o.Self && c.Connected(id) {
			wg.Go(func() {
				if b, err := c.Ask(ctx, id, method, body); err == nil {
					mu.Lock()
					defer mu.Unlock()
					got[id] = b
				}
			})
		}
	}
	return func() map[ring.NodeID][]byte {
		wg.Wait()
		return got
	}
}

// AskAt calls the node that listens at an address, which need not be a member. The name is for
// error texts.
func (c *Calls) AskAt(ctx context.Context, name, addr string, method Method, body []byte) ([]byte, error) {
	reply, err := c.CallAt(ctx, addr, method, body, c.o.Clock.Last())
	if err != nil {
		return nil, err
	}
	if reply.Status != wire.OK {
		return nil, &Error{name, reply.Status, string(reply.Body)}
	}
	return reply.Body, nil
}

// CallAt is AskAt with a time that the callee compares with its clock. It returns the whole reply.
func (c *Calls) CallAt(ctx context.Context, addr string, method Method, body []byte, now hlc.Timestamp) (*wire.Message, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	now = min(now, hlc.FromTime(c.o.Clock.Physical(time.Now()))) // without pings the callee follows no lead
	return c.transport.Call(ctx, addr, &wire.Message{Kind: wire.Control, Method: uint8(method), Body: body, Now: int64(now)})
}

// TellAll calls other members and waits for no answer. A member that cannot be reached is not told.
func (c *Calls) TellAll(to []ring.NodeID, method Method, body []byte) {
	m := c.message(method, body)
	for _, id := range to {
		if id != c.o.Self {
			_ = c.transport.Send(id, rpc.Bulk, &m)
		}
	}
	c.o.EndTurn()
}

// Tell calls a member, and waits for no answer.
func (c *Calls) Tell(to ring.NodeID, method Method, body []byte) {
	if m := c.message(method, body); c.Speaks(to) != 0 {
		_ = c.transport.Send(to, rpc.Foreground, &m)
		c.o.EndTurn()
	}
}

// maxPrompt bounds a call on the foreground connection, where requests on keys queue behind it.
const maxPrompt = 32 << 10

// classOf returns the connection for a call or its answer. One for which writes wait does not queue behind large values.
func classOf(m *wire.Message) rpc.Class {
	if method := Method(m.Method); method.holdsUpWrites() && len(m.Body) <= maxPrompt {
		return rpc.Foreground
	}
	return rpc.Bulk
}

func (c *Calls) message(method Method, body []byte) wire.Message {
	return wire.Message{Kind: wire.Control, Method: uint8(method), Body: body, Now: int64(c.o.Clock.Last()), Epoch: c.epoch(), LogFrom: c.logFrom(), Needs: method.requestNeeds()}
}

func (c *Calls) logFrom() uint64 {
	if c.o.LogFrom == nil {
		return wire.LogStart
	}
	return c.o.LogFrom()
}

func (c *Calls) epoch() ring.Epoch {
	if r := c.o.Ring(); r != nil {
		return r.Epoch
	}
	return 0
}

// Answered hands an answer to the call that waits for it.
func (c *Calls) Answered(m *wire.Message) {
	c.mu.Lock()
	w, waits := c.waiting[m.ID]
	delete(c.waiting, m.ID)
	c.mu.Unlock()
	if waits {
		w.answer <- wire.Message{Status: m.Status, Body: pieces.Clone(m.Body)}
	}
}

// Lost ends the calls to a node whose connection is lost. The node may be gone, and calls have long
// timeouts.
func (c *Calls) Lost(id ring.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for call, w := range c.waiting {
		if w.to == id {
			delete(c.waiting, call)
			close(w.answer)
		}
	}
}

// Receive serves a call of another node on a goroutine of its own.
func (c *Calls) Receive(from ring.NodeID, m *wire.Message) {
	reply := wire.Message{Kind: wire.ControlReply, ID: m.ID, Method: m.Method, LogFrom: c.logFrom(), Needs: Method(m.Method).answerNeeds()}
	if err := c.o.Clock.Observe(hlc.Timestamp(m.Now)); err != nil {
		reply.Status, reply.Body = wire.Refused, []byte(clockRefusalOf(err))
		c.refuse(from, &reply)
		return
	}
	select {
	case c.serving <- struct{}{}:
	default:
		reply.Status = wire.Overloaded
		c.refuse(from, &reply)
		return
	}
	method, body, timeout := Method(m.Method), pieces.Clone(m.Body), m.Timeout
	if timeout <= 0 {
		timeout = Patience
	}
	run := c.o.Work.TryGo
	if c.handlers[method].background {
		run = c.o.Work.TryBackground
	}
	accepted := run(func() {
		defer func() { <-c.serving }()
		ctx, cancel := context.WithTimeout(c.o.Work.Context(), timeout)
		defer cancel()
		out, err := c.Serve(ctx, from, method, body)
		if reply.ID == 0 && !rpc.IsCaller(from) {
			return // the call was told, and no node waits for its answer
		}
		if err != nil {
			reply.Status, reply.Body = wire.Failed, []byte(err.Error())
			if errors.Is(err, ErrRefused) {
				reply.Status = wire.Refused
			}
		} else {
			reply.Body = out
		}
		c.answerPatiently(from, &reply)
		c.o.EndTurn()
	})
	if !accepted {
		<-c.serving
	}
}

// Serve runs the handler of a method.
func (c *Calls) Serve(ctx context.Context, from ring.NodeID, method Method, body []byte) ([]byte, error) {
	if h := c.handlers[method].handler; h != nil {
		return h(ctx, from, body)
	}
	return nil, fmt.Errorf("%s %d", unknownMethod, method)
}

// answer sends an answer.
func (c *Calls) answer(to ring.NodeID, m *wire.Message) error {
	m.Now, m.Epoch = int64(c.o.Clock.Last()), c.epoch()
	return c.transport.Send(to, classOf(m), m)
}

// refuse is answerPatiently for an event loop, which cannot wait. While maxServing refusals wait, the caller of a
// further one is left to its timeout.
func (c *Calls) refuse(to ring.NodeID, m *wire.Message) {
	if c.answer(to, m) == nil {
		return
	}
	select {
	case c.refusing <- struct{}{}:
		c.o.Work.TryGo(func() { // a closed group needs no token again
			defer func() { <-c.refusing }()
			c.answerPatiently(to, m)
			c.o.EndTurn()
		})
	default:
	}
}

// answerPatiently sends an answer, and repeats that while it may still succeed. A caller may learn earlier
// than this node that the connections between them stand; after UpWithin it has stopped waiting. A full queue
// drains, or its connection is closed.
func (c *Calls) answerPatiently(to ring.NodeID, m *wire.Message) {
	for began, wait := time.Now(), time.Millisecond; ; wait = min(2*wait, UpWithin/8) {
		err, waited := c.answer(to, m), time.Since(began)
		mayComeUp := errors.Is(err, rpc.ErrUnreachable) && waited < UpWithin
		mayDrain := errors.Is(err, rpc.ErrOverloaded) && waited < Patience
		if !mayComeUp && !mayDrain {
			return
		}
		select {
		case <-time.After(wait):
		case <-c.o.Work.Done():
			return
		}
	}
}
