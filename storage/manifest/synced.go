package manifest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"kvstore/storage/vfs"
)

// SyncedName is the file that holds a Synced.
const SyncedName = "SYNCED"

// Synced says how far the manifest and the logs were durable at some moment. A log cannot say that
// of its own end: without its last sector, it looks as if the last write had not finished.
//
// The file has the three fields and their CRC-32C, little endian. It may lag or be missing, so no
// commit waits for it. It holds only while its manifest is current. Each Open and each repair makes a new
// manifest, also in releases that do not know this file.
type Synced struct {
	// Manifest is the number of the manifest, and Edits that of its durable edits.
	Manifest, Edits uint64
	// Seq is the last durable operation.
	Seq uint64
}

const syncedSize = 3*8 + 4

// Encode returns the content of the file.
func (s Synced) Encode() []byte {
	b := make([]byte, 0, syncedSize)
	for _, field := range []uint64{s.Manifest, s.Edits, s.Seq} {
		b = binary.LittleEndian.AppendUint64(b, field)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// ReadSynced returns the Synced of a directory. It returns the zero value, which claims nothing, if
// the file is missing, damaged or of another manifest.
func ReadSynced(fsys vfs.FS, dir string) (Synced, error) {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, SyncedName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !vfs.IsUnreadable(err) {
		return Synced{}, err
	}
	if len(b) != syncedSize {
		return Synced{}, nil
	}
	field := binary.LittleEndian.Uint64
	s := Synced{Manifest: field(b), Edits: field(b[8:]), Seq: field(b[16:])}
	if !bytes.Equal(b, s.Encode()) || !IsCurrent(fsys, dir, s.Manifest) {
		return Synced{}, nil
	}
	return s, nil
}
