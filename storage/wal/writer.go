package wal

import (
	"errors"
	"fmt"

	"kvstore/storage/vfs"
)

// Writer appends records to one log. Write must not be called concurrently with itself. Sync may
// run concurrently with Write.
type Writer struct {
	name   string
	number uint64
	tag    uint32
	file   vfs.File
	// offset is where the next record begins: after the last record that was written completely.
	offset int64
	// reserved is the offset up to which Create reserved disk space. end is the file's size after
	// Extend has moved it past the records.
	reserved, end int64
	// staged is the end of the next record; see Stage.
	staged staged
}

// Create creates a log, reserves preallocate bytes for it and syncs it, so that the first Write has
// no setup cost. The caller syncs the directory. After an error, an incomplete file may remain
// under name.
func Create(fsys vfs.FS, name string, number uint64, preallocate int64) (*Writer, error) {
	f, err := fsys.Create(name)
	if err != nil {
		return nil, err
	}
	_, err = f.Write(appendHeader(nil, number))
	if err == nil && preallocate > 0 {
		err = f.Preallocate(preallocate)
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("create log %s: %w", name, err)
	}
	return &Writer{name: name, number: number, tag: tagOf(number), file: f, offset: HeaderSize, reserved: preallocate}, nil
}

// Write fills in the header of record, which Begin started, and writes the record with one call.
// After an error the caller may write the record again; it goes to the same offset and overwrites
// the partial write.
func (w *Writer) Write(record []byte, format uint8, first, durable uint64) error {
	if len(record) > RecordHeaderSize+MaxPayload {
		panic("wal: record over the limit")
	}
	seal(record, w.staged, w.tag, format, first, durable)
	if _, err := w.file.WriteAt(record, w.offset); err != nil {
		return fmt.Errorf("write log %s: %w", w.name, err)
	}
	w.offset += int64(len(record) + w.staged.length)
	w.staged = staged{}
	return nil
}

// extendStep is the number of bytes by which Extend moves the end of the file ahead, enough for
// thousands of small records.
const extendStep = 512 << 10

// Extend moves the end of the file past the next size bytes of records, within the space that
// Create reserved. The next Sync then has no new file size to write, which saves a third of its
// time. Extend must not run concurrently with Write.
func (w *Writer) Extend(size int) error {
	if w.offset+int64(size) <= w.end || w.offset+int64(size) > w.reserved {
		return nil
	}
	end := min(w.offset+int64(size)+extendStep, w.reserved)
	if err := w.file.Truncate(end); err != nil {
		return fmt.Errorf("extend log %s: %w", w.name, err)
	}
	w.end = end
	return nil
}

// Sync makes all records written so far durable.
func (w *Writer) Sync() error {
	if err := w.file.Sync(); err != nil {
		return fmt.Errorf("sync log %s: %w", w.name, err)
	}
	return nil
}

// Number returns the log's number.
func (w *Writer) Number() uint64 { return w.number }

// Size returns the number of bytes written, header included.
func (w *Writer) Size() int64 { return w.offset }

// Close truncates the file after the last record and closes it without a sync.
func (w *Writer) Close() error {
	err := error(nil)
	if w.end > w.offset {
		err = w.file.Truncate(w.offset)
	}
	return errors.Join(err, w.file.Close())
}
