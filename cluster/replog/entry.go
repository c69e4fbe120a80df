package replog

import (
	"encoding/binary"
	"errors"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/pieces"
)

// The data of an entry is the same bytes in the tail, in a message, and in the engine's stream:
//
//	the entry that begins a term    nothing
//	a run                           01 ‖ payload
//	a run of named writes, or bars  02 ‖ size (uvarint) ‖ signatures ‖ payload
//	a horizon                       03 ‖ timestamp (8, big endian)
//
// The payload is that of package replica.
const (
	formRun       = 1
	formSignedRun = 2
	formHorizon   = 3

	maxEntryHead = 1 + binary.MaxVarintLen64
)

var errEntry = errors.New("an entry of the replicated log has an unknown form")

func appendEntry(dst, signatures, payload []byte) []byte {
	if len(signatures) == 0 {
		return pieces.Append(append(dst, formRun), payload)
	}
	dst = binary.AppendUvarint(append(dst, formSignedRun), uint64(len(signatures)))
	return pieces.Append(append(dst, signatures...), payload)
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
	if cap(a.free) < maxEntryHead+len(signatures)+len(payload) {
		a.free = make([]byte, 0, arenaBlock)
	}
	data := appendEntry(a.free, signatures, payload)
	a.free = data[len(data):]
	return data[:len(data):len(data)]
}
