package call

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
)

// A detour is a call by way of a third node, for two nodes that have no connection. The callee takes the third node
// for the caller.

// findWithin bounds the search for detours.
const findWithin = time.Second

// Detours has, for some nodes, a third node that reaches them.
type Detours map[ring.NodeID]ring.NodeID

// ServeDetours lets this node pass calls on to the nodes that it reaches. It comes before the first message.
//
// The body of Reaches is a list of ids (8, big endian), and its answer has those that are reached. The body of Detour is
//
//	callee (8, big endian) ‖ method (1) ‖ body
func (c *Calls) ServeDetours(reaches func(ring.NodeID) bool) {
	c.Handle(Reaches, func(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
		return encodeIDs(slices.DeleteFunc(decodeIDs(body), func(id ring.NodeID) bool { return !reaches(id) })), nil
	})
	c.Handle(Detour, func(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
		in := codec.NewReader(body)
		to, method := ring.NodeID(in.Uint64()), Method(in.Byte())
		if in.Failed() || method == Detour {
			return nil, ErrMalformed
		}
		return c.Ask(ctx, to, method, in.Rest())
	})
}

// FindDetours returns, for each of the wanted nodes, the first of the third nodes that reaches it.
func (c *Calls) FindDetours(ctx context.Context, wanted, thirds []ring.NodeID) Detours {
	if len(wanted) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, findWithin)
	defer cancel()
	answers := make([][]byte, len(thirds))
	var asking sync.WaitGroup
	for i, id := range thirds {
		if id != c.o.Self {
			asking.Go(func() { answers[i], _ = c.Ask(ctx, id, Reaches, encodeIDs(wanted)) }) // without an answer it is no detour
		}
	}
	asking.Wait()
	found := make(Detours)
	for i, answer := range slices.Backward(answers) {
		for _, id := range decodeIDs(answer) {
			found[id] = thirds[i]
		}
	}
	return found
}

// AskBy is Ask that takes the detour to a node, if there is one.
func (c *Calls) AskBy(ctx context.Context, d Detours, to ring.NodeID, method Method, body []byte) ([]byte, error) {
	if d[to] == 0 {
		return c.Ask(ctx, to, method, body)
	}
	return c.Ask(ctx, d[to], Detour, slices.Concat(encodeIDs([]ring.NodeID{to}), []byte{byte(method)}, body))
}

func encodeIDs(ids []ring.NodeID) (b []byte) {
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, uint64(id))
	}
	return b
}

func decodeIDs(b []byte) (ids []ring.NodeID) {
	for ; len(b) >= 8; b = b[8:] {
		ids = append(ids, ring.NodeID(binary.BigEndian.Uint64(b)))
	}
	return ids
}
