package migrate

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvstore/storage/vfs"
)

// segmentSize is the size at which the stream goes on in a new file, so that applied ones can be deleted.
const segmentSize = 64 << 20

// position is what a follower knows after a restart.
type position struct {
	ID      string // of the source's history; "" until a snapshot is whole
	Loaded  bool   // the target has the snapshot
	Applied int64  // the offset in the stream up to which the target has the commands
	DB      int    // that the stream has selected there
}

// spool is the directory of a follower: its position, the snapshot, and the stream in files that are
// named by their first offset. One goroutine may write while another reads. Its errors are fatal.
type spool struct {
	dir   string
	grown chan struct{} // receives a token when the stream grows

	mu       sync.Mutex
	position position
	starts   []int64 // of the segments
	tail     *os.File
	end      int64
}

func onDisk(err error) error {
	if err == nil {
		return nil
	}
	return fatal{fmt.Errorf("the directory of the move: %w", err)}
}

// openSpool opens a directory. It begins anew unless the directory has all that a follower needs.
func openSpool(dir string) (*spool, error) {
	s := &spool{dir: dir, grown: make(chan struct{}, 1)}
	entries, _ := os.ReadDir(dir) // reset reports errors
	for _, e := range entries {
		if start, err := strconv.ParseInt(strings.TrimPrefix(e.Name(), "stream."), 10, 64); err == nil {
			s.starts = append(s.starts, start)
		}
	}
	slices.Sort(s.starts)
	if readJSON(s.path("position"), &s.position) == nil && s.position.ID != "" && len(s.starts) > 0 {
		last := s.starts[len(s.starts)-1]
		if info, err := os.Stat(s.segment(last)); err == nil && s.starts[0] <= s.position.Applied && s.position.Applied <= last+info.Size() {
			s.end = last + info.Size()
			s.tail, err = os.OpenFile(s.segment(last), os.O_WRONLY|os.O_APPEND, 0)
			return s, onDisk(err)
		}
	}
	return s, s.reset(0)
}

func (s *spool) path(name string) string    { return filepath.Join(s.dir, name) }
func (s *spool) segment(start int64) string { return s.path("stream." + strconv.FormatInt(start, 10)) }

func (s *spool) close() { s.tail.Close() }

// reset deletes everything, for a stream that begins at an offset.
func (s *spool) reset(offset int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.position, s.starts, s.end = position{Applied: offset}, nil, offset
	if err := os.Remove(s.path("position")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return onDisk(err)
	}
	return onDisk(cmp.Or(os.RemoveAll(s.dir), os.Mkdir(s.dir, 0o700), s.beginSegment()))
}

// beginSegment begins a file at the end of the stream. The caller holds mu.
func (s *spool) beginSegment() (err error) {
	s.tail.Close()
	s.starts = append(s.starts, s.end)
	if s.tail, err = os.OpenFile(s.segment(s.end), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(s.dir)
}

// Write appends to the stream.
func (s *spool) Write(b []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err = s.tail.Write(b)
	if s.end += int64(n); err == nil && s.end-s.starts[len(s.starts)-1] > segmentSize {
		err = cmp.Or(s.tail.Sync(), s.beginSegment())
	}
	select {
	case s.grown <- struct{}{}:
	default:
	}
	return n, onDisk(err)
}

// sync returns an offset up to which the stream is on the disk.
func (s *spool) sync() (int64, error) {
	s.mu.Lock()
	tail, end := s.tail, s.end
	s.mu.Unlock()
	if err := tail.Sync(); !errors.Is(err, os.ErrClosed) { // Write syncs a segment before it closes it
		return end, onDisk(err)
	}
	return end, nil
}

// state returns the position and the end of the stream.
func (s *spool) state() (position, int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.position, s.end
}

// save changes the position, and deletes the segments before it.
func (s *spool) save(change func(*position)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.position
	if change(&p); p == s.position {
		return nil
	}
	// A lost checkpoint only repeats commands, so the applier need not wait for the disk each time.
	deletes := len(s.starts) > 1 && s.starts[1] <= p.Applied
	err := writeJSON(s.path("position"), p, deletes || p.ID != s.position.ID || p.Loaded != s.position.Loaded)
	for s.position = p; err == nil && len(s.starts) > 1 && s.starts[1] <= p.Applied; s.starts = s.starts[1:] {
		err = os.Remove(s.segment(s.starts[0]))
	}
	return onDisk(err)
}

// spoolReader reads the stream from an offset on. It returns io.EOF at the present end.
type spoolReader struct {
	spool     *spool
	at, start int64 // start is that of the file
	file      *os.File
}

func (r *spoolReader) Read(b []byte) (n int, err error) {
	s := r.spool
	s.mu.Lock()
	after, _ := slices.BinarySearch(s.starts, r.at+1)
	start, end := s.starts[after-1], s.end
	s.mu.Unlock()
	if r.at == end {
		return 0, io.EOF
	}
	if r.file == nil || start != r.start {
		r.file.Close()
		if r.file, err = os.Open(s.segment(start)); err != nil {
			return 0, onDisk(err)
		}
		r.start = start
	}
	n, err = r.file.ReadAt(b[:min(int64(len(b)), end-r.at)], r.at-start)
	if r.at += int64(n); n > 0 {
		return n, nil
	}
	return 0, onDisk(fmt.Errorf("%s: %v", r.file.Name(), err)) // not wrapped: io.EOF means a hole here
}

func readJSON(path string, v any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// writeJSON replaces a file in one step.
func writeJSON(path string, v any, durable bool) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if durable {
		return vfs.WriteFile(vfs.OS{}, path, b)
	}
	if err := os.WriteFile(path+".tmp", b, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}
