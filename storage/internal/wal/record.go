package wal

import (
	"encoding/binary"
	"hash/crc32"

	"kvstore/storage/corrupt"
	"kvstore/storage/pieces"
)

const (
	// HeaderSize is the length of a log's header.
	HeaderSize = 32
	// RecordHeaderSize is the length of the header before a record's payload.
	RecordHeaderSize = 32
	// MaxPayload is the maximum length of a payload. It fits the length field and the int of a
	// 32-bit machine.
	MaxPayload = 1<<31 - 1

	magic        = "kvlog\x00\x00\x01"
	magicVersion = len(magic) - 1
)

func castagnoli() *crc32.Table {
	// MakeTable returns the same table on every call for this polynomial.
	return crc32.MakeTable(crc32.Castagnoli)
}

// Record is one decoded record.
type Record struct {
	// Format is the format of the payload. The caller interprets it.
	Format uint8
	// First is the sequence number of the payload's first operation.
	First uint64
	// Durable is the last sequence number that was durable when the record was written.
	Durable uint64
	// Payload is valid until the Reader's next call.
	Payload []byte
}

// Begin appends space for a record's header to dst. The caller appends the payload, and
// Writer.Write fills in the header. A record is therefore written with one call and without a copy.
func Begin(dst []byte) []byte {
	var room [RecordHeaderSize]byte
	return append(dst, room[:]...)
}

// tagOf derives a record tag from the log's number. The tag is never zero, so that it does not
// match zeroed bytes.
func tagOf(number uint64) uint32 {
	return uint32((number*0x9e3779b97f4a7c15)>>32) | 1
}

// seal fills in the header of record, whose payload begins at RecordHeaderSize and ends with rest.
func seal(record []byte, rest staged, tag uint32, format uint8, first, durable uint64) {
	binary.LittleEndian.PutUint32(record[4:], tag)
	binary.LittleEndian.PutUint32(record[8:], uint32(len(record)-RecordHeaderSize+rest.length))
	binary.LittleEndian.PutUint32(record[12:], uint32(format))
	binary.LittleEndian.PutUint64(record[16:], first)
	binary.LittleEndian.PutUint64(record[24:], durable)
	binary.LittleEndian.PutUint32(record, rest.after(pieces.Update(0, castagnoli(), record[4:])))
}

// payloadLength returns the length field of a record header.
func payloadLength(header []byte) int64 {
	return int64(binary.LittleEndian.Uint32(header[8:]))
}

// unseal decodes a record of header and payload. If the record is not intact, it returns the
// reason.
func unseal(record []byte, tag uint32) (Record, string) {
	if binary.LittleEndian.Uint32(record[4:]) != tag {
		return Record{}, "no record begins here"
	}
	if binary.LittleEndian.Uint32(record) != pieces.Update(0, castagnoli(), record[4:]) {
		return Record{}, "the record's checksum does not match"
	}
	return Record{
		Format:  record[12],
		First:   binary.LittleEndian.Uint64(record[16:]),
		Durable: binary.LittleEndian.Uint64(record[24:]),
		Payload: record[RecordHeaderSize:],
	}, ""
}

func appendHeader(dst []byte, number uint64) []byte {
	from := len(dst)
	dst = append(dst, magic...)
	dst = binary.LittleEndian.AppendUint64(dst, number)
	dst = append(dst, make([]byte, 12)...)
	return binary.LittleEndian.AppendUint32(dst, crc32.Checksum(dst[from:], castagnoli()))
}

// parseHeader returns the log's number. Every format version keeps this header, so that a matching
// checksum tells a newer version from damage.
func parseHeader(header []byte, name string) (uint64, error) {
	if string(header[:magicVersion]) != magic[:magicVersion] {
		return 0, corrupt.New(name, 0, "this is not a log")
	}
	if binary.LittleEndian.Uint32(header[28:]) != crc32.Checksum(header[:28], castagnoli()) {
		return 0, corrupt.New(name, 0, "the header's checksum does not match")
	}
	if header[magicVersion] != magic[magicVersion] {
		return 0, corrupt.Newer(name, "log format %d", header[magicVersion])
	}
	return binary.LittleEndian.Uint64(header[8:]), nil
}
