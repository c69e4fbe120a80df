package flushed

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/backup"
	"kvstore/storage/vfs"
)

// scene runs the background work of a keeper at once.
type scene struct {
	*Keeper
	t       *testing.T
	now     time.Time
	isShort bool
	failure error
}

func newScene(t *testing.T) *scene {
	s, disk := &scene{t: t, now: time.Date(2030, 1, 31, 14, 3, 0, 0, time.UTC)}, vfs.NewMem()
	write := func(dir string) (*backup.Manifest, error) {
		return new(backup.Manifest), errors.Join(disk.MkdirAll(dir), vfs.WriteFile(disk, dir+"/000001.sst", nil), s.failure)
	}
	s.open(Options{
		FS: disk, Dir: "/", For: 24 * time.Hour, Cut: func() (func(string) (*backup.Manifest, error), error) { return write, nil },
		IsShort: func() bool { return s.isShort }, Now: func() time.Time { return s.now }, Go: func(fn func()) bool { fn(); return true },
	})
	return s
}

func (s *scene) open(o Options) {
	var err error
	if s.Keeper, err = Open(o); err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) flush(apart time.Duration, keys ...int64) {
	for _, n := range keys {
		s.now = s.now.Add(apart)
		s.Before(s.now, func() int64 { return n })
		s.Tick()
	}
}

// expect compares the keys of the checkpoints, and their number on the disk.
func (s *scene) expect(want string) {
	s.t.Helper()
	keys := []int64{}
	for _, c := range s.List() {
		keys = append(keys, c.Keys)
	}
	if names, _ := s.o.FS.List("/"); fmt.Sprint(keys) != want || len(names) != len(keys) {
		s.t.Errorf("%v in %q, want %s", keys, names, want)
	}
}

func TestSmallFlushesDoNotDisplaceALargeOne(t *testing.T) {
	s := newScene(t)
	s.flush(time.Second, 10, 0, 20, 1000, 1000)
	s.expect("[10 1000]")
	s.flush(time.Hour, 5, 6, 7, 1, 2)
	s.expect("[10 1000 7 2]")
}

func TestCheckpointsEnd(t *testing.T) {
	s := newScene(t)
	s.flush(time.Hour, 9, 3, 5, 7)
	s.now = s.now.Add(21 * time.Hour)
	s.open(s.o)
	s.expect("[9 3 5 7]")
	s.Tick()
	s.Tick()
	s.expect("[3 5 7]")
	s.isShort = true
	s.flush(time.Minute, 100)
	s.expect("[5 7]")
	s.isShort = false
	if n, err := s.Drop(); n != 2 || err != nil {
		t.Errorf("dropped %d, %v", n, err)
	}
	s.expect("[]")
	s.flush(time.Hour, 1)
	s.SetTime(0)
	s.flush(time.Hour, 100)
	s.expect("[]")
}

func TestNothingIncompleteStays(t *testing.T) {
	s := newScene(t)
	s.flush(time.Hour, 1, 2)
	s.failure = errors.New("no links")
	s.flush(time.Hour, 3)
	s.expect("[1 2]")
	if err := s.o.FS.Remove(s.List()[0].Dir + "/" + backup.Name); err != nil {
		t.Fatal(err)
	}
	s.open(s.o)
	s.expect("[2]")
}
