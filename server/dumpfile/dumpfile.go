// Package dumpfile keeps the file that SAVE and BGSAVE write, and knows what LASTSAVE and INFO tell of it.
//
// A save writes a temporary file that only its owner can read, flushes it, and renames it. So the file is always whole,
// and a save that fails leaves the last one. A file of another program in its place is kept under another name.
//
// All methods may be called concurrently.
package dumpfile

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"kvstore/server/rdb"
	"kvstore/storage/vfs"
)

// Mark is the auxiliary field with which each file begins, behind its version.
var Mark = rdb.AppendProperty(nil, "written-by", "kvstore")

var (
	// ErrBusy refuses a save beside another one. It has the text of Redis.
	//
	//lint:ignore ST1005 clients match the text
	ErrBusy = errors.New("Background save already in progress")
	// ErrNoRoom ends a save that would take more of the disk than it leaves free.
	ErrNoRoom = errors.New("the disk has too little free space for the dump")
)

// Options configure a File. All fields are required.
type Options struct {
	Path string
	// Free returns the free bytes of the disk of a directory.
	Free func(dir string) (int64, error)
	// Changes counts the changes of the node's keys.
	Changes func() uint64
	Logger  zerolog.Logger
}

// Status is what is known of the file.
type Status struct {
	Saved   time.Time     // when it was written; zero if there is none
	Changes uint64        // since its moment
	Saves   int           // of this process
	Took    time.Duration // by the last attempt
	Failure error         // of that attempt
	Began   time.Time     // of the save under way, or zero
}

// File is the dump of a node.
type File struct {
	o      Options
	open   context.Context
	close  context.CancelFunc
	saving sync.WaitGroup

	mu      sync.Mutex // guards the rest
	status  Status
	changes uint64 // Options.Changes at the moment of the file
}

// New returns the file at a path. It must be closed.
func New(o Options) *File {
	if absolute, err := filepath.Abs(o.Path); err == nil { // other programs have other working directories
		o.Path = absolute
	}
	f := &File{o: o, changes: o.Changes() - 1} // the file of an earlier process may lack any write
	f.open, f.close = context.WithCancel(context.Background())
	if info, err := os.Stat(o.Path); err == nil && isMarked(o.Path) {
		f.status.Saved = info.ModTime()
	}
	_ = os.Remove(f.temporary()) // of a process that was killed, if any
	return f
}

// Close ends the save under way, and waits for that.
func (f *File) Close() {
	f.close()
	f.saving.Wait()
}

// Path returns where the file lies.
func (f *File) Path() string { return f.o.Path }

func (f *File) temporary() string { return f.o.Path + ".tmp" }

// Status returns the present status.
func (f *File) Status() Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.status
	s.Changes = f.o.Changes() - f.changes
	return s
}

// Content writes a file. It begins with the version and Mark, and ends when its context does.
type Content func(ctx context.Context, w io.Writer) error

// Save begins a save. open fixes its moment, and the content that it returns is called exactly once. The channel gets
// the outcome.
func (f *File) Save(open func() (Content, error)) (<-chan error, error) {
	if err := f.begin(); err != nil {
		return nil, err
	}
	changes := f.o.Changes()
	out, err := f.create()
	if err != nil {
		return nil, f.end(changes, err)
	}
	content, err := open()
	if err != nil {
		return nil, f.end(changes, errors.Join(err, out.Close()))
	}
	outcome := make(chan error, 1)
	f.saving.Go(func() { outcome <- f.end(changes, f.write(out, content)) })
	return outcome, nil
}

func (f *File) begin() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.status.Began.IsZero() {
		return ErrBusy
	}
	f.status.Began = time.Now()
	return nil
}

// end takes the outcome of a save, and returns it.
func (f *File) end(changes uint64, err error) error {
	_ = os.Remove(f.temporary()) // after a success there is none
	f.mu.Lock()
	defer f.mu.Unlock()
	s := &f.status
	s.Took, s.Failure, s.Began = time.Since(s.Began), err, time.Time{}
	if err != nil {
		f.o.Logger.Error().Err(err).Str("file", f.o.Path).Msg("the dump was not saved")
		return err
	}
	s.Saved, s.Saves, f.changes = time.Now(), s.Saves+1, changes
	f.o.Logger.Info().Str("file", f.o.Path).Dur("took", s.Took).Msg("the dump is saved")
	return nil
}

// create returns the temporary file, unless a file as large as the last one would lack room.
func (f *File) create() (*os.File, error) {
	if last, err := os.Stat(f.o.Path); err == nil && !f.hasRoom(last.Size(), last.Size()) {
		return nil, ErrNoRoom
	}
	return os.OpenFile(f.temporary(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// hasRoom reports whether a file of a size leaves as much free once its last bytes are written. The engine needs that.
func (f *File) hasRoom(size, unwritten int64) bool {
	free, err := f.o.Free(filepath.Dir(f.o.Path))
	return err != nil || size <= free-unwritten
}

func (f *File) write(out *os.File, content Content) error {
	err := content(f.open, &output{f: f, to: out})
	if err == nil {
		err = out.Sync()
	}
	if err := errors.Join(err, out.Close()); err != nil {
		return err
	}
	if err := f.keepForeign(); err != nil {
		return err
	}
	if err := os.Rename(f.temporary(), f.o.Path); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(f.o.Path))
}

// keepForeign renames a file that kvstore has not written. It may be the only copy of the data of a Redis.
func (f *File) keepForeign() error {
	if _, err := os.Lstat(f.o.Path); err != nil || isMarked(f.o.Path) {
		return nil
	}
	kept := f.o.Path + ".before-kvstore-" + time.Now().UTC().Format("20060102T150405.000Z")
	f.o.Logger.Info().Str("file", kept).Msg("the dump of another program gets a new name")
	return os.Rename(f.o.Path, kept)
}

func isMarked(path string) bool {
	in, err := os.Open(path)
	if err != nil {
		return false
	}
	defer in.Close()
	head := make([]byte, len(rdb.Redis.BeginFile())+len(Mark))
	_, err = io.ReadFull(in, head)
	return err == nil && bytes.HasSuffix(head, Mark)
}

// output writes while the disk has room.
type output struct {
	f    *File
	to   io.Writer
	size int64
}

func (o *output) Write(part []byte) (int, error) {
	if o.size += int64(len(part)); !o.f.hasRoom(o.size, int64(len(part))) {
		return 0, ErrNoRoom
	}
	return o.to.Write(part)
}
