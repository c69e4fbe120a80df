package keyspace

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// Count counts the keys of a database in some slots. It asks all replicas; see tally.
func (k *Keyspace) Count(ctx context.Context, db uint8, slots []ring.SlotRange) (total replica.Keys, err error) {
	r := k.o.Ring()
	if r == nil {
		return total, op.ErrNotReady
	}
	counts, err := k.countPieces(ctx, r, db, piecesOf(r, slots))
	for _, c := range counts {
		total.Living += c.Living
		total.Expiring += c.Expiring
		total.Left += c.Left
	}
	return total, err
}

// errCounting is the answer of a node that has not counted its keys within countWithin. Other nodes match its text.
var errCounting = errors.New("the node still counts its keys")

const countWithin = 50 * time.Millisecond

func isCounting(err error) bool {
	return err != nil && strings.Contains(err.Error(), errCounting.Error())
}

// countPieces counts runs of slots, each of which lies in one partition. It waits only if all replicas of a
// piece still count.
func (k *Keyspace) countPieces(ctx context.Context, r *ring.Ring, db uint8, pieces []ring.SlotRange) ([]replica.Keys, error) {
	for began := time.Now(); ; {
		counts, err := k.askCounts(ctx, r, db, pieces)
		if !isCounting(err) {
			return counts, err
		}
		if ctx.Err() != nil || time.Since(began) >= call.Patience {
			return nil, fmt.Errorf("%w: %w", op.ErrTimeout, err)
		}
	}
}

// askCounts is one attempt of countPieces.
func (k *Keyspace) askCounts(ctx context.Context, r *ring.Ring, db uint8, pieces []ring.SlotRange) ([]replica.Keys, error) {
	sheets := make(map[ring.NodeID]*countSheet)
	tallies := make([]tally, len(pieces))
	for i := range pieces {
		if !k.addToSheets(ctx, sheets, r, pieces[i], &tallies[i], db) {
			return nil, op.ErrNoQuorum
		}
	}
	var wg sync.WaitGroup
	for id, s := range sheets {
		wg.Go(func() { s.counts, s.err = k.countAt(ctx, id, s) })
	}
	wg.Wait()
	var failed error // a node that fails, as one that stops does, counts as not asked
	for id, s := range sheets {
		if failed == nil || isCounting(s.err) {
			failed = s.err
		}
		for i, c := range s.counts {
			s.pieces[i].add(id, c)
		}
	}
	counts := make([]replica.Keys, len(pieces))
	for i := range tallies {
		if len(tallies[i].counts) == 0 {
			return nil, failed
		}
		counts[i] = tallies[i].result()
	}
	return counts, nil
}

// piecesOf cuts ranges of slots where partitions end.
func piecesOf(r *ring.Ring, slots []ring.SlotRange) (pieces []ring.SlotRange) {
	for _, s := range slots {
		for first := int(s.First); first <= int(s.Last); {
			_, last := r.SlotRange(r.OfSlot(ring.Slot(first)))
			last = min(last, s.Last)
			pieces = append(pieces, ring.SlotRange{First: ring.Slot(first), Last: last})
			first = int(last) + 1
		}
	}
	return pieces
}

// countSheet is what one node is asked to count, and its answer.
type countSheet struct {
	body   []byte
	pieces []*tally
	counts []replica.Keys
	err    error
}

// addToSheets asks all usable replicas of a piece. Where there is none it asks their fallbacks, in
// sloppy mode. It returns false when no node can be asked.
func (k *Keyspace) addToSheets(ctx context.Context, sheets map[ring.NodeID]*countSheet, r *ring.Ring, piece ring.SlotRange, t *tally, db uint8) bool {
	p := r.OfSlot(piece.First)
	usable := k.holders(ctx, r, p, op.Strict, 1)
	if levels, replicas := k.o.Requests.Defaults(), r.Replicas(p); len(usable) == 0 {
		usable = k.holders(ctx, r, p, levels.Mode, 1)
	} else if levels.W.IsMajority(len(replicas)) {
		t.first, t.majority = replicas[0], len(replicas)/2+1
	}
	for _, id := range usable {
		s := sheets[id]
		if s == nil {
			s = &countSheet{body: []byte{db}}
			sheets[id] = s
		}
		s.pieces = append(s.pieces, t)
		s.body = binary.BigEndian.AppendUint16(s.body, uint16(piece.First))
		s.body = binary.BigEndian.AppendUint16(s.body, uint16(piece.Last))
	}
	return len(usable) > 0
}

