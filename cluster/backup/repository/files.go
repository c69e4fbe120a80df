package repository

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"kvstore/cluster/backup"
	"kvstore/storage/vfs"
)

// Upload is the sending of one node's backup.
type Upload struct {
	FS       vfs.FS
	Dir      string // has the files
	Manifest *backup.Manifest
	// Workers limits the files that are under way at once. Each may hold a buffer of the store.
	Workers int
	// Lower is called by each goroutine that sends a file, before it does.
	Lower func()
	// Planned is told how many bytes the store lacks.
	Planned func(bytes int64)
	// Read is called after each read, and may wait. Its error ends the upload.
	Read func(ctx context.Context, n int) error
	// Damaged is told of a file that differs from its entry in the manifest. That file is not stored.
	Damaged func(backup.File)
	// Stored, unless nil, is told of each file once the store has it. It may be called concurrently.
	Stored func(backup.File)
}

// Upload sends the files that the store lacks, has with another size, or may have archived.
func (r *Repository) Upload(ctx context.Context, u Upload) error {
	lacking, err := r.lacking(ctx, &Backup{Parts: []*backup.Manifest{u.Manifest}}, Readable)
	if err != nil {
		return err
	}
	var bytes int64
	for _, size := range lacking {
		bytes += size
	}
	u.Planned(bytes)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(min(max(u.Workers, 1), workers))
	var missing []backup.File
	for _, f := range u.Manifest.Files {
		if _, lacks := lacking[nameOf(u.Manifest, f)]; lacks {
			missing = append(missing, f)
		} else {
			u.noteStored(f)
		}
	}
	for _, f := range missing {
		group.Go(func() error { return r.send(ctx, &u, f) })
	}
	return group.Wait()
}

func (u *Upload) noteStored(f backup.File) {
	if u.Stored != nil {
		u.Stored(f)
	}
}

func (r *Repository) send(ctx context.Context, u *Upload, f backup.File) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	u.Lower()
	const attempts = 3 // each follows a restart of the store
	err := r.put(ctx, u, f)
	for attempt := 1; errors.Is(err, ErrBeginAgain) && attempt < attempts; attempt++ {
		err = r.put(ctx, u, f)
	}
	if err == nil {
		u.noteStored(f)
	}
	return err
}

func (r *Repository) put(ctx context.Context, u *Upload, f backup.File) error {
	file, err := u.FS.Open(filepath.Join(u.Dir, f.Name))
	if err != nil {
		return err
	}
	defer file.Close()
	content := f.Checked(ctx, backup.Metered(file, func(n int) error { return u.Read(ctx, n) }))
	if err = r.store.Put(ctx, nameOf(u.Manifest, f), content, f.Size); errors.Is(err, backup.ErrDamaged) {
		u.Damaged(f)
	}
	return err
}

// lacking returns those of Backup.files that the store lacks, has with another size, or has in a tier beyond worst.
func (r *Repository) lacking(ctx context.Context, b *Backup, worst Tier) (map[string]int64, error) {
	lacking := b.files()
	for _, m := range b.Parts {
		err := r.store.List(ctx, folderOf(m), func(o Object) {
			if lacking[o.Name] == o.Size && o.Tier <= worst {
				delete(lacking, o.Name)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return lacking, nil
}

// Check returns an error unless the store lists all files of a backup with their sizes, and none as archived.
func (r *Repository) Check(ctx context.Context, b *Backup) error {
	lacking, err := r.lacking(ctx, b, MayBeArchived)
	if err != nil || len(lacking) == 0 {
		return err
	}
	return fmt.Errorf("%d of the backup's files are missing, archived or of another size, such as %s", len(lacking), slices.Min(slices.Collect(maps.Keys(lacking))))
}

// Source returns a backup for reading.
func (r *Repository) Source(b *Backup) backup.Source {
	return backup.Source{Kind: "backup", Parts: b.Parts, IsRemote: true, Read: func(ctx context.Context, wanted backup.Filter, sink backup.Sink) error {
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(workers)
		for _, m := range b.Parts {
			for _, f := range m.Files {
				if wanted(m, f) {
					group.Go(func() error { return r.fetch(ctx, m, f, sink) })
				}
			}
		}
		return group.Wait()
	}}
}

func (r *Repository) fetch(ctx context.Context, m *backup.Manifest, f backup.File, sink backup.Sink) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	content, err := r.store.Get(ctx, nameOf(m, f))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the repository lacks %s, a file of node %s", nameOf(m, f), m.Node)
	} else if err != nil {
		return err
	}
	defer content.Close()
	if err = sink(m, f, f.Checked(ctx, content)); errors.Is(err, backup.ErrDamaged) {
		return fmt.Errorf("node %s: %w; delete %s, so that the next backup sends it again", m.Node, err, nameOf(m, f))
	}
	return err
}

// FileSet is the files of some backups.
type FileSet map[string]int64

// Add adds the files of a backup.
func (s FileSet) Add(b *Backup) { maps.Copy(s, b.files()) }

// Rest returns a filter for the files that a check has to read: all but the tables of the set. bytes is their size
// in a backup.
func (s FileSet) Rest(b *Backup) (wanted backup.Filter, bytes int64) {
	wanted = func(m *backup.Manifest, f backup.File) bool {
		_, known := s[nameOf(m, f)]
		return !known || !f.IsTable()
	}
	for _, m := range b.Parts {
		for _, f := range m.Files {
			if wanted(m, f) {
				bytes += f.Size
			}
		}
	}
	return wanted, bytes
}
