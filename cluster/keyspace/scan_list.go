package keyspace

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/resp"
	"kvstore/storage/key"
)

const (
	// maxScanBytes ends an answer when so much of the tables is read, and maxWalked when so many records are
	// passed. Most of them may be flushed, or of other databases. A page waits for maxWaves answers at most.
	maxScanBytes, maxWalked = 128 << 10, 2 * maxPage
	// unmatchedPerKey is how many keys that a pattern leaves out count as one of a page. They cost no message.
	unmatchedPerKey = 32
	// headBytes is what each of them adds to maxScanBytes.
	headBytes = 64
	// deadPerSeek is how many dead records in a row cost as much as a seek.
	deadPerSeek = 8
)

// lister makes the foundList for one request.
type lister struct {
	k        *Keyspace
	q        scanRequest
	now      int64
	doubtful bool

	scan   replica.HeadScan
	out    []byte
	err    error
	last   ring.Token // of the last record
	resume ring.Token // where the walk goes on after a seek

	walked, listed, unmatched int
	dead                      int // records since the last living key or seek
}

func (l *lister) list() ([]byte, error) {
	l.out, l.scan = []byte{0}, replica.HeadScan{Upper: key.AppendToken(nil, uint64(l.q.hi)), Tags: replica.TagOf(l.q.db)}
	for from := l.q.lo; from < l.q.hi; from = l.resume {
		l.scan.Lower, l.resume = key.AppendToken(nil, uint64(from)), l.q.hi
		if err := errors.Join(l.k.o.Replica.Heads(&l.scan, l.visit), l.err); err != nil {
			return nil, err
		}
	}
	if l.doubtful {
		l.out[0] |= flagDoubtful
	}
	if l.unmatched > 0 {
		l.out[0] |= flagUnmatched
		l.out = slices.Insert(l.out, 1, binary.BigEndian.AppendUint32(nil, uint32(l.unmatched))...)
	}
	return l.out, nil
}

// visit takes the next record, and reports whether the walk goes on with the one behind it.
func (l *lister) visit(_ []byte, h *replica.Head) bool {
	if l.walked > 0 && h.Key.Token != l.last && (l.endsBefore(h) || l.seeksFrom(h.Key.Token)) {
		return false
	}
	switch l.walked, l.last = l.walked+1, h.Key.Token; {
	case h.Key.DB != l.q.db:
	case h.Unreadable:
		if _, l.err = l.k.o.Replica.Load(h.Key); engine.IsDamage(l.err) {
			l.err = fmt.Errorf("%w: %w", op.ErrCorrupt, l.err)
		}
	case h.Newest.Time <= l.k.o.Replica.Horizon(l.q.db):
	case !h.Deleted && !vclock.Expired(h.Deadline, l.now):
		if l.dead = 0; !l.add(h, h.Type) {
			l.unmatched++
		}
	case l.q.selects == matchingKeys:
		l.dead++
	default:
		l.add(h, vclock.TypeNone)
	}
	return l.err == nil
}

// add lists a record if its name matches, and reports that.
func (l *lister) add(h *replica.Head, shown vclock.Type) bool {
	if l.q.selects != allRecords && !resp.Match(l.q.pattern, h.Key.Name) {
		return false
	}
	l.out, l.listed = appendFound(l.out, h.Key.Token, h.Newest, shown, h.Key.Name), l.listed+1
	return true
}

// endsBefore ends the answer if it is full or has cost enough, and reports that.
func (l *lister) endsBefore(h *replica.Head) bool {
	isFull := h.Key.DB == l.q.db && l.listed+l.unmatched/unmatchedPerKey >= l.q.limit
	isSpent := l.scan.Read >= maxScanBytes+l.unmatched*headBytes || l.walked >= maxWalked
	if !isFull && !isSpent {
		return false
	}
	if isSpent || l.q.selects != allRecords { // a dead key without a time loses against every real one, and says where to go on
		l.out = appendFound(l.out, l.last, vclock.Dot{}, vclock.TypeNone, nil)
	}
	l.out[0] = flagMore
	return true
}

// seeksFrom reports whether the walk goes on at a later slot, because those up to it have only dead keys.
func (l *lister) seeksFrom(t ring.Token) bool {
	if l.dead < deadPerSeek {
		return false
	}
	if l.dead = 0; l.doubtful || l.k.purges.Load() > 0 || l.k.miscounted.Load() {
		return false
	}
	next := l.k.o.Replica.FirstLiving(l.q.db, t)
	if next > t {
		l.resume = next
	}
	return next > t
}
