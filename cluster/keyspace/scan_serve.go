package keyspace

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"kvstore/cluster/op"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// scanRequest asks a node what it holds of a range of tokens:
//
//	database (1) ‖ lo (8) ‖ hi (8) ‖ limit (4)
//
// Numbers are big endian, here and in the answer; see foundList.
type scanRequest struct {
	db     uint8
	lo, hi ring.Token
	limit  int
}

func (q scanRequest) append(dst []byte) []byte {
	dst = append(dst, q.db)
	dst = binary.BigEndian.AppendUint64(dst, uint64(q.lo))
	dst = binary.BigEndian.AppendUint64(dst, uint64(q.hi))
	return binary.BigEndian.AppendUint32(dst, uint32(q.limit))
}

func decodeScan(b []byte) (q scanRequest, err error) {
	if len(b) != 21 {
		return q, call.ErrMalformed
	}
	q = scanRequest{b[0], ring.Token(binary.BigEndian.Uint64(b[1:])), ring.Token(binary.BigEndian.Uint64(b[9:])), int(binary.BigEndian.Uint32(b[17:]))}
	if q.lo > ring.TokenEnd || q.hi > ring.TokenEnd || q.limit < 1 || q.limit > maxPage {
		return q, call.ErrMalformed
	}
	return q, nil
}

// found is a key as one node holds it.
type found struct {
	token ring.Token
	name  []byte
	dot   vclock.Dot
	shown vclock.Type // TypeNone for a key that is deleted or has expired
}

// foundList answers a scan:
//
//	more (1) ‖ for each key: token (8) ‖ node (8) and time (8) of its dot ‖ type (1) ‖ size (uvarint) ‖ name
type foundList struct {
	more  bool // the range has more keys than the limit
	items []found
}

func appendFound(out []byte, t ring.Token, d vclock.Dot, shown vclock.Type, name []byte) []byte {
	out = binary.BigEndian.AppendUint64(out, uint64(t))
	out = binary.BigEndian.AppendUint64(out, uint64(d.Node))
	out = binary.BigEndian.AppendUint64(out, uint64(d.Time))
	out = append(out, byte(shown))
	out = binary.AppendUvarint(out, uint64(len(name)))
	return append(out, name...)
}

func decodeFound(b []byte) (l foundList, err error) {
	if len(b) == 0 {
		return l, call.ErrMalformed
	}
	l.more = b[0] == 1
	for b = b[1:]; len(b) > 0; {
		if len(b) < 26 {
			return l, call.ErrMalformed
		}
		size, used := binary.Uvarint(b[25:])
		if used <= 0 || size > uint64(len(b)-25-used) {
			return l, call.ErrMalformed
		}
		name := b[25+used : 25+used+int(size)]
		l.items = append(l.items, found{
			token: ring.Token(binary.BigEndian.Uint64(b)),
			dot:   vclock.Dot{Node: vclock.Incarnation(binary.BigEndian.Uint64(b[8:])), Time: hlc.Timestamp(binary.BigEndian.Uint64(b[16:]))},
			shown: vclock.Type(b[24]),
			name:  name,
		})
		b = b[25+used+int(size):]
	}
	if l.more && len(l.items) == 0 {
		return l, call.ErrMalformed
	}
	return l, nil
}

// errUnfilled refuses to list keys of a copy that is incomplete.
var errUnfilled = errors.New("the node is being filled by other replicas")

// checkEvery is the number of records after which a scan checks whether its caller still waits.
// Most records may be of other databases.
const checkEvery = 1024

// A scan holds a block of each table that it crosses, which may be a large value. So the memory budget
// decides how many run at once.
const roomPerScan, maxScans = 128 << 20, 1024

// serveScan lists what this node holds of a range.
func (k *Keyspace) serveScan(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	q, err := decodeScan(body)
	if err != nil {
		return nil, err
	}
	if r := k.o.Ring(); r != nil && q.lo < q.hi {
		for p := r.PartitionOf(q.lo); p <= r.PartitionOf(q.hi-1); p++ {
			if lo, _ := r.TokenRange(p); !k.o.Requests.Filled(lo) {
				return nil, errUnfilled
			}
		}
	}
	select {
	case k.scans <- struct{}{}:
		defer func() { <-k.scans }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	out := []byte{0}
	now := k.o.Now().UnixMilli()
	walked, count, last := 0, 0, ring.Token(0)
	lower, upper := key.AppendToken(nil, uint64(q.lo)), key.AppendToken(nil, uint64(q.hi))
	var bad error
	err = k.o.Store.Scan(lower, upper, func(at, value []byte) bool {
		if walked++; walked%checkEvery == 0 && ctx.Err() != nil {
			bad = ctx.Err()
			return false
		}
		token, db, name, err := key.ParseUser(at)
		if err != nil {
			bad = err
			return false
		}
		if db != q.db {
			return true
		}
		if count >= q.limit && ring.Token(token) != last {
			out[0] = 1
			return false
		}
		dot, kind, deadline, err := vclock.PeekNewest(value)
		if err != nil {
			bad = fmt.Errorf("object of key %q: %w", name, err)
			if engine.IsDamage(err) {
				bad = fmt.Errorf("%w: %w", op.ErrCorrupt, bad)
			}
			return false
		}
		if dot.Time <= k.o.Replica.Horizon(db) {
			return true
		}
		shown := vclock.TypeNone
		if kind != vclock.Tombstone && !vclock.Expired(deadline, now) {
			shown = vclock.PeekType(value)
		}
		last = ring.Token(token)
		count++
		out = appendFound(out, last, dot, shown, name)
		return true
	})
	return out, errors.Join(err, bad)
}
