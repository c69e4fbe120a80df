package wal

import (
	"bytes"
	"errors"
	"slices"
	"syscall"
	"testing"

	"kvstore/storage/vfs"
)

// watchedFile notes the pages that were written, and the syncs that were the first for a page.
type watchedFile struct {
	vfs.File
	written    map[int64]bool
	hasNewPage bool
	slowSyncs  int
	zeros      int
	zerosErr   error // the result of each write of zeros
}

func (f *watchedFile) WriteAt(p []byte, offset int64) (int, error) {
	if bytes.Count(p, []byte{0}) == len(p) {
		if f.zerosErr != nil {
			return 0, f.zerosErr
		}
		f.zeros += len(p)
	}
	for n := offset / page; n*page < offset+int64(len(p)); n++ {
		f.hasNewPage = f.hasNewPage || !f.written[n]
		f.written[n] = true
	}
	return f.File.WriteAt(p, offset)
}

func (f *watchedFile) Sync() error {
	if f.hasNewPage {
		f.slowSyncs++
	}
	f.hasNewPage = false
	return f.File.Sync()
}

// watchedLog is a log that is written as under the policy always.
type watchedLog struct {
	*Writer
	disk     vfs.FS
	watched  *watchedFile
	payloads [][]byte
}

func newWatchedLog(t *testing.T) *watchedLog {
	disk := vfs.NewMem()
	w, err := Create(disk, "log", 7, 16*extendStep)
	if err != nil {
		t.Fatal(err)
	}
	f := &watchedFile{File: w.file, written: map[int64]bool{}}
	w.file = f
	return &watchedLog{Writer: w, disk: disk, watched: f}
}

func (l *watchedLog) commit(record []byte) error {
	if err := l.Extend(len(record)); err != nil {
		return err
	}
	return errors.Join(l.Write(record, FormatOps, uint64(len(l.payloads)), 0), l.Sync())
}

func (l *watchedLog) nextPayload(size int) []byte {
	l.payloads = append(l.payloads, bytes.Repeat([]byte{byte(1 + len(l.payloads)%255)}, size))
	return l.payloads[len(l.payloads)-1]
}

func (l *watchedLog) add(t *testing.T, records, size int) {
	t.Helper()
	for range records {
		if err := l.commit(append(Begin(nil), l.nextPayload(size)...)); err != nil {
			t.Fatal(err)
		}
	}
}

func (l *watchedLog) expectAllRecords(t *testing.T) {
	t.Helper()
	data, err := vfs.ReadFile(l.disk, "log")
	if err != nil {
		t.Fatal(err)
	}
	got, tail, err := read(t, data)
	if !slices.EqualFunc(got, l.payloads, bytes.Equal) || tail != nil || err != nil {
		t.Errorf("%d records of %d, %+v, %v", len(got), len(l.payloads), tail, err)
	}
}

func TestOneSyncOfAStepWritesNewPages(t *testing.T) {
	const steps, size = 3, 5000
	l := newWatchedLog(t)
	l.add(t, steps*extendStep/size, size-RecordHeaderSize)
	if l.watched.slowSyncs > zerosFromSyncs+steps {
		t.Errorf("%d of %d syncs wrote new pages", l.watched.slowSyncs, len(l.payloads))
	}
	l.expectAllRecords(t)
}

func TestZerosFollowTheFrequencyOfSyncs(t *testing.T) {
	l := newWatchedLog(t)
	l.add(t, 12, extendStep/2)
	if l.watched.zeros > 0 {
		t.Errorf("long records got %d zeros", l.watched.zeros)
	}
	l.watched.slowSyncs = 0
	if l.add(t, 100, page); l.watched.slowSyncs > zerosFromSyncs+2 { // they may reach a second step
		t.Errorf("after long records, %d of 100 syncs wrote new pages", l.watched.slowSyncs)
	}
	l.expectAllRecords(t)
}

func TestZerosSpareAStagedRecord(t *testing.T) {
	for _, size := range []int{LeastStaged + 1, extendStep / 2, 2 * extendStep} {
		l := newWatchedLog(t)
		l.syncs.Store(zerosFromSyncs) // by stages that were given up
		record, err := l.Stage(l.nextPayload(size))
		if err := errors.Join(err, l.commit(record)); err != nil {
			t.Fatal(err)
		}
		l.add(t, 30, extendStep/20)
		l.expectAllRecords(t)
	}
}

func TestRecordsNeedNoRoomForZeros(t *testing.T) {
	l := newWatchedLog(t)
	l.watched.zerosErr = syscall.ENOSPC
	l.add(t, 30, extendStep/20)
	l.expectAllRecords(t)
}

func TestExtendReportsAFailingDisk(t *testing.T) {
	l := newWatchedLog(t)
	l.add(t, zerosFromSyncs, 100)
	l.watched.zerosErr = syscall.EIO
	if err := l.Extend(100); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the error of the disk", err)
	}
}
