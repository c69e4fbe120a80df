package evict

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

const (
	// The hand evicts at most one in takeOneOf of each sample of sampleKeys.
	sampleKeys, takeOneOf = 64, 4
	// sampleBytes ends a sample of at least minSample keys early, because the hand may have to read their values.
	sampleBytes, minSample = 16 << 20, 8
	// batchKeys is about the number of evictions that share a write of the log and a packet to each replica.
	batchKeys = 128
	// usualOver is about the number of samples that make up hand.usualAge.
	usualOver = 32
	// maxWalk bounds the work between looks at the reports.
	maxWalk = reportEvery / 4
	// headsPerLook is the number of records between two looks at the clock during a sample.
	headsPerLook = 1024
	// Tombstones are collected early, at most each hurryEvery, when they are a deadShare-th of the bytes.
	deadShare, hurryEvery = 10, time.Second
	// tombstoneSize is about what stays of an evicted key, besides its name.
	tombstoneSize = 32
)

// hand walks the tokens of the partitions in which this node evicts. Only the goroutine of relieve uses it.
type hand struct {
	next ring.Token
	// seen and dead are the bytes of all records and of tombstones since the last look at their ratio.
	seen, dead int64
	hurried    time.Time
	// usualAge is the mean age at which the oldest quarter of recent samples began, in milliseconds.
	usualAge float64
}

// candidate is a key that the policy allows to evict.
type candidate struct {
	key     replica.Key
	newest  vclock.Dot
	frees   int64 // bytes
	lastUse int64 // Unix milliseconds; 0 for an expired value
	strict  bool
}

// evict evicts about so many bytes in the partitions that have a policy. It reports whether it has found any key.
func (e *Evictor) evict(r *ring.Ring, policies []Policy, want int64) (found bool) {
	defer e.collectTombstones(policies)
	v := evictions{evictor: e, ring: r, taken: map[ring.Token]bool{}}
	for began := time.Now(); want > 0 && time.Since(began) < maxWalk && v.err == nil; {
		var chosen []candidate
		if chosen, want = e.choose(r, policies, want, v.taken, began); len(chosen) == 0 {
			break
		}
		v.begin(chosen)
		found = true
	}
	if !found {
		return false
	}
	err := v.finish()
	if e.o.Work.Jobs.NoteOnDemand("eviction", err); err != nil {
		e.o.Logger.Debug().Err(err).Msg("keys cannot be evicted yet")
	}
	return true
}

// choose returns the keys of the next batch, and the bytes that must go after them. It adds the keys to taken.
func (e *Evictor) choose(r *ring.Ring, policies []Policy, want int64, taken map[ring.Token]bool, began time.Time) (chosen []candidate, left int64) {
	for isLast := false; want > 0 && len(chosen) < batchKeys && !isLast; {
		var sample []candidate
		sample, isLast = e.sample(r, policies, taken, began)
		for _, c := range e.hand.take(sample, e.o.Now().UnixMilli()) {
			if want > 0 {
				chosen, want, taken[c.key.Token] = append(chosen, c), want-c.frees, true
			}
		}
	}
	protected := e.Protected() // it may have grown during the walk
	return slices.DeleteFunc(chosen, func(c candidate) bool { return protected.Has(c.key.DB) }), want
}

// take returns the keys of a sample to evict: expired values, and the oldest quarter as far as it has the
// usual age, but at least one key. So partitions keep equal sizes although the hand visits some more often,
// as it does those that an absent member does not hold.
func (h *hand) take(sample []candidate, now int64) []candidate {
	if len(sample) == 0 {
		return nil
	}
	slices.SortFunc(sample, func(a, b candidate) int { return cmp.Compare(a.lastUse, b.lastUse) })
	last := (len(sample) - 1) / takeOneOf
	if at := sample[last].lastUse; at != 0 {
		h.usualAge += (float64(now-at) - h.usualAge) / usualOver
	}
	isDue := func(i int) bool { return i <= last && float64(now-sample[i].lastUse) >= h.usualAge }
	n := 1
	for n < len(sample) && (isDue(n) || sample[n].lastUse == 0) {
		n++
	}
	return sample[:n]
}

