package op

import (
	"encoding/binary"

	"kvstore/storage/invariant"
	"kvstore/storage/pieces"
)

// Preview says that the client's node has the reply to a read of one version of its key. If the key has that version
// and lives, the step has no reply. The zero Preview says nothing.
//
//	version (8) ‖ hash of the reply, or 0 (4); little endian
type Preview struct {
	Version uint64 // see replica.Version
	reply   uint32 // only builds with invariants set it
}

// PreviewSize is that of an encoded Preview.
const PreviewSize = 12

// NewPreview returns the preview of a reply that depends on nothing but a version.
func NewPreview(version uint64, reply []byte) Preview {
	if invariant.Enabled && version != 0 {
		return Preview{version, uint32(pieces.Hash(reply))}
	}
	return Preview{Version: version}
}

// Check compares the reply with that of another run on the same version, in builds with invariants.
func (p Preview) Check(reply []byte) {
	if invariant.Enabled && p.reply != 0 && p != NewPreview(p.Version, reply) {
		panic("op: a version has two replies")
	}
}

// Append appends the encoded preview.
func (p Preview) Append(dst []byte) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(dst, p.Version), p.reply)
}

// ReadPreview returns the preview at the start of b, or the zero one if b is too short.
func ReadPreview(b []byte) Preview {
	if len(b) < PreviewSize {
		return Preview{}
	}
	return Preview{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint32(b[8:])}
}
