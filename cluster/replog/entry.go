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
//	a reference, only in messages   05; see prepare.go
//
// The payload is that of package replica. Of form 4, the engine gets only the inner run. So no disk logs a long
// value that a write has only read, and a replica that restarts lacks those replies.
//
// The first byte of a run may have flags. With flagHolds, a size (uvarint) and the low 4 bytes of some tokens, little endian, come
// before the payload.
const (
	formRun       = 1
	formSignedRun = 2
	formHorizon   = 3
	formReplies   = 4
	formPrepared  = 5

	flagDurable = 0x80 // see raft.Entry.IsDurable
	flagHolds   = 0x40 // see Run.Hold
	flagUnseen  = 0x20 // see replica.Entry.IsUnseen
	runFlags    = flagDurable | flagHolds | flagUnseen

	heldSize     = 4
	maxEntryHead = 3 * (1 + binary.MaxVarintLen64)
)

var errEntry = errors.New("an entry of the replicated log has an unknown form")

// runEntry is the parts of the entry of a run.
type runEntry struct {
	flags                     byte
	signatures, held, payload []byte
}

func (e *runEntry) size() int { return len(e.signatures) + len(e.held) + len(e.payload) }

func (e *runEntry) append(dst []byte) []byte {
	flags, signatures := e.flags|bit(len(e.held) > 0, flagHolds), e.signatures
	if isMostlyReplies(signatures) {
		dst, signatures = appendSized(append(dst, formReplies), signatures), withoutReplies(signatures)
	}
	if len(signatures) == 0 {
		dst = append(dst, formRun|flags)
	} else {
		dst = appendSized(append(dst, formSignedRun|flags), signatures)
	}
	if len(e.held) > 0 {
		dst = appendSized(dst, e.held)
	}
	return pieces.Append(dst, e.payload)
}

func appendSized(dst, field []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(field))), field...)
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

// parseEntry sets the fields of an entry that its data has, and returns the parts of its run. It leaves out the signatures.
func parseEntry(e *raft.Entry, data []byte) (run runEntry, _ error) {
	if len(data) == 0 {
		return run, nil
	}
	in := codec.NewReader(data)
	form := in.Byte()
	if form == formReplies {
		if in.Bytes(); len(in.Rest()) == 0 || in.Rest()[0]&^runFlags != formSignedRun {
			return run, errEntry
		}
		form = in.Byte()
	}
	switch run.flags = form & runFlags; {
	case form&^runFlags == formRun:
	case form&^runFlags == formSignedRun:
		in.Bytes()
	case form == formHorizon:
		if e.Horizon = hlc.Timestamp(in.Uint64()); in.More() {
			in.Fail()
		}
	default:
		in.Fail()
	}
	if form&flagHolds != 0 {
		run.held = in.Bytes()
	}
	if in.Failed() || len(run.held)%heldSize != 0 {
		return runEntry{}, errEntry
	}
	run.payload, e.IsDurable = in.Rest(), form&flagDurable != 0
	return run, nil
}

// arena lets small entries share an allocation. The collector frees a block once the tail has dropped all its entries.
type arena struct{ free []byte }

const (
	arenaBlock = 64 << 10
	// maxInArena wastes at most a sixteenth of a block, and is copied in well below a microsecond.
	maxInArena = arenaBlock / 16
)

// add returns the data of an entry whose parts have at most maxInArena bytes.
func (a *arena) add(e *runEntry) []byte {
	if cap(a.free) < maxEntryHead+len(e.signatures)+e.size() {
		a.free = make([]byte, 0, arenaBlock)
	}
	data := e.append(a.free)
	a.free = data[len(data):]
	return data[:len(data):len(data)]
}
