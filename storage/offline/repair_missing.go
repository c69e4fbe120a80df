package offline

import (
	"slices"

	"kvstore/storage"
	"kvstore/storage/corrupt"
	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// missing returns the tables of a state that the directory lacks.
func (r *repair) missing(s *manifest.State) []manifest.Table {
	return slices.DeleteFunc(s.Edit().Added, func(t manifest.Table) bool {
		_, found := slices.BinarySearch(r.files.Tables, t.Number)
		return found
	})
}

// checkMissing returns damage if a table that the state does not know may have replaced a missing one. Such a table
// is newer, is of the same kind, and has records of the same time.
func (r *repair) checkMissing(s *manifest.State) error {
	missing := r.missing(s)
	for _, n := range r.files.Tables {
		if _, isKnown := s.Tables[n]; isKnown || len(missing) == 0 {
			continue
		}
		reader, _, err := openTable(r.directory, n)
		if corrupt.Is(err) {
			continue // unfinished
		} else if err != nil {
			return err
		}
		info := reader.Info()
		_ = reader.Close() // it was only read
		for _, t := range missing {
			isOfItsTime := info.MinSeq <= t.MaxSeq && t.MinSeq <= info.MaxSeq
			if n > t.Number && isOfItsTime && info.IsValues == (t.Level == manifest.ValueLevel) {
				return corrupt.New(r.name(storage.TableName(t.Number)), 0, "the table is missing")
			}
		}
	}
	return nil
}

// replaceMissing puts an empty file in the place of each missing table. The engine takes that for a damaged table.
func (r *repair) replaceMissing() error {
	for _, t := range r.missing(r.state) {
		name := storage.TableName(t.Number)
		r.report("%s is missing: an empty file takes its place", name)
		if err := vfs.WriteFile(r.fs, r.name(name), nil); err != nil {
			return err
		}
	}
	return nil
}
