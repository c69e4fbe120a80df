package keyspace

import (
	"context"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/resp"
)

// Query asks for a page of keys.
type Query struct {
	DB     uint8
	Cursor uint64           // 0 begins; afterwards the Cursor of the page before
	Count  int              // about how many keys to return
	Slots  []ring.SlotRange // only these, in order
	Levels op.Levels
	// Pattern, unless nil, is the glob that names have to match. Count then bounds the work, too.
	Pattern []byte
	Type    op.Type // only keys of this type; None for all
	// Dead adds the keys that are deleted or have expired, as long as they are stored. Such a key can have living siblings.
	Dead bool
	// AnyType, if set, names the keys that are returned in spite of Type.
	AnyType func(key []byte) bool

	at *Snapshot // nil for the present
}

// Takes reports whether a key that is stored with a type belongs to the result.
func (q *Query) Takes(key []byte, stored op.Type) bool {
	hasType := q.Type == op.None || q.Type == stored || q.AnyType != nil && q.AnyType(key)
	return hasType && q.Matches(key)
}

// Matches reports whether a name matches the pattern.
func (q *Query) Matches(key []byte) bool {
	return q.Pattern == nil || resp.Match(q.Pattern, key)
}

// Page is some keys, and where to go on. A zero Cursor is the end. A page may be empty without
// being the last.
type Page struct {
	Cursor uint64
	Keys   [][]byte

	elsewhere map[string]ring.NodeID // has the keys of a snapshot whose versions this node lacks
}

const (
	// maxPage bounds the keys of a page.
	maxPage = 10000
	// maxWaves bounds the round trips of one page. So a page of a nearly empty database returns with a
	// cursor, and does not read everything. A wave reads up to maxWave ranges at once.
	maxWaves, maxWave = 9, 16
)

// Scan reads a page of living keys in the order of their tokens. It returns each key once, because
// it merges what a fallback holds with what the replicas hold. A key that is there throughout is
// returned whichever nodes the pages are asked of: a cursor is a place in the order of tokens, and
// tokens do not change.
func (k *Keyspace) Scan(ctx context.Context, q Query) (Page, error) {
	r := k.o.Ring()
	if r == nil {
		return Page{}, op.ErrNotReady
	}
	q.Levels = q.Levels.Or(k.o.Requests.Defaults())
	place := parseCursor(q.Cursor)
	from, _, ok := q.rest(place)
	begin := from
	count := min(max(q.Count, 1), maxPage-1) + 1 // the last group is mostly left for the next page
	var page []found
	for waves, read, width, done := 0, 0, 1, 0; ok && waves < maxWaves && done < count; waves++ {
		wave := k.scanWave(ctx, r, q, from, width, count-done)
		if wave.err != nil {
			return Page{}, wave.err
		}
		page, read, width, done = append(page, wave.live...), read+width, 1, done+wave.worth()
		if from, _, ok = q.rest(wave.next); wave.next == wave.end { // otherwise ranges are too long for one answer
			width = min(max((count-done)*read/(done+1), 1), maxWave) // as many as are likely to fill the page
		}
	}
	if ok {
		var err error
		if page, from, err = k.endWithGroup(ctx, r, q, page, begin, from); err != nil {
			return Page{}, err
		}
		from, _, ok = q.rest(from)
	}
	page = slices.DeleteFunc(page, func(f found) bool { return !q.Takes(f.name, f.shown) })
	result := Page{Keys: names(page)}
	if ok {
		result.Cursor = cursorAt(from)
	}
	if q.at != nil {
		result.elsewhere = q.at.keysElsewhere(page)
	}
	return result, nil
}

// scanned is the result of reading up to a token.
type scanned struct {
	live      []found
	unmatched int        // records that the pattern has left out
	next, end ring.Token // where to go on, and where the last range that was read ends
	err       error
}

// worth returns how much of a page's count the result uses up.
func (s *scanned) worth() int { return len(s.live) + s.unmatched/unmatchedPerKey }

