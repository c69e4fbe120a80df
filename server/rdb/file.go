package rdb

import (
	"encoding/binary"
)

// The records of a file besides keys, which begin with their Type.
const (
	recordTemplate  = 0xf2
	recordSlot      = 0xf4
	recordLibrary   = 0xf5
	recordModule    = 0xf7
	recordIdle      = 0xf8
	recordFrequency = 0xf9
	recordProperty  = 0xfa
	recordSizes     = 0xfb
	recordDeadline  = 0xfc
	recordSeconds   = 0xfd
	recordDatabase  = 0xfe
	recordEnd       = 0xff
)

// The records of Redis Enterprise. Each is a length, and says nothing about a value.
const (
	recordUseInRAM   = 107
	recordSlotNumber = 121
)

// AppendDatabase selects the database of the following keys.
func AppendDatabase(file []byte, db int) []byte {
	return AppendLength(append(file, recordDatabase), db)
}

// AppendKey appends a key, which its value must follow. deadline is in Unix milliseconds, or 0.
func AppendKey(file []byte, t Type, key []byte, deadline int64) []byte {
	return AppendString(append(appendDeadline(file, deadline), byte(t)), key)
}

func appendDeadline(file []byte, deadline int64) []byte {
	if deadline == 0 {
		return file
	}
	return binary.LittleEndian.AppendUint64(append(file, recordDeadline), uint64(deadline))
}

// PeekKey returns the arguments of the AppendKey with which a record begins.
func PeekKey(record []byte) (t Type, deadline int64) {
	r := reader{rest: record}
	if t = Type(r.unsigned(1)); t == recordDeadline {
		deadline, t = int64(r.unsigned(8)), Type(r.unsigned(1))
	}
	return t, deadline
}

// AppendProperty appends an auxiliary field. Readers skip those that they do not know.
func AppendProperty(file []byte, name, value string) []byte {
	return AppendString(AppendString(append(file, recordProperty), []byte(name)), []byte(value))
}

// AppendLibrary appends the code of a library of functions. Redis 6 loads no file that has one.
func AppendLibrary(file, code []byte) []byte { return AppendString(append(file, recordLibrary), code) }

// Output keeps the checksum of a file that is written in parts.
type Output struct{ sum uint64 }

// Add counts the next part of the file.
func (o *Output) Add(part []byte) { o.sum = checksum(o.sum, part) }

// End appends the end of the file to its last part, which Add has not counted.
func (o *Output) End(part []byte) []byte {
	part = append(part, recordEnd)
	return binary.LittleEndian.AppendUint64(part, checksum(o.sum, part))
}
