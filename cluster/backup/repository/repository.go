package repository

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"

	"kvstore/cluster/backup"
	"kvstore/storage/corrupt"
)

const (
	format = 1

	filesFolder, backupsFolder, locksFolder = "files/", "backups/", "locks/"
	// timeLayout sorts as text, and has no colon, which some file systems refuse.
	timeLayout = "20060102T150405.000Z"
	// maxBackup bounds the description of a backup. It has room for ten million files.
	maxBackup = 1 << 30
	// workers is the number of objects that are under way at once.
	workers = 4
)

// ErrNoBackup says that a repository has no backup, or none of those that were asked for.
var ErrNoBackup = errors.New("the repository has no backup")

// Repository is the backups in a store.
type Repository struct{ store Store }

// New returns the repository in a store, which may be empty.
func New(s Store) *Repository { return &Repository{s} }

// Backup is a backup of a cluster, or of one of its data centres.
type Backup struct {
	Format int      `json:"format"`
	DC     string   `json:"dc,omitempty"`
	Absent []string `json:"absent,omitempty"` // the members without a part
	// Minority says that the nodes without a part could commit strict writes by themselves.
	Minority bool               `json:"minority,omitempty"`
	Parts    []*backup.Manifest `json:"parts"`
	Sequence uint64             `json:"-"` // the catalog has it; see Place
}

// Lineage returns the id of the cluster; see Place.
func (b *Backup) Lineage() string { return b.Parts[0].ClusterID }

// Time returns the time after which no write is in the backup.
func (b *Backup) Time() time.Time {
	return slices.MaxFunc(b.Parts, func(x, y *backup.Manifest) int { return x.Ended.Compare(y.Ended) }).Ended
}

// Bytes returns the size of all its files.
func (b *Backup) Bytes() (n int64) {
	for _, m := range b.Parts {
		n += m.Bytes()
	}
	return n
}

// files returns the sizes of the backup's files by their names in the store.
func (b *Backup) files() map[string]int64 {
	sizes := make(map[string]int64)
	for _, m := range b.Parts {
		for _, f := range m.Files {
			sizes[nameOf(m, f)] = f.Size
		}
	}
	return sizes
}

func folderOf(m *backup.Manifest) string { return filesFolder + m.NodeID + "/" }

func nameOf(m *backup.Manifest, f backup.File) string {
	return fmt.Sprintf("%s%s-%d-%s", folderOf(m), f.Name, f.Size, f.Sum)
}

// fileNames matches the results of nameOf.
func fileNames() *regexp.Regexp {
	return regexp.MustCompile(`^files/[0-9a-f]+/[^/]+-\d+-[0-9a-f]{16}$`)
}

func entryName(at time.Time, content []byte) string {
	return fmt.Sprintf("%s%s-%s.json", backupsFolder, at.UTC().Format(timeLayout), sumOf(content))
}

// Load reads a backup. If it is damaged, the error wraps backup.ErrDamaged.
func (r *Repository) Load(ctx context.Context, e Entry) (*Backup, error) {
	content, err := r.read(ctx, e.Name, maxBackup)
	if err != nil {
		return nil, err
	}
	damaged := fmt.Errorf("%s %w: delete it, or put back a copy", e.Name, backup.ErrDamaged)
	var version struct{ Format int } // first and alone, because a newer format may change other fields
	if entryName(e.Time, content) != e.Name || json.Unmarshal(content, &version) != nil {
		return nil, damaged
	} else if version.Format > format {
		return nil, corrupt.Newer(e.Name, "repository format %d", version.Format)
	}
	var stored struct {
		Backup
		Parts []json.RawMessage `json:"parts"`
	}
	if json.Unmarshal(content, &stored) != nil || len(stored.Parts) == 0 {
		return nil, damaged
	}
	b := &stored.Backup
	b.Sequence = e.Sequence
	for _, part := range stored.Parts {
		m, err := backup.Decode(part, e.Name)
		if err != nil {
			return nil, err
		}
		b.Parts = append(b.Parts, m)
	}
	valid := fileNames()
	for name := range b.files() {
		if !valid.MatchString(name) {
			return nil, damaged
		}
	}
	return b, backup.Fit(b.Parts)
}

func (r *Repository) read(ctx context.Context, name string, most int64) ([]byte, error) {
	content, err := r.store.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return io.ReadAll(io.LimitReader(content, most))
}

func (r *Repository) write(ctx context.Context, name string, content []byte) error {
	return r.store.Put(ctx, name, bytes.NewReader(content), int64(len(content)))
}
