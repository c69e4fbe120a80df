package lead

import (
	"encoding/binary"

	"kvstore/cluster/call"
	"kvstore/cluster/coordinator"
	"kvstore/cluster/hlc"
	"kvstore/cluster/ring"
	"kvstore/storage/pieces"
)

// request asks a node to give up the leads of partitions:
//
//	stamp (8) ‖ epoch, see coordinator.EpochOf (8) ‖ a partition (2), ...
//
// The answer has the callee's epoch, an answer for each partition, and the objects that operations
// have stored there and not finished:
//
//	epoch (8) ‖ an answer (1), ... ‖ database (1) ‖ size (uvarint) ‖ key ‖ size (uvarint) ‖ object, ...
//
// Numbers are big endian.
type request struct {
	stamp hlc.Timestamp
	epoch ring.Epoch
	of    []ring.Partition
}

// answer says how the lead of a partition was used at a node that has given it up. A higher answer
// of one node outweighs a lower one of another.
type answer = byte

const (
	_         answer = iota // no operation has run
	ran                     // operations have run, and are finished
	elsewhere               // not given up: the partition has changed since, or the node is getting the lead itself
)

func (q request) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(q.stamp)), uint64(q.epoch))
	for _, p := range q.of {
		b = binary.BigEndian.AppendUint16(b, uint16(p))
	}
	return b
}

func decodeRequest(b []byte) (q request, err error) {
	if len(b) < 16 || len(b)%2 != 0 {
		return q, call.ErrMalformed
	}
	q.stamp, q.epoch = hlc.Timestamp(binary.BigEndian.Uint64(b)), ring.Epoch(binary.BigEndian.Uint64(b[8:]))
	for b = b[16:]; len(b) > 0; b = b[2:] {
		q.of = append(q.of, ring.Partition(binary.BigEndian.Uint16(b)))
	}
	return q, nil
}

// begun is an object that an operation has stored and not finished.
type begun struct {
	db          uint8
	key, object []byte
}

func appendBegun(dst []byte, b coordinator.UnfinishedWrite) []byte {
	dst = append(dst, b.DB)
	dst = append(binary.AppendUvarint(dst, uint64(len(b.Key))), b.Key...)
	return pieces.Append(binary.AppendUvarint(dst, uint64(len(b.Object))), b.Object)
}

// decodeBegun decodes the first object of b, and returns what follows it.
func decodeBegun(b []byte) (o begun, rest []byte, err error) {
	o.db, rest = b[0], b[1:]
	for _, field := range []*[]byte{&o.key, &o.object} {
		size, used := binary.Uvarint(rest)
		if used <= 0 || size > uint64(len(rest)-used) {
			return o, nil, call.ErrMalformed
		}
		*field, rest = rest[used:used+int(size)], rest[used+int(size):]
	}
	if len(o.object) == 0 {
		return o, nil, call.ErrMalformed
	}
	return o, rest, nil
}
