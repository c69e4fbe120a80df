package progress

import (
	"sync"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// stallsAfter is the time without progress after which a backlog no longer moves.
const stallsAfter = 500 * time.Millisecond

// backlog is what a node tells of its own backlog.
type backlog struct {
	t *Ticker

	mu       sync.Mutex
	movedAt  time.Time                       // guarded by mu
	heardAt  time.Time                       // guarded by mu: of the last Follow
	isSource bool                            // guarded by mu: the ticker serves it
	told     map[ring.NodeID]deadline.Series // guarded by mu
}

// Moved says that the backlog has got on. It does not block.
func (t *Ticker) Moved() { t.backlog.note(&t.backlog.movedAt) }

// Follow says that work of this node may wait for another one, whose own backlog has got on. No node follows a
// follower, so the messages end with the progress.
func (t *Ticker) Follow() { t.backlog.note(&t.backlog.heardAt) }

func (b *backlog) note(at *time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if *at = time.Now(); !b.isSource {
		b.isSource = true
		b.t.add(&source{of: b}, *at)
	}
}

// lastProgress returns the time of the last Moved or Follow.
func (b *backlog) lastProgress() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.heardAt.After(b.movedAt) {
		return b.heardAt
	}
	return b.movedAt
}

func (b *backlog) beat(began time.Time) bool {
	b.mu.Lock()
	var flags wire.Flags
	if began.Sub(b.movedAt) > stallsAfter {
		flags = wire.Follows
	}
	b.mu.Unlock()
	var reached []ring.NodeID
	for _, p := range b.t.host.Members() {
		if b.t.send(p.ID, wire.Everything, flags) {
			reached = append(reached, p.ID)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	now, told := time.Now(), make(map[ring.NodeID]deadline.Series, len(reached))
	for _, id := range reached {
		told[id] = b.told[id].With(began, now)
	}
	b.told, b.isSource = told, min(now.Sub(b.movedAt), now.Sub(b.heardAt)) < stallsAfter
	return b.isSource
}

// Lost says that a node may have missed messages, because its connection has ended.
func (t *Ticker) Lost(id ring.NodeID) {
	t.backlog.mu.Lock()
	defer t.backlog.mu.Unlock()
	delete(t.backlog.told, id)
}

// Told returns what a member, or this node itself, has been told of the backlog.
func (t *Ticker) Told(id ring.NodeID) deadline.Series {
	t.backlog.mu.Lock()
	defer t.backlog.mu.Unlock()
	return t.backlog.told[id]
}
