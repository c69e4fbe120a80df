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
	"kvstore/cluster/vclock/hlc"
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
	// idlePerSeek is how many records cost as much as a seek.
	idlePerSeek = 16
)

// records is the local copies, or an image of them.
type records interface {
	Heads(q *replica.HeadScan, fn func(stored []byte, h *replica.Head) bool) error
	Horizon(db uint8) hlc.Timestamp
	NewView(k replica.Key) *replica.View
}

// lister makes the foundList for one request.
type lister struct {
	k        *Keyspace
	from     records
	q        scanRequest
	now      int64
	doubtful bool

	scan   replica.HeadScan
	out    []byte
	err    error
	last   ring.Token // of the last record
	resume ring.Token // where the walk goes on after a seek

	walked, listed, unmatched int
	idle                      int // records that were not listed since the last try to seek
}

func (l *lister) list() ([]byte, error) {
	l.out, l.scan = []byte{0}, replica.HeadScan{Upper: key.AppendToken(nil, uint64(l.q.hi)), Tags: replica.TagOf(l.q.db)}
	if l.q.selects != allRecords && string(l.q.pattern) != "*" {
		l.scan.Passes = l.passes
	}
	for from := l.q.lo; from < l.q.hi; from = l.resume {
		l.scan.Lower, l.resume = key.AppendToken(nil, uint64(from)), l.q.hi
		if err := errors.Join(l.from.Heads(&l.scan, l.visit), l.err); err != nil {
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

// passes takes a record whose name does not match, unless the walk may end or seek there. It reports whether it has.
func (l *lister) passes(stored []byte) bool {
	k, err := replica.KeyOf(stored)
	if err != nil || k.DB != l.q.db || l.matches(k.Name) {
		return false
	}
	if l.isFull() || l.isSpent() || l.seekFrom(k.Token) > k.Token {
		return false
	}
	l.walked, l.unmatched, l.idle, l.last = l.walked+1, l.unmatched+1, l.idle+1, k.Token
	return true
}

// visit takes the next record, and reports whether the walk goes on with the one behind it.
func (l *lister) visit(_ []byte, h *replica.Head) bool {
	if l.walked > 0 && h.Key.Token != l.last {
		if l.endsBefore(h) {
			return false
		}
		if next := l.seekFrom(h.Key.Token); next > h.Key.Token {
			if l.idle = 0; h.Key.DB == l.q.db && l.isDead(h) { // the counts are trusted only among dead keys
				l.resume = next
				return false
			}
		}
	}
	switch l.walked, l.idle, l.last = l.walked+1, l.idle+1, h.Key.Token; {
	case h.Key.DB != l.q.db:
	case !l.matches(h.Key.Name):
		l.unmatched++
	case h.Unreadable && l.isOfImage():
		l.err = op.ErrCorrupt
	case h.Unreadable:
		if _, l.err = l.k.o.Replica.Load(h.Key); engine.IsDamage(l.err) {
			l.err = fmt.Errorf("%w: %w", op.ErrCorrupt, l.err)
		}
	case h.Newest.Time <= l.from.Horizon(l.q.db):
	case !l.isDead(h) && !l.showsNothing(h):
		l.add(h, h.Type)
	case l.q.selects != matchingKeys:
		l.add(h, vclock.TypeNone)
	}
	return l.err == nil
}

// isOfImage reports whether the replica may have changed since it had the records.
func (l *lister) isOfImage() bool { return l.from != records(l.k.o.Replica) }

func (l *lister) matches(name []byte) bool {
	return l.scan.Passes == nil || resp.Match(l.q.pattern, name)
}

func (l *lister) add(h *replica.Head, shown vclock.Type) {
	l.out, l.listed, l.idle = appendFound(l.out, h.Key.Token, h.Newest, shown, h.Key.Name), l.listed+1, 0
}

func (l *lister) isDead(h *replica.Head) bool { return h.Deleted || vclock.Expired(h.Deadline, l.now) }

// showsNothing reports whether commands find no key, although its head counts elements. A deadline or a flush may have
// removed those while another node wrote. A key that cannot be read counts as present.
func (l *lister) showsNothing(h *replica.Head) bool {
	mayBeFlushed := h.Collection && h.Oldest != 0 && h.Oldest <= l.from.Horizon(l.q.db)
	if !h.Doubtful && !mayBeFlushed {
		return false
	}
	view := l.from.NewView(h.Key)
	defer view.Close()
	o, err := view.Load()
	if err != nil {
		return false
	}
	shown, err := op.TypeOf(o, view, l.now)
	return view.Check(err) == nil && shown == op.None
}

func (l *lister) isFull() bool { return l.listed+l.unmatched/unmatchedPerKey >= l.q.limit }

func (l *lister) isSpent() bool {
	return l.scan.Read >= maxScanBytes+l.unmatched*headBytes || l.walked >= maxWalked
}

// endsBefore ends the answer if it is full or has cost enough, and reports that.
func (l *lister) endsBefore(h *replica.Head) bool {
	isSpent := l.isSpent()
	if isFull := h.Key.DB == l.q.db && l.isFull(); !isFull && !isSpent {
		return false
	}
	if isSpent || l.q.selects != allRecords { // a dead key without a time loses against every real one, and says where to go on
		l.out = appendFound(l.out, l.last, vclock.Dot{}, vclock.TypeNone, nil)
	}
	l.out[0] = flagMore
	return true
}

// seekFrom returns where the walk goes on in place of a token. That is a later slot if those up to it have no living
// key. The counts of a copy that is doubtful, or is being purged, do not tell.
func (l *lister) seekFrom(t ring.Token) ring.Token {
	if l.idle < idlePerSeek || l.q.selects != matchingKeys || l.isOfImage() {
		return t
	}
	next := t
	if !l.doubtful && l.k.purges.Load() == 0 && !l.k.miscounted.Load() {
		next = l.k.o.Replica.FirstLiving(l.q.db, t)
	}
	if next == t {
		l.idle = 0
	}
	return next
}
