package node

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/hints/handoff"
	"kvstore/cluster/keyspace"
	"kvstore/cluster/member"
	"kvstore/cluster/merkle"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/storage"
	"kvstore/storage/key"
)

// spaceMarks is the space of the system keys that hold, for each partition (2 bytes, big endian),
// what package merkle remembers of it.
const spaceMarks = 0x45

// The engine sums the same leaves that replicas compare.
var _ = [1]struct{}{}[storage.SumShift-merkle.LeafShift]
var _ = [1]struct{}{}[storage.SumLeaves-merkle.Leaves]

// Repair configures how replicas are compared; see merkle.Options.
type Repair struct {
	Period  time.Duration
	Delay   time.Duration
	Rate    int64
	Recheck time.Duration
}

// comparedStore is this node's data as package merkle compares it; see merkle.Store.
type comparedStore struct {
	*replica.Replica
	engine.Store
	commit   func() error
	keyspace *keyspace.Keyspace
}

func (s comparedStore) AppendSums(dst []uint64, lo, hi uint32) []uint64 {
	return s.DB.AppendSums(dst, lo, hi)
}

func (s comparedStore) Sum(lo, hi uint32) uint64 { return s.DB.Sum(lo, hi) }

func (s comparedStore) Exact(lo, hi uint32) bool { return s.DB.SumsExact(lo, hi) }

func (s comparedStore) Rebuild(ctx context.Context, lo, hi uint32) error {
	return rebuildSums(ctx, s.Store, lo, hi, s.SumAnew)
}

// rebuildSums sums the records of some leaves again.
func rebuildSums(ctx context.Context, s engine.Store, lo, hi uint32, sum func(key, head []byte) uint64) error {
	if err := s.DB.RebuildSumsFromHeads(ctx, lo, hi, replica.Describer{}, sum); err != nil {
		return fmt.Errorf("sum records anew: %w", engine.Error(err))
	}
	return nil
}

func (s comparedStore) Lost(lower, upper []byte) (ranges [][2][]byte) {
	lost := s.DB.LostIn(lower, upper)
	for _, t := range s.Broken() {
		lost = append(lost, storage.Range{Lo: key.AppendToken(nil, uint64(t)), Hi: append(key.AppendToken(nil, uint64(t)), key.DatabaseEnd)})
	}
	for _, r := range lost {
		lo, hi := r.Lo, r.Hi
		if slices.Compare(lo, lower) < 0 {
			lo = lower
		}
		if slices.Compare(hi, upper) > 0 {
			hi = upper
		}
		if slices.Compare(lo, hi) < 0 {
			ranges = append(ranges, [2][]byte{lo, hi})
		}
	}
	return ranges
}

func (s comparedStore) ClearLost(bounds [][2][]byte) error {
	return s.cleared(slotsOfBounds(bounds), s.DB.ClearLostRanges(rangesOf(bounds)))
}

// cleared follows the attempt to end the losses in some slots.
func (s comparedStore) cleared(slots []ring.SlotRange, err error) error {
	if err == nil {
		s.keyspace.Recount(slots)
	}
	return engine.Error(err)
}

// slotsOfBounds returns the slots of ranges whose bounds are tokens.
func slotsOfBounds(bounds [][2][]byte) (slots []ring.SlotRange) {
	for _, b := range bounds {
		if lo, hi := ring.Token(binary.BigEndian.Uint64(b[0])), ring.Token(binary.BigEndian.Uint64(b[1])); lo < hi {
			slots = append(slots, ring.SlotRange{First: lo.Slot(), Last: (hi - 1).Slot()})
		}
	}
	return slots
}

func (s comparedStore) ClearerOfLost(lower, upper []byte) func([][2][]byte) error {
	present := s.DB.LossesIn(lower, upper)
	return func(bounds [][2][]byte) error {
		return s.cleared(slotsOfBounds(bounds), present.Clear(rangesOf(bounds)))
	}
}

func rangesOf(bounds [][2][]byte) []storage.Range {
	ranges := make([]storage.Range, len(bounds))
	for i, b := range bounds {
		ranges[i] = storage.Range{Lo: b[0], Hi: b[1]}
	}
	return ranges
}

func (s comparedStore) ClearRestored(lower, upper []byte, before func()) (some bool, err error) {
	restored := slices.DeleteFunc(s.DB.LostValues(lower, upper), func(v storage.LostValue) bool { return !v.Restored })
	if len(restored) == 0 {
		return false, nil
	}
	before()
	return true, s.clearReplaced(restored)
}

