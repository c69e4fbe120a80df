package wal

import (
	"encoding/binary"

	"kvstore/storage/corrupt"
	"kvstore/storage/pieces"
	"kvstore/storage/tally"
)

// OpKind is the kind of an operation in the engine's log. The values are written to files and must
// not change.
type OpKind uint8

const (
	// OpDelete deletes a key.
	OpDelete OpKind = 0
	// OpSet gives a key its value.
	OpSet OpKind = 1
	// OpDeleteRange deletes the keys from Key up to and excluding Value.
	OpDeleteRange OpKind = 2
	// OpSetSum and OpDeleteSum are OpSet and OpDelete with the change of the sum of the key's leaf.
	OpSetSum    OpKind = 3
	OpDeleteSum OpKind = 4
	// OpPatch and OpPatchSum are OpSet and OpSetSum whose Value is a patch; see patch.go.
	OpPatch    OpKind = 5
	OpPatchSum OpKind = 6

	// OpTally has no key. Its Value is a list of changes of package tally.
	OpTally OpKind = 7

	// OpEntry appends an entry to a stream. Its Value is the payload; see op_stream.go.
	OpEntry OpKind = 8
	// OpCut drops the entries after an index.
	OpCut OpKind = 9
	// OpRestart drops all entries of a stream, and sets its applied index.
	OpRestart OpKind = 10
	// OpApplied drops the entries up to an index, which becomes the applied one.
	OpApplied OpKind = 11
	// OpSetFrom and OpSetFromSum are OpSet and OpSetSum whose Value names bytes of an unapplied entry.
	OpSetFrom    OpKind = 12
	OpSetFromSum OpKind = 13
	// OpCutAll drops the unapplied entries of all streams. Only a repair writes it, where a cut may be lost.
	OpCutAll OpKind = 14
	// OpJoin is OpEntry whose payload is that of all unapplied entries of another stream, which it drops.
	OpJoin OpKind = 15

	lastOp = OpJoin
)

// hasDelta reports whether the operation has the change of a sum.
func (k OpKind) hasDelta() bool {
	return k == OpSetSum || k == OpDeleteSum || k == OpPatchSum || k == OpSetFromSum
}

// FormatOps is the record format whose payload is a sequence of operations. Each operation has the
// sequence number after the previous one's:
//
//	kind     1 byte
//	key      length (uvarint)
//	value    length (uvarint); absent for deletions; a range deletion's is its upper bound
//	delta    8 bytes, of OpSetSum, OpDeleteSum, OpPatchSum and OpSetFromSum only
//	key, value
const FormatOps uint8 = 1

// Op is one decoded operation. Its slices point into the decoded buffer.
type Op struct {
	Kind       OpKind
	Key, Value []byte
	// Delta is the change of the sum of the key's leaf.
	Delta uint64
}

// IsSet reports whether Value is the new value of the key.
func (op *Op) IsSet() bool { return op.Kind == OpSet || op.Kind == OpSetSum }

// IsPatch reports whether Value is a patch.
func (op *Op) IsPatch() bool { return op.Kind == OpPatch || op.Kind == OpPatchSum }

// OpOverhead is the maximum encoded size of an operation beyond its key and value.
const OpOverhead = 1 + 2*binary.MaxVarintLen32 + 8

// AppendOp appends an operation to dst.
func AppendOp(dst []byte, kind OpKind, key, value []byte) []byte {
	dst = append(dst, byte(kind))
	dst = binary.AppendUvarint(dst, uint64(len(key)))
	if kind != OpDelete {
		dst = binary.AppendUvarint(dst, uint64(len(value)))
	}
	dst = append(dst, key...)
	if kind != OpDelete {
		dst = pieces.Append(dst, value)
	}
	return dst
}

// AppendSumOp is AppendOp with a change of the leaf's sum. It encodes OpSet as OpSetSum, and so on.
func AppendSumOp(dst []byte, kind OpKind, key, value []byte, delta uint64) []byte {
	switch kind {
	case OpSet:
		kind = OpSetSum
	case OpPatch:
		kind = OpPatchSum
	case OpSetFrom:
		kind = OpSetFromSum
	default:
		kind = OpDeleteSum
	}
	return appendWithDelta(dst, kind, key, value, delta)
}

func appendWithDelta(dst []byte, kind OpKind, key, value []byte, delta uint64) []byte {
	dst = append(dst, byte(kind))
	dst = binary.AppendUvarint(dst, uint64(len(key)))
	if kind != OpDeleteSum {
		dst = binary.AppendUvarint(dst, uint64(len(value)))
	}
	dst = binary.LittleEndian.AppendUint64(dst, delta)
	dst = append(dst, key...)
	return pieces.Append(dst, value)
}

// Append appends the encoding of a decoded operation to dst.
func (op *Op) Append(dst []byte) []byte {
	if op.Kind.hasDelta() {
		return appendWithDelta(dst, op.Kind, op.Key, op.Value, op.Delta)
	}
	return AppendOp(dst, op.Kind, op.Key, op.Value)
}

// NextOp decodes the first operation of ops and returns the rest. ok is false if ops does not begin
// with a complete operation.
func NextOp(ops []byte) (op Op, rest []byte, ok bool) {
	if len(ops) == 0 || ops[0] > byte(lastOp) {
		return Op{}, nil, false
	}
	op.Kind = OpKind(ops[0])
	ops = ops[1:]
	keyLength, n := binary.Uvarint(ops)
	if n <= 0 {
		return Op{}, nil, false
	}
	ops = ops[n:]
	var valueLength uint64
	if op.Kind != OpDelete && op.Kind != OpDeleteSum {
		if valueLength, n = binary.Uvarint(ops); n <= 0 {
			return Op{}, nil, false
		}
		ops = ops[n:]
	}
	if op.Kind.hasDelta() {
		if len(ops) < 8 {
			return Op{}, nil, false
		}
		op.Delta = binary.LittleEndian.Uint64(ops)
		ops = ops[8:]
	}
	if keyLength > uint64(len(ops)) || valueLength > uint64(len(ops))-keyLength {
		return Op{}, nil, false
	}
	end := keyLength + valueLength
	op.Key = ops[:keyLength:keyLength]
	op.Value = ops[keyLength:end:end]
	return op, ops[end:], true
}

// CheckOps checks that a record's payload is a sequence of operations. It returns a
// *corrupt.NewerError for an unknown record format or operation kind, which a newer release wrote.
// For any other payload that does not decode it returns a *corrupt.Error. name and offset give the
// record's position for the error.
func CheckOps(r *Record, name string, offset int64) error {
	if r.Format != FormatOps {
		return corrupt.Newer(name, "record format %d at offset %d", r.Format, offset)
	}
	for ops := r.Payload; len(ops) > 0; {
		if ops[0] > byte(lastOp) {
			return corrupt.Newer(name, "operation kind %d in the record at offset %d", ops[0], offset)
		}
		op, rest, ok := NextOp(ops)
		if !ok || op.Kind == OpTally && !tally.Valid(op.Value) {
			return corrupt.New(name, offset, "the record holds operations that do not decode")
		}
		ops = rest
	}
	return nil
}
