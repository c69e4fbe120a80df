package repository

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/backup"
	"kvstore/storage/corrupt"
)

const (
	catalogName   = "catalog.json"
	catalogFormat = 1
)

// Entry names a backup, and gives its place among the others.
type Entry struct {
	Object
	Time time.Time // Backup.Time, in whole milliseconds
	Place
}

// Place is what the catalog knows of a backup.
type Place struct {
	// Sequence counts the backups of the repository from 1, and never returns. It is 0 for a backup that the
	// catalog lacks, until the next backup or prune.
	Sequence uint64 `json:"sequence"`
	// Lineage is the id of the cluster, which is new after each restore of the whole. It is empty if the backup
	// could not be read.
	Lineage string `json:"lineage"`
	DC      string `json:"dc,omitempty"`
}

// taken returns the time of a backup, corrected by the store's clock: none is taken after it is stored.
func (e Entry) taken() time.Time {
	if e.Modified.Before(e.Time) {
		return e.Modified
	}
	return e.Time
}

// catalog is the order of the backups, which no clock can give.
type catalog struct {
	Last   uint64           `json:"last"`   // the highest sequence so far
	Places map[string]Place `json:"places"` // by the name of the backup, which need not exist
	// Follows has for a restored lineage those that it descends from, each with its last sequence at the first
	// backup of the restored one.
	Follows map[string]map[string]uint64 `json:"follows"`

	entries []Entry // the backups that exist, the oldest first
}

// sealedCatalog is the stored form. Sum is the XXH64 of Catalog.
type sealedCatalog struct {
	Format  int             `json:"format"`
	Sum     string          `json:"xxh64"`
	Catalog json.RawMessage `json:"catalog"`
}

func sumOf(content []byte) string { return fmt.Sprintf("%016x", xxhash.Sum64(content)) }

// Entries lists the backups, the oldest first. It returns ErrNoBackup if there is none.
func (r *Repository) Entries(ctx context.Context) ([]Entry, error) {
	c, err := r.catalog(ctx)
	if err != nil {
		return nil, err
	} else if len(c.entries) == 0 {
		return nil, ErrNoBackup
	}
	return c.entries, nil
}

// catalog reads the catalog, and finds its backups. A backup enters the catalog before it exists. So one that the
// catalog lacks is of release 0.4.0, and later than all that it has.
func (r *Repository) catalog(ctx context.Context) (*catalog, error) {
	c := &catalog{Places: map[string]Place{}, Follows: map[string]map[string]uint64{}}
	var found, unknown []Entry
	err := r.store.List(ctx, backupsFolder, func(o Object) {
		stamp, _, _ := strings.Cut(strings.TrimPrefix(o.Name, backupsFolder), "-")
		if at, err := time.Parse(timeLayout, stamp); err == nil && strings.HasSuffix(o.Name, ".json") {
			found = append(found, Entry{Object: o, Time: at})
		}
	})
	if err == nil {
		err = r.readCatalog(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	for _, e := range found {
		if e.Place = c.Places[e.Name]; e.Lineage == "" {
			if err := r.learnLineage(ctx, &e); err != nil {
				return nil, err
			}
		}
		if e.Sequence == 0 {
			unknown = append(unknown, e)
		} else {
			c.entries = append(c.entries, e)
		}
	}
	slices.SortFunc(c.entries, func(a, b Entry) int { return cmp.Compare(a.Sequence, b.Sequence) })
	slices.SortFunc(unknown, func(a, b Entry) int { return cmp.Or(a.taken().Compare(b.taken()), strings.Compare(a.Name, b.Name)) })
	c.entries = append(c.entries, unknown...)
	return c, nil
}

// learnLineage takes the lineage of an entry from its backup. Whoever needs a backup that is unreadable finds out.
func (r *Repository) learnLineage(ctx context.Context, e *Entry) error {
	b, err := r.Load(ctx, *e)
	if err == nil {
		e.Lineage, e.DC = b.Lineage(), b.DC
	} else if !IsUnreadable(err) {
		return err
	}
	return nil
}

// IsUnreadable reports whether an error of Load is the fault of that backup alone.
func IsUnreadable(err error) bool {
	return errors.Is(err, backup.ErrDamaged) || errors.Is(err, ErrArchived) || errors.Is(err, fs.ErrNotExist)
}

func (r *Repository) readCatalog(ctx context.Context, c *catalog) error {
	content, err := r.read(ctx, catalogName, maxBackup)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var sealed sealedCatalog
	if err = json.Unmarshal(content, &sealed); sealed.Format > catalogFormat {
		return corrupt.Newer(catalogName, "catalog format %d", sealed.Format)
	}
	if err != nil || sealed.Sum != sumOf(sealed.Catalog) || json.Unmarshal(sealed.Catalog, c) != nil {
		return fmt.Errorf("%s %w: put back a copy, or delete it, so that the backups are ordered by their times", catalogName, backup.ErrDamaged)
	}
	return nil
}

// writeCatalog stores the places of the entries, and forgets all others. The caller holds the lock.
func (r *Repository) writeCatalog(ctx context.Context, c *catalog) error {
	clear(c.Places)
	for _, e := range c.entries {
		c.Places[e.Name] = e.Place
	}
	newest := newestOfEach(c.entries)
	maps.DeleteFunc(c.Follows, func(lineage string, _ map[string]uint64) bool { return newest[lineage].Name == "" })
	content, _ := json.Marshal(c) // cannot fail for these types
	content, _ = json.Marshal(sealedCatalog{catalogFormat, sumOf(content), content})
	return r.write(ctx, catalogName, content)
}

// number gives a sequence to each entry that lacks one.
func (c *catalog) number() {
	for i := range c.entries {
		if e := &c.entries[i]; e.Sequence == 0 {
			c.Last++
			e.Sequence = c.Last
		}
	}
}

// newestOfEach returns the last of some entries by lineage.
func newestOfEach(entries []Entry) map[string]Entry {
	newest := map[string]Entry{}
	for _, e := range entries {
		newest[e.Lineage] = e
	}
	return newest
}
