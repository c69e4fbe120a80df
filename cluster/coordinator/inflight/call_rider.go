package inflight

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"sync"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/vary"
)

// Rider answers a call whose request only waits for the acknowledgements of some writes. If the copy of the calling
// node completes the quorum of a write, a rider travels with that write. The call has its answer once that node has
// stored all the writes, a round trip before the usual answer arrives. The zero Rider is none.
type Rider struct {
	Node   ring.NodeID // that has the call
	Call   uint64      // its ID
	Answer []byte      // the body of the usual answer

	write, writes int
}

// maxRiders is the number of writes that a call can tell apart.
const maxRiders = 64

// For returns the rider of one among some writes, counted from 0.
func (r Rider) For(write, writes int) Rider {
	if writes > vary.Riders.Or(maxRiders) {
		return Rider{}
	}
	r.write, r.writes = write, writes
	return r
}

// Append appends the rider to a list of replies (wire.Several). The reply is
//
//	write 1 ‖ writes 1 ‖ answer
func (r Rider) Append(list []byte) []byte {
	list = binary.AppendUvarint(binary.AppendUvarint(list, r.Call), uint64(2+len(r.Answer)))
	return append(append(list, byte(r.write), byte(r.writes)), r.Answer...)
}

// riders are those of a call's last request.
type riders struct {
	mu     sync.Mutex
	number uint64 // guarded by mu: of the request
	writes uint64 // guarded by mu: one bit for each
}

// TakeRider takes the reply of a Rider whose write this node has stored without a reservation.
func (c *Call) TakeRider(reply []byte) {
	if len(reply) < 2 {
		return
	}
	number, body, err := c.decode(&wire.Message{Body: reply[2:]})
	g := &c.got
	g.mu.Lock()
	defer g.mu.Unlock()
	if err != nil || number != c.awaited.Load() {
		return
	}
	if g.number != number {
		g.number, g.writes = number, 0
	}
	if g.writes |= 1 << reply[0]; bits.OnesCount64(g.writes) == int(reply[1]) {
		c.answer(number, bytes.Clone(body), nil)
	}
}
