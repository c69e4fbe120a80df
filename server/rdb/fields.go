package rdb

import (
	"encoding/binary"
	"fmt"
)

// Dialect is the server for which values are written. Redis and Valkey read the same values, except for a
// hash with expiring fields: each has its own encoding, and refuses that of the other.
type Dialect uint8

// The dialects.
const (
	Redis Dialect = iota
	Valkey
)

// expiringVersion is the first version of Redis' format that has expiring fields.
const expiringVersion = 12

// ExpiringHash returns the type of a hash with expiring fields. BeginFields and AppendField write its value.
func (d Dialect) ExpiringHash() Type {
	if d == Valkey {
		return valkeyExpiringHash &^ ofValkey
	}
	return expiringHash
}

// BeginFields appends the beginning of a hash with n fields.
func (d Dialect) BeginFields(b []byte, n int) []byte {
	if d == Redis {
		b = binary.LittleEndian.AppendUint64(b, 0) // the time from which deadlines count
	}
	return AppendLength(b, n)
}

// AppendField appends a field with its deadline in Unix milliseconds, or with 0 for none.
func (d Dialect) AppendField(b, name, value []byte, deadline int64) []byte {
	if d == Redis {
		return AppendString(AppendString(AppendLength(b, int(deadline+min(deadline, 1))), name), value)
	}
	if deadline == 0 {
		deadline = -1
	}
	return binary.LittleEndian.AppendUint64(AppendString(AppendString(b, name), value), uint64(deadline))
}

// BeginFile returns the beginning of a file.
func (d Dialect) BeginFile() []byte {
	if d == Valkey {
		return fmt.Appendf(nil, "VALKEY%03d", valkeyVersion)
	}
	return fmt.Appendf(nil, "REDIS%04d", version)
}

// Seal is the function Seal for a payload that may be a hash with expiring fields, or a CountedStream.
func (d Dialect) Seal(b []byte) []byte {
	if Type(b[0]) == CountedStream {
		return appendChecksum(binary.LittleEndian.AppendUint16(b, countedVersion))
	}
	if Type(b[0]) != d.ExpiringHash() {
		return Seal(b)
	}
	return appendChecksum(binary.LittleEndian.AppendUint16(b, [...]uint16{Redis: expiringVersion, Valkey: valkeyVersion}[d]))
}
