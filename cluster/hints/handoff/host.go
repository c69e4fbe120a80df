package handoff

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kvstore/cluster/hints"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/transfer"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock"
)

// host is the node as a hints.Replayer uses it; see hints.Host.
type host struct{ *Handoff }

// AppendObject implements hints.Host. A foreign record that does not decode is lost: the other
// replicas fill only a damaged local copy.
func (h host) AppendObject(dst []byte, of *hints.Hint) ([]byte, error) {
	all, err := h.o.Replica.AppendObject(dst, of.Key)
	if r := h.o.Ring(); errors.Is(err, vclock.ErrCorrupt) && r != nil && !r.Holds(r.PartitionOf(of.Key.Token), h.o.Self) {
		return dst, fmt.Errorf("%w: %w", hints.ErrLost, err)
	}
	return all, err
}

// Holders implements hints.Host.
func (h host) Holders(of *hints.Hint) (to []ring.NodeID, gone, ok bool) {
	r := h.o.Ring()
	if r == nil {
		return nil, false, false
	}
	p := r.PartitionOf(of.Key.Token)
	if transfer.Concerns(r, p, h.o.Self) && !h.requests.Filled(of.Key.Token) {
		return nil, false, false // the copy is no source
	}
	receiver := h.receiverIn(r, p, of.Target)
	isAwaited := h.reaches(receiver) || !h.hints.Expired(of) && !h.isAbandoned(of.Target)
	if transfer.Concerns(r, p, of.Target) && isAwaited {
		return []ring.NodeID{receiver}, false, h.reaches(receiver)
	}
	if r.Holds(p, h.o.Self) {
		return nil, true, true
	}
	to = heirs(r.Replicas(p), of.Target, h.o.Prompt)
	return to, true, len(to) > 0
}

// heirs returns the replicas that get the objects that were kept for a replica that is gone: all
// that answer promptly, because it is not known which of them have the objects. While those are
// less than half of the replicas it returns none.
func heirs(replicas []ring.NodeID, gone ring.NodeID, prompt func(ring.NodeID) bool) (to []ring.NodeID) {
	for _, id := range replicas {
		if id != gone && prompt(id) {
			to = append(to, id)
		}
	}
	if 2*len(to) < len(replicas) {
		return nil
	}
	return to
}

// Send implements hints.Host. Of a large collection a batch has the head, so the elements that the
// node lacks go first.
func (h host) Send(ctx context.Context, to ring.NodeID, batch []byte) ([]byte, error) {
	items, _ := hints.DecodeBatch(batch) // the receiver reports a malformed batch
	var err error
	for i := 0; i < len(items) && err == nil; i++ {
		if vclock.IsPaged(items[i].Object) {
			err = h.o.Replica.Push(items[i].Key, func(request []byte) ([]byte, error) {
				answer, err := h.ask(ctx, to, call.Elements, request)
				if _, use, _ := replica.ParseRequest(request); err == nil && use == replica.AsTarget {
					h.noteMoved(to)
				}
				return answer, err
			}, 0)
		}
	}
	if err != nil {
		h.refusals.Store(to, time.Now())
		return nil, err
	}
	if h.isDistant(to) {
		return h.sendLacking(ctx, to, items)
	}
	return h.ask(ctx, to, call.Handoff, batch)
}