// clearReplaced ends the losses of those values that were written since.
func (s comparedStore) clearReplaced(lost []storage.LostValue) error {
	var slots []ring.SlotRange
	for _, v := range lost {
		if slot := ring.Token(binary.BigEndian.Uint64(v.Key)).Slot(); v.Replaced {
			slots = append(slots, ring.SlotRange{First: slot, Last: slot})
		}
	}
	return s.cleared(slots, s.DB.ClearReplaced(lost))
}

func (s comparedStore) LostValues(lower, upper []byte) (unreadable, replaced []ring.Token, forget func() error) {
	lost := s.DB.LostValues(lower, upper)
	for _, v := range lost {
		if t := ring.Token(binary.BigEndian.Uint64(v.Key)); v.Replaced {
			replaced = append(replaced, t)
		} else {
			unreadable = append(unreadable, t)
		}
	}
	return slices.Compact(unreadable), slices.Compact(replaced), func() error { return s.clearReplaced(lost) }
}

func (s comparedStore) Marks(p ring.Partition) ([]byte, error) {
	b, found, err := s.Get(nil, marksKey(p))
	if err != nil || !found {
		return nil, err
	}
	return b, nil
}

func (s comparedStore) SaveMarks(marks map[ring.Partition][]byte) error {
	b := storage.Batch{Urgent: true} // as in SetOwn
	for p, value := range marks {
		b.Set(marksKey(p), value)
	}
	_, err := s.DB.Apply(&b)
	return engine.Error(err)
}

func (s comparedStore) Commit(sync bool) error {
	if !sync {
		return s.commit()
	}
	return engine.Error(s.DB.Sync())
}

func marksKey(p ring.Partition) []byte {
	return key.AppendSystem(nil, spaceMarks, binary.BigEndian.AppendUint16(nil, uint16(p)))
}

// comparedPeers are the other nodes; see merkle.Peers.
type comparedPeers struct{ *call.Calls }

func (p comparedPeers) Ask(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
	answer, err := p.Calls.Ask(ctx, id, call.AntiEntropy, body)
	if _, refused := call.Refusal(err); refused {
		err = fmt.Errorf("%w: %w", merkle.ErrRefused, err)
	}
	return answer, err
}

// comparedRequests is what serves the requests on keys; see merkle.Requests.
type comparedRequests struct {
	*nodestate.Node
	self     ring.NodeID
	ring     *member.View
	store    engine.Store
	keyspace *keyspace.Keyspace
	handoff  *handoff.Handoff
}

func (q comparedRequests) Purging() bool { return q.keyspace.Purging() }

func (q comparedRequests) ReplayingHints(p ring.Partition) bool { return q.handoff.Delivering(p) }

func (q comparedRequests) Moving(p ring.Partition) bool { return isMoving(q.ring.Load(), p) }

func (q comparedRequests) Keys(ctx context.Context, p ring.Partition) int64 {
	return keysOf(ctx, q.keyspace, q.ring.Load(), p)
}

// keysOf returns about how many keys of a partition this node holds.
func keysOf(ctx context.Context, k *keyspace.Keyspace, r *ring.Ring, p ring.Partition) int64 {
	if r == nil || int(p) >= r.Q {
		return 0
	}
	first, last := r.SlotRange(p)
	keys, _ := k.Held(ctx, first, last)
	return keys
}

func (q comparedRequests) Unsteady(p ring.Partition) bool {
	outstanding, err := q.handoff.Outstanding(p)
	r := q.ring.Load()
	underWay := outstanding || err != nil || isMoving(r, p)
	undecided := q.HasLate(p) || q.HasOldEffects(p)
	return underWay || undecided || holdsForeign(q.store, r, p, q.self)
}

func (q comparedRequests) WriteQuorum(replicas int) int {
	return writeQuorum(q.ring.Load(), q.Defaults().W, replicas)
}

// writeQuorum returns how many replicas have an acknowledged write at the least. Levels that count
// in one data centre mean the smallest one.
func writeQuorum(r *ring.Ring, w op.Level, replicas int) int {
	local := replicas
	if r != nil {
		dcs, holders := map[string]bool{}, map[string]int{}
		for i := range r.Members {
			m := &r.Members[i]
			if dcs[m.DC] = true; m.State != ring.Removed && m.Weight > 0 {
				holders[m.DC]++
			}
		}
		local = max(replicas/max(len(dcs), 1), 1)
		for _, n := range holders {
			local = min(local, n) // a data centre has no more replicas than nodes
		}
		for _, dc := range r.PerDC {
			local = min(local, dc.N)
		}
	}
	return w.Count(replicas, local)
}
