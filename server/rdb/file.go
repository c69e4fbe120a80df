package rdb

import (
	"encoding/binary"
	"fmt"
)

// The records of a file besides keys, which begin with their Type.
const (
	recordDeadline = 0xfc
	recordDatabase = 0xfe
	recordEnd      = 0xff
)

// BeginFile returns the beginning of a file that Redis can load.
func BeginFile() []byte { return fmt.Appendf(nil, "REDIS%04d", version) }

// AppendDatabase selects the database of the following keys.
func AppendDatabase(file []byte, db int) []byte {
	return AppendLength(append(file, recordDatabase), db)
}

// AppendKey appends a key, which its value must follow. deadline is in Unix milliseconds, or 0.
func AppendKey(file []byte, t Type, key []byte, deadline int64) []byte {
	if deadline != 0 {
		file = binary.LittleEndian.AppendUint64(append(file, recordDeadline), uint64(deadline))
	}
	return AppendString(append(file, byte(t)), key)
}

// EndFile completes a file.
func EndFile(file []byte) []byte { return appendChecksum(append(file, recordEnd)) }
