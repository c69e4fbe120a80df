package wal

import (
	"fmt"
	"hash/crc32"

	"kvstore/storage/pieces"
)

// staged is the end of a record that is in the file before its beginning.
type staged struct {
	length int
	sum    uint32 // CRC-32C
}

// LeastStaged is the length that a payload of Stage must exceed.
const LeastStaged = page

// Stage writes the first record of a log except for the part in the file's first page, and returns
// that part for the next Write. So the long write needs no sequence number. Until that Write the
// first page ends in zeros, and the log counts as torn.
//
// After an error, and instead of the Write, the caller must call Discard.
func (w *Writer) Stage(payload []byte) (record []byte, err error) {
	const inFirstPage = page - HeaderSize - RecordHeaderSize
	if w.offset != HeaderSize || len(payload) > MaxPayload {
		panic("wal: the record cannot be staged")
	}
	rest := payload[inFirstPage:]
	if _, err := w.file.WriteAt(rest, page); err != nil {
		return nil, fmt.Errorf("write log %s: %w", w.name, err)
	}
	w.staged, w.end = staged{len(rest), pieces.Update(0, castagnoli(), rest)}, page+int64(len(rest))
	return append(Begin(nil), payload[:inFirstPage]...), nil
}

// after returns the checksum of bytes with the checksum head, followed by the staged ones. A CRC is
// linear, so it is head times x^(8 * length), plus the checksum of the staged bytes.
func (s staged) after(head uint32) uint32 {
	const x8 = 1 << (31 - 8) // the highest bit is the coefficient of x^0
	for n, power := s.length, uint32(x8); n > 0; n, power = n>>1, multiply(power, power) {
		if n&1 != 0 {
			head = multiply(head, power)
		}
	}
	return head ^ s.sum
}

// multiply multiplies two polynomials modulo that of the checksum.
func multiply(a, b uint32) (product uint32) {
	for ; a != 0; a, b = a<<1, b>>1^b&1*crc32.Castagnoli {
		product ^= a >> 31 * b
	}
	return product
}
