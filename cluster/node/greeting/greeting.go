// Package greeting lets two nodes that have connected compare several topics in one call.
//
// # The life of a greeting
//
// Each Topic opens with a short request, such as a digest. One call carries them all. The callee
// passes each to the handler of its method, in order, and returns the answers together. Each topic
// then takes its answer, and makes further calls only for what differs.
//
// The callee stops at the first handler that fails or has to wait for long. The remaining requests
// are then sent as calls of their own, so each error is that of its topic. A handler
// may therefore get a request twice.
//
// # Messages
//
//	request  for each topic: method (1) ‖ length (uvarint) ‖ request
//	answer   for the first topics: length (uvarint) ‖ answer
package greeting

import (
	"context"
	"encoding/binary"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// answerWithin is how long a handler that waits may hold back the answers before its own. It is
// well below the time for which requests wait for a new connection.
const answerWithin = 200 * time.Millisecond

const (
	// maxUnderWay bounds the greetings of a node at a time. What the first ones bring does not differ in later ones.
	maxUnderWay = 32
	// placeFor is how long a greeting counts, so that silent or distant nodes hardly delay the others.
	placeFor = 50 * time.Millisecond
)

// Finish takes the answer to the request of a topic, and exchanges what differs.
type Finish = func(ctx context.Context, answer []byte) error

// Topic is something that two nodes compare.
type Topic struct {
	Method call.Method
	// Open returns the request for a node, without a wait. finish is nil if there is nothing to ask.
	Open func(id ring.NodeID) (request []byte, finish Finish)
	// Optional marks a topic that gets no call of its own here, because its owner asks again.
	Optional bool
}

// Options configure a Greeter. All fields are required.
type Options struct {
	// Ask calls another node. Handle runs this node's handler of a method.
	Ask, Handle func(ctx context.Context, id ring.NodeID, method call.Method, body []byte) ([]byte, error)
}

// Greeter greets other nodes, and answers them. Its methods may be called concurrently.
type Greeter struct {
	o      Options
	places chan struct{} // holds a token for each greeting that counts toward maxUnderWay
}

// NewGreeter returns a Greeter.
func NewGreeter(o Options) *Greeter { return &Greeter{o, make(chan struct{}, maxUnderWay)} }

// enter waits until the greetings before this one have left a place.
func (g *Greeter) enter(ctx context.Context) (leave func(), _ error) {
	select {
	case g.places <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	overdue := time.AfterFunc(placeFor, func() { <-g.places })
	return func() {
		if overdue.Stop() {
			<-g.places
		}
	}, nil
}

// AwaitQueued waits until the greetings have begun that wait now, or until ctx ends.
func (g *Greeter) AwaitQueued(ctx context.Context) {
	if leave, err := g.enter(ctx); err == nil {
		leave()
	}
}

// opened is a topic with its request.
type opened struct {
	Topic
	request []byte
	finish  Finish
}

// Greeting is the greeting of one connection. One goroutine uses it.
type Greeting struct {
	g    *Greeter
	left []Topic // those that are not finished
}

// New returns a greeting that has not begun.
func (g *Greeter) New(topics []Topic) *Greeting { return &Greeting{g, topics} }

// Run finishes the topics with a node, in order. After an error, the next call continues at the
// topic that has failed.
func (in *Greeting) Run(ctx context.Context, id ring.NodeID) error {
	leave, err := in.g.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	all := make([]opened, len(in.left))
	for i, t := range in.left {
		all[i].Topic = t
		all[i].request, all[i].finish = t.Open(id)
	}
	answers, err := in.g.askTogether(ctx, id, all)
	if err != nil {
		return err
	}
	for _, t := range all {
		switch {
		case t.finish == nil:
		case len(answers) > 0:
			err, answers = t.finish(ctx, answers[0]), answers[1:]
		case !t.Optional:
			err = in.g.askAlone(ctx, id, t)
		}
		if err != nil && !t.Optional {
			return err
		}
		in.left, err = in.left[1:], nil
	}
	return nil
}

// askTogether returns the answers for the first topics that have a request.
func (g *Greeter) askTogether(ctx context.Context, id ring.NodeID, all []opened) (answers [][]byte, _ error) {
	var body []byte
	for _, t := range all {
		if t.finish != nil {
			body = appendBytes(append(body, byte(t.Method)), t.request)
		}
	}
	body, err := g.o.Ask(ctx, id, call.Greeting, body)
	in := codec.NewReader(body)
	for in.More() {
		answers = append(answers, in.Bytes())
	}
	if in.Failed() {
		return nil, call.ErrMalformed
	}
	return answers, err
}

func (g *Greeter) askAlone(ctx context.Context, id ring.NodeID, t opened) error {
	answer, err := g.o.Ask(ctx, id, t.Method, t.request)
	if err != nil {
		return err
	}
	return t.finish(ctx, answer)
}

// Serve is the handler of call.Greeting.
func (g *Greeter) Serve(ctx context.Context, from ring.NodeID, body []byte) (answers []byte, _ error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	for in := codec.NewReader(body); in.More(); {
		method, request := call.Method(in.Byte()), in.Bytes()
		if in.Failed() || method == call.Greeting {
			return nil, call.ErrMalformed
		}
		answer, err := g.o.Handle(ctx, from, method, request)
		if err != nil || ctx.Err() != nil { // the handler may have cut a wait short
			break
		}
		answers = appendBytes(answers, answer)
	}
	return answers, nil
}

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}
