package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"kvstore/storage/pieces"
)

const (
	// MaxArgs bounds the arguments of one Write. It is Redis's bound for the arguments of a
	// command, and limits the allocation of Decode for a hostile count to 24 MiB.
	MaxArgs = 1 << 20
	// headBound bounds the size of everything except arguments and the bytes of slices: seven varints
	// of at most 10 bytes (id, epoch, timeout, r, w, origin or follows, sent), four 8-byte words, seven single
	// bytes, and eight lengths.
	headBound = 192
	// lengthBound is the longest encoding of a length.
	lengthBound = 10
	// withLineage in the byte of the kind says that Lineage follows the fields of the kind.
	withLineage = 0x80
	// withProofs there says that Proofs follow all other fields.
	withProofs = 0x40
	// kindMask selects the kind in that byte.
	kindMask = withProofs - 1
)

// ErrMalformed is wrapped by every error of Decode.
var ErrMalformed = errors.New("malformed message")

// field is a set of the parts after the head. A kind's layout is such a set, because the order is
// the same for all kinds.
type field uint32

const (
	fMethod field = 1 << iota
	fStatus
	fEpoch
	fTimeout
	fKey // token, db, key
	fDigest
	fLevels // r, w, mode, proto
	fObject
	fOrigin
	fCommand // op, args
	fBody
)

// HasKey reports whether messages of the kind contain a key.
func (k Kind) HasKey() bool { return layout(k)&fKey != 0 }

// layout returns the fields of a kind, or 0 for an unknown kind.
func layout(k Kind) field {
	switch k {
	case Hello, Notice, Log:
		return fMethod | fEpoch | fBody
	case HelloAck:
		return fStatus | fEpoch | fBody
	case Write, Evaluate:
		return fEpoch | fTimeout | fKey | fLevels | fCommand
	case WriteReply:
		return fStatus | fEpoch | fBody
	case Branch:
		return fMethod | fEpoch | fTimeout | fDigest | fLevels | fOrigin | fBody
	case Replicate, ReplicateMany:
		return fEpoch | fTimeout | fKey | fObject | fOrigin | fBody
	case ReplicateAck:
		return fStatus | fEpoch | fObject | fBody
	case Read:
		return fEpoch | fTimeout | fKey | fDigest
	case Collect:
		return fEpoch | fTimeout | fKey | fDigest | fOrigin
	case ReadReply:
		return fStatus | fEpoch | fDigest | fObject | fBody
	case Control:
		return fMethod | fEpoch | fTimeout | fBody
	case ControlReply:
		return fMethod | fStatus | fEpoch | fBody
	case Sync:
		return fEpoch | fBody
	case SyncReply:
		return fStatus | fEpoch | fBody
	case Ping, Pong:
		return fEpoch
	}
	return 0
}

// Bound returns an upper bound of the encoded size. It is cheap, and close for large messages.
func Bound(m *Message) int {
	n := headBound + len(m.Key) + len(m.Object) + len(m.Op) + len(m.Body) + len(m.Relay) + len(m.Lineage) + len(m.Proofs)
	for _, a := range m.Args {
		n += lengthBound + len(a)
	}
	return n
}

// Append appends the encoded message to dst. It panics on an unknown kind.
func Append(dst []byte, m *Message) []byte {
	f := layout(m.Kind)
	if f == 0 {
		panic(fmt.Sprintf("wire: message of unknown kind %d", m.Kind))
	}
	head := len(dst)
	dst = append(dst, byte(m.Kind), byte(m.Flags))
	dst = binary.AppendUvarint(dst, m.ID)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(m.Now))
	if f&fMethod != 0 {
		dst = append(dst, m.Method)
	}
	if f&fStatus != 0 {
		dst = append(dst, byte(m.Status))
	}
	dst = binary.AppendUvarint(dst, uint64(m.Epoch))
	if f&fTimeout != 0 {
		dst = binary.AppendUvarint(dst, microseconds(m.Timeout))
	}
	if f&fKey != 0 {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(m.Token))
		dst = append(dst, m.DB)
		dst = appendBytes(dst, m.Key)
	}
	if f&fDigest != 0 {
		dst = binary.LittleEndian.AppendUint64(dst, m.Digest)
	}
	if f&fLevels != 0 {
		dst = binary.AppendVarint(dst, int64(m.R))
		dst = binary.AppendVarint(dst, int64(m.W))
		dst = append(dst, m.Mode, m.Proto)
	}
	if f&fObject != 0 {
		dst = appendBytes(dst, m.Object)
	}
	if f&fOrigin != 0 {
		dst = binary.AppendUvarint(dst, m.Origin)
	}
	if f&fCommand != 0 {
		dst = appendBytes(dst, m.Op)
		dst = binary.AppendUvarint(dst, uint64(len(m.Args)))
		for _, a := range m.Args {
			dst = appendBytes(dst, a)
		}
	}
	if f&fBody != 0 || m.hasReport() {
		dst = appendBytes(dst, m.Body)
	}
	if m.Kind.Replicates() && m.Flags&(Fallback|Relay) != 0 {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(m.Target))
		if m.Flags&Relay != 0 {
			dst = appendBytes(dst, m.Relay)
		}
	}
	if m.isTimed() {
		dst = binary.AppendUvarint(dst, microseconds(m.Sent))
	}
	if m.mayFollow() {
		dst = binary.AppendUvarint(dst, m.Follows)
	}
	if len(m.Lineage) > 0 {
		dst[head] |= withLineage
		dst = appendBytes(dst, m.Lineage)
	}
	if len(m.Proofs) > 0 {
		dst[head] |= withProofs
		dst = appendBytes(dst, m.Proofs)
	}
	return dst
}

func (m *Message) hasReport() bool { return m.Kind == Pong && m.Flags&Reports != 0 }

// microseconds rounds up, and returns 1 for a negative duration, so that an expired deadline is
// never sent as no deadline.
func microseconds(d time.Duration) uint64 {
	switch {
	case d < 0:
		return 1
	case d%time.Microsecond != 0:
		return uint64(d/time.Microsecond) + 1
	}
	return uint64(d / time.Microsecond)
}

func appendBytes(dst, b []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(b)))
	return pieces.Append(dst, b)
}
