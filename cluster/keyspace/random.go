package keyspace

import (
	"context"
	"math/rand/v2"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

const (
	// firstLook is how many records the first draw reads.
	firstLook = 10
	// randomTries is how often a slot is drawn by its count before all are searched.
	randomTries = 3
	// lookPage is how many records are read at once where most may be dead.
	lookPage = 1000
)

// RandomKey returns any living key of those that q asks for, nil when there is none. Tokens are
// hashes, so the first key behind a random place is nearly a fair draw, except among keys of one
// hash tag. Where only deleted or expired keys follow, the counts of the slots tell where to look.
func (k *Keyspace) RandomKey(ctx context.Context, q Query) ([]byte, error) {
	r := k.o.Ring()
	if r == nil {
		return nil, op.ErrNotReady
	}
	pieces := piecesOf(r, q.Slots)
	if len(pieces) == 0 {
		return nil, nil
	}
	first := rand.IntN(len(pieces))
	lo, hi := pieces[first].Tokens()
	if s := k.scanRange(ctx, r, q, lo+rand.N(hi-lo), hi, firstLook); len(s.live) > 0 || s.err != nil {
		return nameOfFirst(s.live), s.err
	}
	for range randomTries {
		piece, err := k.drawPiece(ctx, r, q, pieces)
		if piece == nil || err != nil {
			return nil, err
		}
		slot, err := k.drawPiece(ctx, r, q, slotsOf(*piece))
		if err != nil {
			return nil, err
		}
		if slot == nil {
			continue // its keys have gone since
		}
		lo, hi := slot.Tokens()
		at := lo + rand.N(hi-lo)
		for _, part := range [][2]ring.Token{{at, hi}, {lo, at}} {
			if key, err := k.firstKey(ctx, r, q, part[0], part[1]); key != nil || err != nil {
				return key, err
			}
		}
	}
	// Most counted keys have just expired.
	for i := range pieces {
		lo, hi := pieces[(first+i)%len(pieces)].Tokens()
		if key, err := k.firstKey(ctx, r, q, lo, hi); key != nil || err != nil {
			return key, err
		}
	}
	return nil, nil
}

// RandomKey is Keyspace.RandomKey at the moment of the snapshot: the first key behind a random place.
func (s *Snapshot) RandomKey(ctx context.Context, q Query) ([]byte, error) {
	if len(q.Slots) == 0 {
		return nil, nil
	}
	first := rand.IntN(len(q.Slots))
	lo, hi := q.Slots[first].Tokens()
	q.Count = firstLook
	for _, q.Cursor = range []uint64{cursorAt(lo + rand.N(hi-lo)), 0} {
		for {
			page, err := s.Scan(ctx, q)
			if err != nil {
				return nil, err
			}
			if len(page.Keys) > 0 {
				return page.Keys[rand.IntN(len(page.Keys))], nil
			}
			if q.Cursor, q.Count = page.Cursor, lookPage; q.Cursor == 0 {
				break
			}
		}
	}
	return nil, nil
}

// slotsOf returns each slot of a range by itself.
func slotsOf(r ring.SlotRange) (slots []ring.SlotRange) {
	for s := int(r.First); s <= int(r.Last); s++ {
		slots = append(slots, ring.SlotRange{First: ring.Slot(s), Last: ring.Slot(s)})
	}
	return slots
}

func nameOfFirst(live []found) []byte {
	if len(live) == 0 {
		return nil
	}
	return live[0].name
}

// drawPiece draws a piece with a chance by the number of its keys. It returns nil when there are no
// keys.
func (k *Keyspace) drawPiece(ctx context.Context, r *ring.Ring, q Query, pieces []ring.SlotRange) (*ring.SlotRange, error) {
	counts, err := k.countPieces(ctx, r, q, pieces)
	if err != nil {
		return nil, err
	}
	total := int64(0)
	for _, c := range counts {
		total += c.Living
	}
	if total <= 0 {
		return nil, nil
	}
	at := rand.N(total)
	for i, c := range counts {
		if at -= c.Living; at < 0 {
			return &pieces[i], nil
		}
	}
	return nil, nil
}

// firstKey returns the first living key from lo up to hi, nil when there is none.
func (k *Keyspace) firstKey(ctx context.Context, r *ring.Ring, q Query, lo, hi ring.Token) ([]byte, error) {
	for lo < hi {
		s := k.scanRange(ctx, r, q, lo, hi, lookPage)
		if len(s.live) > 0 || s.err != nil {
			return nameOfFirst(s.live), s.err
		}
		lo = s.next
	}
	return nil, nil
}
