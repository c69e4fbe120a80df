package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"kvstore/storage/vfs"
)

// QuarantineName is the subdirectory to which damaged files are moved. Only DB.TakeBack reads them.
// The engine removes tables, oldest first, when they exceed Options.MaxQuarantine bytes. DB.Erase removes all files.
const QuarantineName = "quarantine"

// quarantineTable links a table's file into the quarantine. It returns an error only for a
// shortage, after which the caller can try again. It logs any other failure: the file may be too
// damaged to be copied.
func (d *DB) quarantineTable(number uint64) error {
	dir := d.name(QuarantineName)
	err := d.fs.MkdirAll(dir)
	if err == nil {
		err = vfs.LinkOrCopy(context.Background(), d.fs, d.name(tableName(number)), filepath.Join(dir, tableName(number)))
	}
	if err == nil || errors.Is(err, fs.ErrExist) { // an earlier attempt may have linked the file
		err = d.fs.SyncDir(dir)
	}
	if vfs.IsShortage(err) {
		return fmt.Errorf("quarantine a damaged table: %w", err)
	}
	if err != nil {
		d.logger.Warn().Err(err).Uint64("table", number).Msg("cannot copy a damaged table to the quarantine")
	}
	if err := d.trimQuarantine(number); err != nil {
		d.logger.Warn().Err(err).Msg("cannot reduce the quarantine to its limit")
	}
	return nil
}

// trimQuarantine removes tables from the quarantine, lowest numbers first, until their total size
// is within the limit. It keeps the latest one whatever its size, because an operator will want to
// examine it.
func (d *DB) trimQuarantine(latest uint64) error {
	type file struct {
		number uint64
		size   int64
	}
	dir := d.name(QuarantineName)
	names, err := d.fs.List(dir)
	if err != nil {
		return err
	}
	var kept []file
	total := int64(0)
	for _, name := range names {
		var f file
		if _, err := fmt.Sscanf(name, "%d.sst", &f.number); err != nil || name != tableName(f.number) {
			continue // moved there by an offline repair
		}
		info, err := d.fs.Stat(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		f.size = info.Size
		kept, total = append(kept, f), total+f.size
	}
	slices.SortFunc(kept, func(a, b file) int { return cmp.Compare(a.number, b.number) })
	var errs []error
	for _, f := range kept {
		if total <= d.options.MaxQuarantine {
			break
		}
		if f.number == latest {
			continue
		}
		if err := d.fs.Remove(filepath.Join(dir, tableName(f.number))); err != nil {
			errs = append(errs, err)
			continue
		}
		total -= f.size
		d.logger.Warn().Uint64("table", f.number).Int64("bytes", f.size).Msg("the quarantine is full; removed its oldest table")
	}
	return errors.Join(errs...)
}

// listQuarantine returns the names of the quarantined files.
func (d *DB) listQuarantine() ([]string, error) {
	names, err := d.fs.List(d.name(QuarantineName))
	return names, ignoreIf(errors.Is(err, fs.ErrNotExist), err)
}

// emptyQuarantine removes the quarantined files. It refuses while records are lost, because TakeBack may find the
// only copy of a living value there.
func (d *DB) emptyQuarantine() error {
	names, err := d.listQuarantine() // first, because a file arrives before the mark of its loss
	if len(names) == 0 {
		return err
	}
	dir := d.name(QuarantineName)
	if len(d.salvager.pending()) > 0 || len(d.Lost()) > 0 {
		return fmt.Errorf("%s stays until the damage is repaired", dir)
	}
	for _, name := range names {
		if err := d.fs.Remove(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return d.fs.SyncDir(dir)
}
