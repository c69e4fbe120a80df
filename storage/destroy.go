package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// Destroy deletes the data of an engine that is not open. Other files of the directory stay, and so
// does the quarantine. After an error or a crash, the caller must repeat it before the next Open.
func Destroy(disk vfs.FS, dir string) error {
	lock, err := disk.Lock(filepath.Join(dir, lockName))
	if err != nil {
		return fmt.Errorf("delete engine in %s: %w", dir, err)
	}
	defer lock.Close()
	files, err := listFiles(disk, dir)
	if err != nil {
		return err
	}
	names := append(files.others, manifest.CurrentName, manifest.SyncedName, scrubName)
	for _, n := range files.tables {
		names = append(names, tableName(n))
	}
	for _, n := range files.logs {
		names = append(names, logName(n))
	}
	for _, name := range names {
		if err := disk.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return disk.SyncDir(dir)
}
