package replog

import (
	"encoding/binary"
	"errors"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
	"kvstore/storage/pieces"
)

// The data of an entry is the same bytes in the tail, in a message, and in the engine's stream:
//
//	the entry that begins a term    nothing
//	a run                           01 ‖ payload
//	a run with a raft.RequestID     02 ‖ node (8, big endian) ‖ number (uvarint) ‖ payload
//
// The payload is that of package replica.
const (
	formRun      = 1
	formNamedRun = 2

	maxEntryHead = 1 + 8 + binary.MaxVarintLen64
)

var errEntry = errors.New("an entry of the replicated log has an unknown form")

func appendEntry(dst []byte, id raft.RequestID, payload []byte) []byte {
	if id == (raft.RequestID{}) {
		return pieces.Append(append(dst, formRun), payload)
	}
	dst = binary.BigEndian.AppendUint64(append(dst, formNamedRun), uint64(id.From))
	return pieces.Append(binary.AppendUvarint(dst, id.Number), payload)
}

// parseEntry reverses appendEntry. The payload begins at an offset in the data.
func parseEntry(data []byte) (id raft.RequestID, offset int, _ error) {
	switch {
	case len(data) == 0:
		return id, 0, nil
	case data[0] == formRun:
		return id, 1, nil
	}
	in := codec.NewReader(data[1:])
	id = raft.RequestID{From: ring.NodeID(in.Uint64()), Number: in.Uvarint()}
	if data[0] != formNamedRun || in.Failed() {
		return id, 0, errEntry
	}
	return id, len(data) - len(in.Rest()), nil
}

// arena lets small entries share an allocation. The collector frees a block once the tail has dropped all its entries.
type arena struct{ free []byte }

const (
	arenaBlock = 64 << 10
	// maxInArena wastes at most a sixteenth of a block, and is copied in well below a microsecond.
	maxInArena = arenaBlock / 16
)

// add returns the data of an entry whose payload has at most maxInArena bytes.
func (a *arena) add(id raft.RequestID, payload []byte) []byte {
	if cap(a.free) < maxEntryHead+len(payload) {
		a.free = make([]byte, 0, arenaBlock)
	}
	data := appendEntry(a.free, id, payload)
	a.free = data[len(data):]
	return data[:len(data):len(data)]
}
