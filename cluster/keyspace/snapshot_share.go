package keyspace

import (
	"context"
	"sync"

	"kvstore/cluster/op"
	"kvstore/cluster/replica/hold"
)

// The callers that wait at a node share its next snapshot, and so one pause. Its members drain and settle after all
// of them have arrived, so it has each write that one of them may know of.

// sharing is the callers of Keyspace.Snapshot at a node.
type sharing struct {
	mu   sync.Mutex
	next *sharedSnapshot // guarded by mu: the one that has not got its turn, or nil
}

// sharedSnapshot is a snapshot with its callers.
type sharedSnapshot struct {
	callers int                // guarded by sharing.mu: those that wait for it, or have not closed it
	end     context.CancelFunc // follows the last of them

	taken    chan struct{} // is closed once snapshot or err is set
	snapshot *Snapshot
	err      error
}

// shareSnapshot returns a handle of the next snapshot.
func (k *Keyspace) shareSnapshot(ctx context.Context) (*Snapshot, error) {
	shared := k.joinSnapshot()
	leave := sync.OnceFunc(func() { k.sharing.leave(shared) })
	err := op.ErrContended
	select {
	case <-shared.taken:
		if s := shared.snapshot; s != nil {
			return &Snapshot{k: k, id: s.id, ring: s.ring, members: s.members, detours: s.detours, now: s.now, copies: s.copies, leave: leave}, nil
		}
		err = shared.err
	case <-ctx.Done():
	}
	leave()
	return nil, err
}

// joinSnapshot adds a caller to the next snapshot. The first one starts it, but may give up before the others.
func (k *Keyspace) joinSnapshot() *sharedSnapshot {
	k.sharing.mu.Lock()
	defer k.sharing.mu.Unlock()
	if k.sharing.next == nil {
		wanted, end := context.WithCancel(k.o.Work.Context())
		shared := &sharedSnapshot{end: end, taken: make(chan struct{})}
		if k.sharing.next = shared; !k.o.Work.TryGo(func() { k.takeShared(wanted, shared) }) {
			shared.err = op.ErrNotReady
			close(shared.taken)
		}
	}
	k.sharing.next.callers++
	return k.sharing.next
}

// takeShared takes a snapshot, and keeps it for as long as it is wanted.
func (k *Keyspace) takeShared(wanted context.Context, shared *sharedSnapshot) {
	shared.snapshot, shared.err = k.takeSnapshot(wanted, hold.Writes, func() { k.sharing.shut(shared) })
	k.sharing.shut(shared) // it may not have got its turn
	if close(shared.taken); shared.err == nil {
		<-wanted.Done()
		shared.snapshot.Close()
	}
}

// shut makes later callers wait for another snapshot.
func (s *sharing) shut(shared *sharedSnapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == shared {
		s.next = nil
	}
}

// leave takes a caller from a snapshot.
func (s *sharing) leave(shared *sharedSnapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if shared.callers--; shared.callers > 0 {
		return
	}
	if shared.end(); s.next == shared {
		s.next = nil
	}
}
