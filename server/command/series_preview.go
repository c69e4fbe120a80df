package command

import (
	"encoding/binary"

	"kvstore/storage/pieces"
)

// Previews has the hashes of the replies that the client's node expects for the calls of a series. The output of a call
// leaves such a reply out. Since protocol 14.
//
//	for each call: its hash, or 0 (8, little endian)
type Previews []byte

const previewSize = 8

// Add appends the reply of the next call, which is empty if it is unknown.
func (p Previews) Add(reply []byte) Previews {
	var hash uint64
	if len(reply) > 0 {
		hash = pieces.Hash(reply)
	}
	return binary.LittleEndian.AppendUint64(p, hash)
}

// AppendTo adds the previews to the program of a series, if there are any.
func (p Previews) AppendTo(program [][]byte) [][]byte {
	if len(p) == 0 {
		return program
	}
	return append(program, p)
}

func previewsIn(program [][]byte) Previews {
	if len(program) <= seriesArgs {
		return nil
	}
	return program[seriesArgs]
}

// has reports whether the call at an index is expected to have a reply.
func (p Previews) has(index int, reply []byte) bool {
	if index >= len(p)/previewSize {
		return false
	}
	hash := binary.LittleEndian.Uint64(p[index*previewSize:])
	return hash != 0 && hash == pieces.Hash(reply)
}
