package job

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/backup"
	"kvstore/cluster/replica/datadir"
)

// saveSumsEvery bounds the reading that a kill wastes.
const saveSumsEvery = 10 * time.Second

// tableSums remembers the checksums of the engine's tables, so that a backup to a repository reads only new
// ones.
type tableSums struct {
	dir         datadir.Dir
	incarnation uint64
	log         zerolog.Logger
	mu          sync.Mutex // held while the file is changed
}

// knownTable is a table with its sum. Release 0.4.0 has noted sums without a check of the blocks.
type knownTable struct {
	backup.File
	IsChecked bool `json:"checked"`
}

func (s *tableSums) load() (files []backup.File) {
	var known []knownTable
	_ = json.Unmarshal(s.dir.Sums(s.incarnation), &known) // without the file, all tables are read
	for _, t := range known {
		if t.IsChecked {
			files = append(files, t.File)
		}
	}
	return files
}

// save stores those of the files that are tables with a sum.
func (s *tableSums) save(files []backup.File) {
	var known []knownTable
	for _, f := range files {
		if f.Sum != "" && f.IsTable() {
			known = append(known, knownTable{f, true})
		}
	}
	b, _ := json.Marshal(known) // cannot fail for this type
	if err := s.dir.SaveSums(s.incarnation, b); err != nil {
		s.log.Warn().Err(err).Msg("cannot store the sums of tables: the next backup reads them again")
	}
}

// fill sets the sums of the files in dir. It calls planned with the bytes that it has to read, read after each
// read, and check after each file.
func (s *tableSums) fill(ctx context.Context, dir string, files []backup.File, planned func(int64), read func(context.Context, int) error,
	check func(backup.File) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	known, bytes := make(map[backup.File]string), int64(0)
	for _, f := range s.load() {
		known[backup.File{Name: f.Name, Size: f.Size}] = f.Sum
	}
	for i, f := range files {
		if files[i].Sum = known[f]; files[i].Sum == "" {
			bytes += f.Size
		}
	}
	planned(bytes)
	defer func() { s.save(files) }()
	for i, saved := 0, time.Now(); i < len(files); i++ {
		if files[i].Sum != "" {
			continue
		}
		f := files[i]
		if err := f.Compute(s.dir.FS, dir, func(n int) error { return read(ctx, n) }); err != nil {
			return err
		}
		if err := check(f); err != nil {
			return err
		}
		if files[i] = f; time.Since(saved) >= saveSumsEvery {
			s.save(files)
			saved = time.Now()
		}
	}
	return nil
}

// forget drops the sum of a table that no longer has it. Otherwise every later backup would fail.
func (s *tableSums) forget(f backup.File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.save(slices.DeleteFunc(s.load(), func(known backup.File) bool { return known.Name == f.Name }))
}
