package handoff

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/hints"
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/transfer"
	"kvstore/cluster/rpc/call"
)

// serveBatch merges what this node missed. The answer says what the node holds once its log has it,
// and how much more it takes.
func (h *Handoff) serveBatch(ctx context.Context, body []byte, passesOn bool) ([]byte, error) {
	r := h.o.Ring()
	if r == nil {
		return nil, op.ErrNotReady
	}
	items, err := hints.DecodeBatch(body)
	if err != nil {
		return nil, err
	}
	held := make([]bool, 0, len(items))
	for slice := range pace.Slices(ctx, h.o.Pacer, items) {
		held = append(held, h.merge(slice)...)
	}
	if passesOn {
		h.passOn(ctx, r, items, held)
	}
	return h.answer(held)
}

// merge merges objects, and reports which of them this node holds.
func (h *Handoff) merge(items []hints.Item) (held []bool) {
	r, held := h.o.Ring(), make([]bool, len(items))
	var merged sync.WaitGroup
	for i, it := range items {
		if !transfer.Concerns(r, r.PartitionOf(it.Key.Token), h.o.Self) {
			continue
		}
		merged.Add(1)
		h.requests.Merge(it.Key, it.Object, func(err error) {
			held[i] = err == nil
			merged.Done()
		})
	}
	merged.Wait()
	return held
}

// answer answers a batch, once the log has what this node holds.
func (h *Handoff) answer(held []bool) ([]byte, error) {
	if err := h.o.Commit(); err != nil {
		return nil, err
	}
	a := hints.Answer{Held: held, Grant: hints.GrantFor(h.o.Pacer.Load(), len(held))}
	return a.Append(nil), nil
}

// askedWithin bounds how long other nodes are asked for the hints of a key.
const askedWithin = 500 * time.Millisecond

// CountOf returns how many replicas each member keeps a hint of a key for. A member that does not
// answer in time counts as one without hints.
func (h *Handoff) CountOf(ctx context.Context, r *ring.Ring, db uint8, key []byte) map[ring.NodeID]int {
	ctx, cancel := context.WithTimeout(ctx, askedWithin)
	defer cancel()
	body := append([]byte{db}, key...)
	answers := h.o.Calls.AskOthers(ctx, r, call.HintsOf, body)
	own, err := h.o.Calls.Ask(ctx, h.o.Self, call.HintsOf, body)
	all := answers()
	if err == nil {
		all[h.o.Self] = own
	}
	counts := make(map[ring.NodeID]int, len(all))
	for id, targets := range all {
		if len(targets)%8 == 0 {
			counts[id] = len(targets) / 8
		}
	}
	return counts
}

// serveHintsOf returns the targets of the hints that this node keeps of a key. The body is the
// database (1 byte) and the key. The answer has a node's id for each hint, 8 bytes, big endian.
func (h *Handoff) serveHintsOf(_ context.Context, _ ring.NodeID, body []byte) (out []byte, err error) {
	if len(body) == 0 || !replica.IsDatabase(body[0]) {
		return nil, call.ErrMalformed
	}
	k := replica.Key{Token: ring.TokenOf(body[0], body[1:]), DB: body[0], Name: slices.Clone(body[1:])}
	for _, id := range h.hints.Targets() {
		_, found, err := h.o.Store.DB.Get(nil, hints.AppendKey(nil, id, k))
		if err != nil {
			return nil, err
		}
		if found {
			out = binary.BigEndian.AppendUint64(out, uint64(id))
		}
	}
	return out, nil
}
