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
	r.peers[id] = new(peer)
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Run keeps the members and the disk up to date. It returns when the node ends.
func (r *Registry) Run() {
	for retry := tick.New(retryEvery); ; {
		select {
		case <-r.o.Work.Done():
			return
		case <-retry.C:
			r.merge(message{}) // repeats a failed save
		case <-r.wake:
		}
		if s := r.state.Load(); len(s.entries) > 0 {
			r.updatePeers(s.digest)
		}
	}
}

// updatePeers starts an exchange with each connected member that is not known to have this digest.
func (r *Registry) updatePeers(digest uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, p := range r.peers {
		if p.busy || p.digest == digest || !r.o.Connected(id) {
			continue
		}
		p.busy = r.o.Work.TryGo(func() {
			theirs, _ := r.exchange(id) // after an error the digest is 0, and Run tries again
			r.mu.Lock()
			defer r.mu.Unlock()
			p.busy, p.digest = false, theirs
		})
	}
}

// Exchange gives this node and a connected member the newer entries of each other.
func (r *Registry) Exchange(id ring.NodeID) error {
	_, err := r.exchange(id)
	return err
}

// exchange returns the digest that the member has afterwards.
func (r *Registry) exchange(id ring.NodeID) (uint64, error) {
	answer, err := r.send(id, 0, nil)
	if s := r.state.Load(); err == nil && answer.digest != s.digest {
		answer, err = r.send(id, 0, s.entries)
	}
	return answer.digest, err
}

// send sends entries to a member, and merges those of its answer.
func (r *Registry) send(to ring.NodeID, flags byte, list entries) (message, error) {
	if to != r.o.Self && !r.o.Connected(to) {
		return message{}, errUnreachable
	}
	ctx, cancel := context.WithTimeout(r.o.Work.Context(), askWithin)
	defer cancel()
	body, err := r.o.Ask(ctx, to, message{flags, r.state.Load().digest, list}.encode())
	if err != nil {
		return message{}, err
	}
	answer, err := decodeMessage(body)
	if err != nil {
		return message{}, err
	}
	r.merge(answer)
	return answer, nil
}
