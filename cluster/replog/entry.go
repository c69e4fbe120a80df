package replog

import (
	"encoding/binary"
	"errors"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/pieces"
)

// The data of an entry is the same bytes in the tail and in a message:
//
//	a new term or membership        nothing
//	a run                           01 ‖ payload
//	a run of named writes, or bars  02 ‖ size (uvarint) ‖ signatures ‖ payload
//	a horizon                       03 ‖ timestamp (8, big endian)
//	a run with long replies         04 ‖ size (uvarint) ‖ signatures ‖ a run of these named writes without their replies
//
// The payload is that of package replica. Of the last form, the engine gets only the inner run. So no disk logs a long
// value that a write has only read, and a replica that restarts lacks those replies.
const (
	formRun       = 1
	formSignedRun = 2
	formHorizon   = 3
	formReplies   = 4

	maxEntryHead = 2 * (1 + binary.MaxVarintLen64)
)

var errEntry = errors.New("an entry of the replicated log has an unknown form")

func appendEntry(dst, signatures, payload []byte) []byte {
	if len(signatures) == 0 {
		return pieces.Append(append(dst, formRun), payload)
	}
	if isMostlyReplies(signatures) {
		dst, signatures = appendSigned(dst, formReplies, signatures), withoutReplies(signatures)
	}
	return pieces.Append(appendSigned(dst, formSignedRun, signatures), payload)
}

func appendSigned(dst []byte, form byte, signatures []byte) []byte {
	return append(binary.AppendUvarint(append(dst, form), uint64(len(signatures))), signatures...)
}

// storedPart returns the end of an entry's data that the engine gets.
func storedPart(data []byte) []byte {
	if len(data) == 0 || data[0] != formReplies {
		return data
	}
	in := codec.NewReader(data[1:])
	in.Bytes()
	return in.Rest()
}

func appendHorizon(dst []byte, horizon hlc.Timestamp) []byte {
	return binary.BigEndian.AppendUint64(append(dst, formHorizon), uint64(horizon))
}

// parseEntry sets the horizon of an entry from its data. The payload begins at an offset there.
func parseEntry(e *raft.Entry, data []byte) (offset int, _ error) {
	if len(data) == 0 {
		return 0, nil
	}
	in := codec.NewReader(data[1:])
	switch data[0] {
	case formRun:
	case formSignedRun:
		in.Bytes()
	case formReplies:
		if in.Bytes(); in.Byte() != formSignedRun {
			in.Fail()
		}
		in.Bytes()
	case formHorizon:
		if e.Horizon = hlc.Timestamp(in.Uint64()); in.More() {
			in.Fail()
		}
	default:
		in.Fail()
	}
	if in.Failed() {
		return 0, errEntry
	}
	return len(data) - len(in.Rest()), nil
}

// arena lets small entries share an allocation. The collector frees a block once the tail has dropped all its entries.
type arena struct{ free []byte }

const (
	arenaBlock = 64 << 10
	// maxInArena wastes at most a sixteenth of a block, and is copied in well below a microsecond.
	maxInArena = arenaBlock / 16
)

// add returns the data of an entry whose signatures and payload have at most maxInArena bytes.
func (a *arena) add(signatures, payload []byte) []byte {
	if cap(a.free) < maxEntryHead+2*len(signatures)+len(payload) {
		a.free = make([]byte, 0, arenaBlock)
	}
	data := appendEntry(a.free, signatures, payload)
	a.free = data[len(data):]
	return data[:len(data):len(data)]
}
