package node

import (
	"time"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/member"
	"kvstore/cluster/merkle"
	"kvstore/cluster/ring"
	"kvstore/storage/tick"
)

const (
	// settleEvery is the time between looks for unsettled partitions. Partitions that one change of
	// the ring, or the return of one node, has unsettled become due together and are compared in
	// one round.
	settleEvery = time.Second
	// settleLater is how long the other replicas leave it to the first replica to begin.
	settleLater = 3 * time.Second
	// settleAgain is the time until a partition is compared again that has not become settled. It
	// doubles up to settleSeldom: while writers disagree about which nodes can be reached,
	// comparisons bring nothing.
	settleAgain  = 2 * time.Second
	settleSeldom = time.Minute
)

// settler has the replicas of unsettled and unsynced partitions compared soon. Until then operations
// that depend on the value read a quorum first, and reads ask about their keys.
type settler struct {
	self     ring.NodeID
	ring     *member.View
	requests *nodestate.Node
	keeper   *merkle.Keeper
	work     *work.Group
}

// unsettled is what a node remembers of an unsettled partition.
type unsettled struct {
	due  time.Time
	wait time.Duration
}

// run returns when the node ends.
func (s *settler) run() {
	every := tick.New(settleEvery)
	defer every.Stop()
	known := make(map[ring.Partition]unsettled)
	for {
		select {
		case <-s.work.Done():
			return
		case now := <-every.C:
			known = s.settle(now, known)
		}
	}
}

// settle asks for the comparisons that are due, and returns the unsettled partitions.
func (s *settler) settle(now time.Time, known map[ring.Partition]unsettled) map[ring.Partition]unsettled {
	r := s.ring.Load()
	left := make(map[ring.Partition]unsettled)
	if r == nil {
		return left
	}
	for _, p := range s.requests.Settleable() {
		if int(p) >= r.Q || isMoving(r, p) {
			continue // it becomes unsettled again when the transfer ends; a half is due with the next look
		}
		u, found := known[p]
		switch {
		case !found:
			u = unsettled{due: now, wait: settleAgain}
			if r.Replicas(p)[0] != s.self {
				u.due = now.Add(settleLater)
			}
		case !now.Before(u.due):
			s.keeper.Mark(p)
			u = unsettled{due: now.Add(u.wait), wait: min(2*u.wait, settleSeldom)}
		}
		left[p] = u
	}
	return left
}