// keysSize is the length of the count of one piece.
const keysSize = 24

// countAt asks one node.
func (k *Keyspace) countAt(ctx context.Context, id ring.NodeID, s *countSheet) ([]replica.Keys, error) {
	answer, err := k.o.Calls.Ask(ctx, id, call.Count, s.body)
	if err == nil && len(answer) != keysSize*len(s.pieces) {
		err = call.ErrMalformed
	}
	if err != nil {
		return nil, err
	}
	counts := make([]replica.Keys, len(s.pieces))
	for i := range counts {
		b := answer[keysSize*i:]
		counts[i].Living = int64(binary.BigEndian.Uint64(b))
		counts[i].Expiring = int64(binary.BigEndian.Uint64(b[8:]))
		counts[i].Left = math.Float64frombits(binary.BigEndian.Uint64(b[16:]))
	}
	return counts, nil
}

// serveCount counts what this node holds. The body is
//
//	database (1) ‖ for each piece: first slot (2) ‖ last slot (2)
//
// The answer has for each piece
//
//	keys (8) ‖ keys with a deadline (8) ‖ the milliseconds that these have left together, a float (8)
//
// Numbers are big endian.
func (k *Keyspace) serveCount(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	if len(body)%4 != 1 {
		return nil, call.ErrMalformed
	}
	ctx, cancel := context.WithTimeout(ctx, countWithin)
	defer cancel()
	var out []byte
	for b := body[1:]; len(b) > 0; b = b[4:] {
		first, last := ring.Slot(binary.BigEndian.Uint16(b)), ring.Slot(binary.BigEndian.Uint16(b[2:]))
		if first > last || last >= ring.Slots {
			return nil, call.ErrMalformed
		}
		c, err := k.o.Replica.Count(ctx, body[0], first, last)
		if err != nil {
			return nil, errCounting
		}
		if k.o.Outdated(first) {
			c = replica.Keys{} // so the counts of the other replicas apply
		}
		out = binary.BigEndian.AppendUint64(out, uint64(c.Living))
		out = binary.BigEndian.AppendUint64(out, uint64(c.Expiring))
		out = binary.BigEndian.AppendUint64(out, math.Float64bits(c.Left))
	}
	return out, nil
}

// Expire stops counting the keys that have expired. The first replica of a key that is not dead
// counts it as expired. So the numbers of all nodes can be added up.
func (k *Keyspace) Expire() {
	r := k.o.Ring()
	k.o.Replica.Expire(k.o.Now(), func(slot ring.Slot, keys int64) {
		if r == nil {
			return
		}
		for _, id := range r.Replicas(r.OfSlot(slot)) {
			if !k.o.Dead(id) {
				if id == k.o.Self {
					k.expired.Add(keys)
				}
				return
			}
		}
	})
}

// Expired returns how many keys have expired since the node started, of those whose first replica
// it was.
func (k *Keyspace) Expired() int64 { return k.expired.Load() }

// Held returns about how many keys of some slots this node holds, in all databases. Until the node
// has counted the keys that it started with, the number is too low and known is false. Held does
// not wait for that.
func (k *Keyspace) Held(ctx context.Context, first, last ring.Slot) (keys int64, known bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Millisecond)
	defer cancel()
	for db := range uint8(replica.Databases) {
		c, err := k.o.Replica.Count(ctx, db, first, last)
		if err != nil {
			return keys, false
		}
		keys += c.Living
	}
	return keys, true
}
