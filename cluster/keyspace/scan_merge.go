package keyspace

import (
	"cmp"
	"context"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// readRange is one attempt of scanRange.
func (k *Keyspace) readRange(ctx context.Context, r *ring.Ring, q Query, lo, hi ring.Token, limit int) (scanned, error) {
	levels, p := q.Levels.Or(k.o.Requests.Defaults()), r.PartitionOf(lo)
	if k.needsLog(r, q.DB, levels.R) {
		return readAgreed(newScanRequest(q, lo, hi, limit), func(request scanRequest) ([]foundList, error) { return k.listLogged(ctx, r, request) })
	}
	replicas := k.replicas(r, p, levels.R)
	need := min(max(levels.R.Count(len(replicas), len(replicas)), 1), len(replicas))
	holders := k.holders(ctx, r, p, levels.R, levels.Mode, need)
	list := func(request scanRequest) ([]foundList, error) {
		lists, err := k.scanAt(ctx, holders, replicas, need, call.Scan, request.append(nil))
		if slices.ContainsFunc(lists, func(l foundList) bool { return l.doubtful }) {
			all := k.holders(ctx, r, p, levels.R, op.Strict, len(replicas))
			lists = append(lists, k.scanEach(ctx, all, request)...)
		}
		return lists, err
	}
	request := newScanRequest(q, lo, hi, limit)
	s, err := readAgreed(request, list)
	if _, end := r.TokenRange(p); err == errTooFewFilled && hi <= end && k.mayTakeOutrun(levels.R) { // scanRange narrows a longer range
		request.takesOutrun = true
		return readAgreed(request, list)
	}
	return s, err
}

func newScanRequest(q Query, lo, hi ring.Token, limit int) scanRequest {
	request := scanRequest{db: q.DB, lo: lo, hi: hi, limit: limit, selects: matchingKeys, pattern: q.Pattern}
	if q.Pattern == nil || len(q.Pattern) > maxPattern {
		request.pattern = []byte("*")
	}
	if q.Dead {
		request.selects = matchingRecords
	}
	return request
}

// readAgreed merges the lists of some holders. They first list only their living keys. A key that some of them lack may be
// new, or deleted. So they list the tokens from the first such key to the last again, with the dead keys.
func readAgreed(request scanRequest, list func(scanRequest) ([]foundList, error)) (scanned, error) {
	withDead := request.selects == matchingRecords
	lists, err := list(request)
	first, disputed := mergeLists(lists, request.hi, withDead)
	if err != nil || len(disputed) == 0 || withDead {
		return first, err
	}
	request.lo, request.hi, request.selects = disputed[0].token, disputed[len(disputed)-1].token+1, matchingRecords
	request.limit = max(request.limit, lookPage) // dead keys count now
	lists, err = list(request)
	second, _ := mergeLists(lists, request.hi, false)
	return first.correctedBy(second, request.lo, request.hi), err
}

// mayTakeOutrun reports whether a scan that lacks whole copies may set scanRequest.takesOutrun.
func (k *Keyspace) mayTakeOutrun(l op.Level) bool {
	return l.IsNearby() && k.o.Requests.EvictsAnyKey()
}

// mergeLists returns the living keys of a range that ends at hi, as far as all lists reach. disputed is those of
// them that some list lacks. withDead is Query.Dead.
func mergeLists(lists []foundList, hi ring.Token, withDead bool) (s scanned, disputed []found) {
	s.next = hi
	var all []found
	for _, l := range lists {
		if l.more {
			s.next = min(s.next, l.items[len(l.items)-1].token+1)
		}
		all, s.unmatched = append(all, l.items...), max(s.unmatched, l.unmatched)
	}
	slices.SortFunc(all, func(a, b found) int {
		if a.token != b.token {
			return cmp.Compare(a.token, b.token)
		}
		return cmp.Or(slices.Compare(a.name, b.name), -a.dot.Compare(b.dot), -cmp.Compare(a.shown, b.shown))
	})
	for len(all) > 0 && all[0].token < s.next {
		newest, versions := all[0], 0
		for ; len(all) > 0 && all[0].token == newest.token && slices.Equal(all[0].name, newest.name); all = all[1:] {
			if all[0].dot.Time != 0 { // else it only says where to go on
				versions++
			}
		}
		if newest.shown == op.None && (!withDead || versions == 0) {
			continue
		}
		if s.live = append(s.live, newest); versions < len(lists) {
			disputed = append(disputed, newest)
		}
	}
	return s, disputed
}

// correctedBy replaces the keys from lo up to hi by those of a later read of that range.
func (s scanned) correctedBy(later scanned, lo, hi ring.Token) scanned {
	at := func(t ring.Token) int {
		i, _ := slices.BinarySearchFunc(s.live, t, func(f found, t ring.Token) int { return cmp.Compare(f.token, t) })
		return i
	}
	before, behind := s.live[:at(lo)], s.live[at(hi):]
	if later.next < hi {
		s.next, behind = later.next, nil
	}
	s.live = slices.Concat(before, later.live, behind)
	return s
}
