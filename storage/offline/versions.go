package offline

import (
	"errors"
	"io/fs"

	"kvstore/storage"
	"kvstore/storage/corrupt"
	"kvstore/storage/internal/wal"
	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// CheckVersions returns a *storage.NewerError if a newer release wrote a needed file of the
// directory. It reads the manifest, the logs, and the indexes of the tables. It changes nothing,
// takes no lock, and ignores damage.
func CheckVersions(fsys vfs.FS, path string) error {
	files, err := storage.ListFiles(fsys, path)
	if err != nil {
		return err
	}
	return (&directory{fs: fsys, pool: vfs.NewPool(fsys, maxOpenTables), path: path, files: files}).checkVersions()
}

func (d *directory) checkVersions() error {
	state, err := manifest.Load(d.fs, d.path)
	if err = ignoreDamage(err); err != nil {
		return err
	}
	if base := d.manifestName(); state == nil && base != "" {
		// CURRENT is damaged. A repair would use this manifest.
		if _, _, err := manifest.Salvage(d.fs, d.name(base)); ignoreDamage(err) != nil {
			return err
		}
	}
	for _, n := range d.files.Tables {
		if state != nil {
			if _, used := state.Tables[n]; !used {
				continue // left by a crash; the next start removes it
			}
		}
		r, _, err := openTable(d, n)
		if err == nil {
			err = r.Close()
		}
		if err = ignoreDamage(err); err != nil {
			return err
		}
	}
	for _, n := range d.files.Logs {
		if state != nil && n < state.Log {
			continue
		}
		name := d.name(storage.LogName(n))
		err := wal.Salvage(d.fs, name, n, func(p *wal.Piece) error {
			if p.Damage != nil {
				return nil
			}
			return ignoreDamage(wal.CheckOps(&p.Record, name, p.Offset))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// ignoreDamage returns nil if err reports a damaged or missing file, and err otherwise.
func ignoreDamage(err error) error {
	if corrupt.Is(err) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// newerOf returns the *corrupt.NewerError that err wraps, if any.
func newerOf(err error) (*corrupt.NewerError, bool) { return errors.AsType[*corrupt.NewerError](err) }
