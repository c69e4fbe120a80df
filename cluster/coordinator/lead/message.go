package lead

import (
	"encoding/binary"

	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/pieces"
)

// appendRequest encodes a request. It asks a node to give up the leads of partitions:
//
//	stamp (8) ‖ epoch, see quorum.EpochOf (8) ‖ a partition (2), ...
//
// The answer has the callee's epoch, an answer for each partition, and the objects that operations
// have stored there and not finished:
//
//	epoch (8) ‖ an owner.Answer (1), ... ‖ database (1) ‖ size (uvarint) ‖ key ‖ size (uvarint) ‖ object, ...
//
// Numbers are big endian. A partition may be the name of its local lead; see owner.Local.
func appendRequest(b []byte, q *owner.Request) []byte {
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(q.Stamp)), uint64(q.Epoch))
	for _, p := range q.Partitions {
		b = binary.BigEndian.AppendUint16(b, uint16(p))
	}
	return b
}

func decodeRequest(b []byte) (*owner.Request, error) {
	if len(b) < 16 || len(b)%2 != 0 {
		return nil, call.ErrMalformed
	}
	q := new(owner.Request)
	q.Stamp, q.Epoch = hlc.Timestamp(binary.BigEndian.Uint64(b)), ring.Epoch(binary.BigEndian.Uint64(b[8:]))
	q.Partitions = decodePartitions(b[16:])
	return q, nil
}

func decodePartitions(b []byte) (ps []ring.Partition) {
	for ; len(b) > 0; b = b[2:] {
		ps = append(ps, ring.Partition(binary.BigEndian.Uint16(b)))
	}
	return ps
}

func appendUnfinished(dst []byte, b replicate.UnfinishedWrite) []byte {
	dst = append(dst, b.DB)
	dst = append(binary.AppendUvarint(dst, uint64(len(b.Key))), b.Key...)
	return pieces.Append(binary.AppendUvarint(dst, uint64(len(b.Object))), b.Object)
}

// decodeUnfinished decodes the first object of b, and returns what follows it.
func decodeUnfinished(b []byte) (o replicate.UnfinishedWrite, rest []byte, err error) {
	o.DB, rest = b[0], b[1:]
	for _, field := range []*[]byte{&o.Key, &o.Object} {
		size, used := binary.Uvarint(rest)
		if used <= 0 || size > uint64(len(rest)-used) {
			return o, nil, call.ErrMalformed
		}
		*field, rest = rest[used:used+int(size)], rest[used+int(size):]
	}
	if len(o.Object) == 0 {
		return o, nil, call.ErrMalformed
	}
	return o, rest, nil
}
