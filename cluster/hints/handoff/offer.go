package handoff

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"time"

	"kvstore/cluster/hints"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/transfer"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock"
	"kvstore/storage/pieces"
)

// Another data centre may have an object already: its acknowledgement was lost, or a repair has brought it. So a
// long object is first offered, in a batch that has its digest in its place.

// offerAbove is the size from which an object is worth that round trip.
const offerAbove = 512

func digestOf(object []byte) []byte { return binary.BigEndian.AppendUint64(nil, pieces.Hash(object)) }

// sendLacking sends those objects to another data centre that it lacks, and returns the answer for all of them.
func (h *Handoff) sendLacking(ctx context.Context, to ring.NodeID, items []hints.Item) ([]byte, error) {
	all := hints.Answer{Held: make([]bool, len(items))}
	// ask sends a batch of the items that are still open and have a body.
	ask := func(method call.Method, bodyOf func(object []byte) []byte) error {
		var batch []byte
		var places []int
		for i, it := range items {
			if it.Object = bodyOf(it.Object); !all.Held[i] && it.Object != nil {
				batch, places = hints.AppendItem(batch, &it), append(places, i)
			}
		}
		if len(places) == 0 {
			return nil
		}
		answer, err := h.ask(ctx, to, method, batch)
		if err != nil {
			return err
		}
		a, err := hints.DecodeAnswer(answer, len(places))
		for i, isHeld := range a.Held {
			all.Held[places[i]] = isHeld
		}
		all.Grant = a.Grant
		return err
	}
	err := ask(call.HandoffOffer, func(object []byte) []byte {
		if len(object) <= offerAbove || vclock.IsPaged(object) {
			return nil
		}
		return digestOf(object)
	})
	if err == nil {
		err = ask(call.HandoffNearby, func(object []byte) []byte { return object })
	}
	if slices.Contains(all.Held, false) {
		h.refusals.Store(to, time.Now())
	}
	return all.Append(nil), err
}

// serveOffer answers which objects this node holds, and passes those on like a batch.
func (h *Handoff) serveOffer(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	r := h.o.Ring()
	if r == nil {
		return nil, op.ErrNotReady
	}
	items, err := hints.DecodeBatch(body)
	if err != nil {
		return nil, err
	}
	held, task := make([]bool, len(items)), h.o.Pacer.Begin(ctx)
	for i, it := range items {
		task.Step()
		if transfer.Concerns(r, r.PartitionOf(it.Key.Token), h.o.Self) && h.requests.Filled(it.Key.Token) {
			own, err := h.o.Replica.Load(it.Key)
			if held[i] = err == nil && len(own) > 0 && bytes.Equal(digestOf(own), it.Object); held[i] {
				items[i].Object = own
			}
		}
	}
	task.Rest()
	h.passOn(ctx, r, items, held)
	return h.answer(held)
}
