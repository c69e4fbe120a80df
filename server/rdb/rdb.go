// Package rdb reads and writes values in the format of Redis' DUMP and RESTORE:
//
//	type ‖ value ‖ version, 2 bytes ‖ CRC-64 of all that, 8 bytes
//
// It writes the plain encodings, which Redis reads since version 5. It also reads the compact
// encodings of Redis 7 and 8 and of Valkey: listpacks, sets of integers, and compressed strings. Each
// count and length must agree with the data. The ziplists of older versions, streams, and hashes with
// expiring fields are ErrFormat.
//
// It also writes files with many keys, which Redis loads at its start.
//
// All functions are pure, and accept any input.
package rdb

import (
	"encoding/binary"
	"hash/crc64"
	"math"
)

// Type is the first byte of a value.
type Type byte

// The plain encodings. A collection is a length and its elements.
const (
	String    Type = 0
	List      Type = 1 // of strings
	Set       Type = 2 // of strings
	Hash      Type = 4 // of pairs of strings
	SortedSet Type = 5 // of strings with scores
)

// The compact encodings.
const (
	setOfIntegers   Type = 11
	packedHash      Type = 16
	packedSortedSet Type = 17
	packedList      Type = 18
	packedSet       Type = 20
)

const (
	version     = 9
	trailerSize = 2 + 8

	// The first byte of a length. Below length14 it is the length.
	length14 = 0x40
	length32 = 0x80
	length64 = 0x81
)

var jones = crc64.MakeTable(0x95ac9329ac4bc9b5)

// checksum is the CRC of Redis. Unlike that of package crc64, it inverts neither its start nor its end.
func checksum(b []byte) uint64 { return ^crc64.Update(math.MaxUint64, jones, b) }

// AppendLength appends the number of elements of a collection.
func AppendLength(b []byte, n int) []byte {
	switch {
	case n < length14:
		return append(b, byte(n))
	case n < 1<<14:
		return append(b, length14|byte(n>>8), byte(n))
	case n <= math.MaxInt32:
		return binary.BigEndian.AppendUint32(append(b, length32), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, length64), uint64(n))
}

// AppendString appends a string.
func AppendString(b, s []byte) []byte { return append(AppendLength(b, len(s)), s...) }

// AppendScore appends the score of a member.
func AppendScore(b []byte, score float64) []byte {
	return binary.LittleEndian.AppendUint64(b, math.Float64bits(score))
}

// Seal completes a payload that has its type and its value.
func Seal(b []byte) []byte { return appendChecksum(binary.LittleEndian.AppendUint16(b, version)) }

func appendChecksum(b []byte) []byte { return binary.LittleEndian.AppendUint64(b, checksum(b)) }
