package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"kvstore/storage/corrupt"
	"kvstore/storage/vfs"
)

// Name is the name of the manifest file.
const Name = "backup.json"

// The versions of the manifest and of the files that it lists. Release 0.4.0 has added the second.
const (
	format        = 1
	formatOfFlush = 2 // has Flush, and no checksums
)

// Manifest describes a backup and its origin.
type Manifest struct {
	Format     int       `json:"format"`
	Cluster    string    `json:"cluster"`
	ClusterID  string    `json:"cluster_id"`
	Node       string    `json:"node"`
	NodeID     string    `json:"node_id"`
	Generation uint64    `json:"generation"`
	Epoch      uint64    `json:"epoch"`
	RingHash   string    `json:"ring_hash"` // equal for backups that form a cluster together
	Began      time.Time `json:"began"`     // the backup contains everything written before
	Ended      time.Time `json:"ended"`     // end of the engine's part: later writes are not in it
	Files      []File    `json:"files"`     // sorted by name
	Flush      *Flush    `json:"flush,omitempty"`
}

// Flush marks the checkpoint from before a flush. Its files have no checksums, because it has to be usable at
// once. Their blocks have those of the engine.
type Flush struct {
	Keys int64 `json:"keys"` // that the flush has deleted at the node
}

// File is one file of a backup.
type File struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	Sum  string `json:"xxh64"`
}

// IsTable reports whether the file is a table of the engine. A table never changes.
func (f File) IsTable() bool { return strings.HasSuffix(f.Name, ".sst") }

// ErrDamaged is wrapped by the error for a file that differs from its entry.
var ErrDamaged = errors.New("is damaged")

// verify compares what was read of the file with its entry.
func (f File) verify(size int64, sum string) error {
	if size != f.Size || sum != f.Sum && f.Sum != "" {
		return fmt.Errorf("the backup's file %s %w: it has %d bytes that sum to %s, and had %d that sum to %s", f.Name, ErrDamaged, size, sum, f.Size, f.Sum)
	}
	return nil
}

// Bytes returns the total size of the files.
func (m *Manifest) Bytes() (n int64) {
	for _, f := range m.Files {
		n += f.Size
	}
	return n
}

// Save writes the manifest, which completes the backup in dir.
func (m *Manifest) Save(fsys vfs.FS, dir string) error {
	m.Format = m.format()
	b, err := m.encode()
	if err != nil {
		return err
	}
	if err := vfs.WriteFile(fsys, filepath.Join(dir, Name), b); err != nil {
		return fmt.Errorf("write %s: %w", filepath.Join(dir, Name), err)
	}
	return nil
}

func (m *Manifest) format() int {
	if m.Flush != nil {
		return formatOfFlush
	}
	return format
}

func (m *Manifest) encode() ([]byte, error) {
	b, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("encode the manifest: %w", err)
	}
	return append(b, '\n'), nil
}

// Load reads the manifest of a backup.
func Load(fsys vfs.FS, dir string) (*Manifest, error) {
	name := filepath.Join(dir, Name)
	b, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is no backup, or one that was not finished: it has no %s", dir, Name)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return Decode(b, name)
}

// Decode decodes a manifest. It refuses file names outside the backup's own directory.
func Decode(b []byte, name string) (*Manifest, error) {
	var version struct{ Format int } // first and alone, because a newer format may change the types of other fields
	if err := json.Unmarshal(b, &version); err == nil && version.Format > formatOfFlush {
		return nil, corrupt.Newer(name, "backup format %d", version.Format)
	}
	var m Manifest
	if err := json.Unmarshal(b, &m); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", name, err)
	}
	if m.Format != m.format() {
		return nil, fmt.Errorf("%s is damaged: it says format %d", name, m.Format)
	}
	for i, f := range m.Files {
		if f.Sum == "" && m.Flush == nil {
			return nil, fmt.Errorf("%s is damaged: it has no checksum of %q", name, f.Name)
		}
		if f.Name == "" || f.Name == "." || f.Name == ".." || f.Name == Name || strings.ContainsAny(f.Name, `/\`) || f.Size < 0 || i > 0 && m.Files[i-1].Name >= f.Name {
			return nil, fmt.Errorf("%s is damaged: it lists %q", name, f.Name)
		}
	}
	return &m, nil
}
