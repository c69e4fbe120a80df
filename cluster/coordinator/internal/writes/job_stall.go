package writes

import (
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/liveness"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// A withdrawal follows its write on the same connection. After a stall of either process, or a short cut, both arrive
// together. The write would run first, with a later time than all that its client has written since. So such a write waits
// until this node has read what its sender has sent so far. Later writes of that sender stay behind it.

// stalls has the forwarded jobs that wait after a stall. The limits of their senders bound them.
type stalls struct {
	senders atomic.Int32 // len(held)

	mu   sync.Mutex
	held map[ring.NodeID][]*Job // guarded by mu; a sender has an entry while catchUp runs for it
}

// holdAfterStall takes a forwarded job that has to wait, and reports whether it has.
func (c *Coordinator) holdAfterStall(j *Job, sender *quorum.Peer, age time.Duration) bool {
	s, from := &c.stalls, j.To.Origin
	gap := sender.NoteWrite(j.Sending.At + int64(age))
	// Under load writes are late too, but keep coming. Only a late one after a gap shows a stall.
	wasUnread := gap >= liveness.StallAfter && age >= liveness.PingEvery+sender.Distance()
	if !wasUnread && s.senders.Load() == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, isOpen := s.held[from]; !isOpen {
		if !wasUnread || !c.node.Tasks.Go(0, func() { c.catchUp(from) }) {
			return false
		}
		s.senders.Add(1)
	}
	j.Keep()
	s.held[from] = append(s.held[from], j)
	return true
}

// catchUp begins the held jobs of a sender once their withdrawals have arrived.
func (c *Coordinator) catchUp(from ring.NodeID) {
	c.awaitRoundTrip(from)
	for jobs := c.stalls.take(from); len(jobs) > 0; jobs = c.stalls.take(from) {
		for _, j := range jobs {
			if j.Cmd.Began = time.Now(); j.IsGivenUp() {
				j.Finish(message.ErrExpired)
			} else {
				j.begin(false)
			}
		}
		c.node.Options.EndTurn()
	}
}

// awaitRoundTrip reads a key that cannot exist. Unlike a pong, the answer travels behind the node's withdrawals. If
// none comes, the leases of the node's writes have lapsed.
func (c *Coordinator) awaitRoundTrip(to ring.NodeID) {
	var call inflight.Call
	call.Open(&c.node.Waiters, to, func(*wire.Message) (uint64, []byte, error) { return 1, nil, nil })
	defer call.Close()
	if m := (wire.Message{Kind: wire.Read, ID: call.Expect(1)}); !call.IsBroken() && c.node.Send(to, c.node.View(), &m) == nil {
		c.node.Options.EndTurn()
		_, _ = call.Await(liveness.LapseAfter, func() time.Duration { return 0 })
	}
}

// take returns the jobs that have arrived from a sender. If there are none, later ones do not wait.
func (s *stalls) take(from ring.NodeID) (jobs []*Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if jobs, s.held[from] = s.held[from], nil; len(jobs) == 0 {
		delete(s.held, from)
		s.senders.Add(-1)
	}
	return jobs
}