// scanWave reads up to about limit keys of some consecutive ranges, all at once.
func (k *Keyspace) scanWave(ctx context.Context, r *ring.Ring, q Query, at ring.Token, width, limit int) scanned {
	ranges, each := make([]scanned, 0, width), min(2*limit/width+1, limit)
	var wg sync.WaitGroup
	for from, end, ok := q.rest(at); ok && len(ranges) < width; from, end, ok = q.rest(at) {
		if q.at != nil {
			at = min(q.at.sameHolders(from), end)
		} else {
			at = min(k.sameReplicas(r, from, q.Levels.R), end)
		}
		ranges = append(ranges, scanned{})
		s, hi := &ranges[len(ranges)-1], at
		wg.Go(func() { *s = k.scanRange(ctx, r, q, from, hi, each) })
	}
	wg.Wait()
	all := ranges[0]
	for _, s := range ranges[1:] {
		isUseful := s.err == nil && len(all.live)+len(s.live) <= limit
		if all.next < all.end || !isUseful {
			break // the next wave or page goes on here
		}
		all.live, all.unmatched, all.next, all.end = append(all.live, s.live...), all.unmatched+s.unmatched, s.next, s.end
	}
	return all
}

// rest returns the first run of tokens that the query asks for at or behind a place. ok is false
// when there is none.
func (q *Query) rest(at ring.Token) (from, end ring.Token, ok bool) {
	for _, r := range q.Slots {
		if lo, hi := r.Tokens(); at < hi {
			return max(at, lo), hi, true
		}
	}
	return ring.TokenEnd, ring.TokenEnd, false
}

// endWithGroup lets a page that reaches from begin to end stop where a group of tokens begins. It
// drops what the page has of the last group. If the page has no other group, it reads the rest of
// this one.
func (k *Keyspace) endWithGroup(ctx context.Context, r *ring.Ring, q Query, page []found, begin, end ring.Token) ([]found, ring.Token, error) {
	group := end - end%groupSize
	if group == end {
		return page, end, nil
	}
	if group > begin {
		last := slices.IndexFunc(page, func(f found) bool { return f.token >= group })
		if last < 0 {
			return page, group, nil
		}
		if last > 0 {
			return page[:last], group, nil
		}
	}
	for end < group+groupSize {
		more := k.scanRange(ctx, r, q, end, group+groupSize, maxPage)
		if more.err != nil {
			return nil, 0, more.err
		}
		page, end = append(page, more.live...), more.next
	}
	return page, end, nil
}

func names(page []found) [][]byte {
	keys := make([][]byte, len(page))
	for i := range page {
		keys[i] = page[i].name
	}
	return keys
}

// sameReplicas returns the end of the run of partitions, from that of a token on, that the same
// nodes hold. While a replica is away each partition is read by itself, because each has its own
// fallbacks.
func (k *Keyspace) sameReplicas(r *ring.Ring, t ring.Token, l op.Level) ring.Token {
	p := r.PartitionOf(t)
	set := k.replicas(r, p, l)
	all := !slices.ContainsFunc(set, func(id ring.NodeID) bool {
		return id != k.o.Self && k.o.Requests.ReachOf(id) < quorum.Slow
	})
	_, hi := r.TokenRange(p)
	for all && hi < ring.TokenEnd && sameNodes(k.replicas(r, r.PartitionOf(hi), l), set) {
		_, hi = r.TokenRange(r.PartitionOf(hi))
	}
	return hi
}

// sameNodes reports whether two preference lists differ at most in their order.
func sameNodes(a, b []ring.NodeID) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(id ring.NodeID) bool { return !slices.Contains(b, id) })
}

// scanRange reads up to about limit keys of a range that the same nodes hold by a ring.
//
// While partitions move, it reads only the first one, by the present ring. A new replica lists nothing until it has
// caught up, and in a long range each replica may be the new one of some partition.
func (k *Keyspace) scanRange(ctx context.Context, r *ring.Ring, q Query, lo, hi ring.Token, limit int) scanned {
	if q.at != nil {
		s, err := readAgreed(newScanRequest(q, lo, hi, limit), func(request scanRequest) ([]foundList, error) { return q.at.list(ctx, request) })
		s.end, s.err = hi, err
		return s
	}
	n, asked := k.o.Requests, hi
	for waits := n.Deadline(time.Now(), n.WriteTimeout(), 0); ; n.AllowHandover(&waits, n.WriteTimeout()) {
		if present := k.o.Ring(); present != r {
			r, hi = present, min(hi, k.sameReplicas(present, lo, q.Levels.R))
		}
		s, err := k.readRange(ctx, r, q, lo, hi, limit)
		if s.end, s.err = asked, err; err == nil || ctx.Err() != nil {
			return s
		}
		_, end := r.TokenRange(r.PartitionOf(lo))
		_, moves := r.TransferOf(r.PartitionOf(lo))
		switch mayPass := k.o.Ring() != r || moves && err == errTooFewFilled; {
		case err == errTooFewFilled && end < hi:
			hi = end
		case mayPass && waits.Left(time.Now()) > 0:
			time.Sleep(inflight.RingWait)
		default:
			return s
		}
	}
}
