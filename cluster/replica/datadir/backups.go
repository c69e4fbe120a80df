package datadir

import (
	"encoding/binary"
	"time"
)

// These files end with an xxhash64 (8). Releases that do not know them ignore them, and a node works without them.
const (
	// sumsName has: incarnation (8) ‖ the checksums of tables.
	sumsName = "sums"
	// backedUpName has the time of the last good backup, in Unix milliseconds (8).
	backedUpName = "backedup"
	// expectedName has the time since which a first backup is expected, in the same form.
	expectedName = "expected"
)

// Sums returns what SaveSums has stored for an incarnation, or nil. In another one the same number may name
// another table.
func (d Dir) Sums(incarnation uint64) []byte {
	b, _, err := d.readSummed(sumsName, anySize, "a list of sums")
	if err != nil || len(b) < 8 || binary.BigEndian.Uint64(b) != incarnation {
		return nil
	}
	return b[8:]
}

// SaveSums keeps the checksums of tables.
func (d Dir) SaveSums(incarnation uint64, sums []byte) error {
	return d.writeSummed(sumsName, append(binary.BigEndian.AppendUint64(nil, incarnation), sums...))
}

// BackedUp returns the time of the last good backup, which is zero if none is known.
func (d Dir) BackedUp() time.Time { return d.readTime(backedUpName) }

// SaveBackedUp keeps the time of the last good backup.
func (d Dir) SaveBackedUp(at time.Time) error { return d.writeTime(backedUpName, at) }

// BackupExpected returns what SaveBackupExpected has stored, or zero.
func (d Dir) BackupExpected() time.Time { return d.readTime(expectedName) }

// SaveBackupExpected keeps the time since which a first backup is expected.
func (d Dir) SaveBackupExpected(at time.Time) error { return d.writeTime(expectedName, at) }

func (d Dir) readTime(name string) time.Time {
	b, found, err := d.readSummed(name, 8, "a time")
	if err != nil || !found {
		return time.Time{}
	}
	return time.UnixMilli(int64(binary.BigEndian.Uint64(b))).UTC()
}

func (d Dir) writeTime(name string, at time.Time) error {
	return d.writeSummed(name, binary.BigEndian.AppendUint64(nil, uint64(at.UnixMilli())))
}
