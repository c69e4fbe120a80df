package registry

import (
	"context"
	"errors"
	"time"

	"kvstore/cluster/ring"
	"kvstore/storage/tick"
)

const (
	// askWithin limits a request, which includes a write to the disk.
	askWithin = 5 * time.Second
	// retryEvery is the time between attempts to bring a member or the disk up to date.
	retryEvery = 500 * time.Millisecond
	// updateAtOnce bounds the exchanges that begin at each of these attempts. All members pass a change on, so
	// it still reaches a large cluster within a few.
	updateAtOnce = ring.FewMembers
)

// peer is what this node knows of a member since their last connection began.
type peer struct {
	digest uint64 // of its last answer
	busy   bool   // Run exchanges entries with it
}

var errUnreachable = errors.New("no connection")

// PeerUp notes a new connection. The member may have missed changes, or lost its disk.
func (r *Registry) PeerUp(id ring.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.peers[id] = new(peer)
}

// Run keeps the members and the disk up to date. It returns when the node ends.
func (r *Registry) Run() {
	for retry := tick.New(retryEvery); ; {
		select {
		case <-r.o.Work.Done():
			return
		case <-retry.C:
			r.merge(message{}) // repeats a failed save
		}
		if s := r.state.Load(); len(s.entries) > 0 {
			r.updatePeers(s.digest)
		}
	}
}

// updatePeers starts an exchange with some connected members that are not known to have this digest.
func (r *Registry) updatePeers(digest uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	left := updateAtOnce
	for id, p := range r.peers {
		if p.busy || p.digest == digest || !r.o.Connected(id) {
			continue
		}
		if left--; left < 0 {
			return
		}
		p.busy = r.o.Work.TryGo(func() {
			theirs, _ := r.exchange(id) // after an error the digest is 0, and Run tries again
			r.mu.Lock()
			defer r.mu.Unlock()
			p.busy, p.digest = false, theirs
		})
	}
}

// Greet returns the request for Serve of a member that has connected. finish takes the answer, and gives both
// nodes the newer entries of each other.
func (r *Registry) Greet(id ring.NodeID) (request []byte, finish func(context.Context, []byte) error) {
	r.mu.Lock()
	p := r.peers[id]
	r.mu.Unlock()
	return message{flags: r.firstFlags(), digest: r.Digest()}.encode(), func(_ context.Context, body []byte) error {
		answer, err := r.take(body)
		if err == nil {
			answer, err = r.complete(id, answer)
		}
		if err == nil && p != nil {
			r.mu.Lock()
			defer r.mu.Unlock()
			p.digest = answer.digest
		}
		return err
	}
}

// firstFlags returns the flags of the request that begins an exchange.
func (r *Registry) firstFlags() byte {
	if r.o.OwnFirst {
		return ownOnly
	}
	return 0
}

// exchange returns the digest that the member has afterwards.
func (r *Registry) exchange(id ring.NodeID) (uint64, error) {
	answer, err := r.send(id, r.firstFlags(), nil)
	if err == nil {
		answer, err = r.complete(id, answer)
	}
	return answer.digest, err
}

// complete continues an exchange after its first answer, which is merged. It returns the last answer.
func (r *Registry) complete(id ring.NodeID, answer message) (_ message, err error) {
	if s := r.state.Load(); answer.digest != s.digest && answer.flags&ownOnly != 0 {
		answer, err = r.send(id, 0, s.writtenBy(r.o.Self))
	}
	if s := r.state.Load(); err == nil && answer.digest != s.digest {
		return r.send(id, 0, s.newerThan(answer.entries))
	}
	return answer, err
}

// send sends entries to a member, and merges those of its answer.
func (r *Registry) send(to ring.NodeID, flags byte, list entries) (message, error) {
	return r.sendIn(r.o.Work.Context(), to, flags, list)
}

// sendIn is send with a context.
func (r *Registry) sendIn(ctx context.Context, to ring.NodeID, flags byte, list entries) (message, error) {
	if to != r.o.Self && !r.o.Connected(to) {
		return message{}, errUnreachable
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	body, err := r.o.Ask(ctx, to, message{flags, r.state.Load().digest, list}.encode())
	if err != nil {
		return message{}, err
	}
	return r.take(body)
}

// take merges the entries of an answer.
func (r *Registry) take(body []byte) (message, error) {
	answer, err := decodeMessage(body)
	if err != nil {
		return message{}, err
	}
	r.merge(answer)
	return answer, nil
}