// isOverdue reports whether a walk must evict what it has found. Among many keys that must stay, a full batch would
// take longer than writes wait.
func (e *Evictor) isOverdue(walked time.Duration, sampled, chosen int) bool {
	isUrgent := sampled+chosen > 0 && !e.allHaveRoom()
	return walked >= maxWalk && (sampled >= minSample || isUrgent)
}

// sample returns the next candidates that are not taken yet. isLast says that there are no further ones, or that the
// walk is overdue.
func (e *Evictor) sample(r *ring.Ring, policies []Policy, taken map[ring.Token]bool, began time.Time) (sample []candidate, isLast bool) {
	h, u, now := &e.hand, e.uses.Load(), e.o.Now().UnixMilli()
	if u == nil {
		return nil, true // the limit was lifted
	}
	start, size, spared, protected := h.next, int64(0), false, e.Protected()
	defer func() { e.spared.Store(spared) }()
	isComplete := func() bool { return len(sample) == sampleKeys || len(sample) >= minSample && size >= sampleBytes }
	heads := 0
	for step := 0; step <= r.Q && e.o.Work.Err() == nil; step++ {
		p := r.PartitionOf(h.next)
		from := h.next
		_, end := r.TokenRange(p)
		if step == r.Q {
			end = start
		}
		h.next = end % ring.TokenEnd
		if policies[p] == NoEviction || policies[p] == VolatileLRU && !e.o.Replica.MayHaveDeadlines(r.SlotRange(p)) {
			continue
		}
		err := e.o.Replica.EachHead(from, end, func(k *replica.Head) bool {
			if heads++; heads%headsPerLook == 0 {
				isLast = e.isOverdue(time.Since(began), len(sample), len(taken))
			}
			if isLast || isComplete() {
				h.next = k.Key.Token
				return false
			}
			if h.seen += k.Bytes; k.Deleted {
				h.dead += k.Bytes
			}
			switch {
			case !policies[p].allows(k), protected.Has(k.Key.DB):
			case e.o.State.HasStrictPrefix(k.Key.Name): // a key from before its prefix has no strict record
			case k.Strict && !e.own().Strict:
				spared = true
			case !taken[k.Key.Token]:
				sample, size = append(sample, candidateOf(k, u, now)), size+k.Bytes
			}
			return true
		})
		if e.o.Work.Jobs.NoteOnDemand("looking for keys to evict", err); err != nil {
			e.o.Logger.Debug().Err(err).Uint16("partition", uint16(p)).Msg("cannot look for keys to evict")
		}
		if isLast || isComplete() {
			return sample, isLast
		}
	}
	return sample, true
}

func (p Policy) allows(k *replica.Head) bool {
	isKey := !k.Deleted && k.Key.DB != replica.Journals
	fitsPolicy := p == AllKeysLRU || p == VolatileLRU && k.Deadline != 0
	return isKey && fitsPolicy
}

func candidateOf(k *replica.Head, u *uses, now int64) candidate {
	c := candidate{key: k.Key, newest: k.Newest, strict: k.Strict, frees: max(k.Bytes-int64(len(k.Key.Name))-tombstoneSize, tombstoneSize)}
	c.key.Name = bytes.Clone(k.Key.Name)
	if !vclock.Expired(k.Deadline, now-expiryMargin.Milliseconds()) {
		c.lastUse = max(k.Newest.Time.Millis(), u.last(k.Key.Token, now))
	}
	return c
}

// collectTombstones has the tombstones collected if they take the place of many keys.
func (e *Evictor) collectTombstones(policies []Policy) {
	h := &e.hand
	if time.Since(h.hurried) < hurryEvery {
		return
	}
	for p, policy := range policies {
		if policy != NoEviction && h.dead*deadShare > h.seen {
			e.o.Comparisons.Hurry(ring.Partition(p))
		}
	}
	h.seen, h.dead, h.hurried = 0, 0, time.Now()
}
