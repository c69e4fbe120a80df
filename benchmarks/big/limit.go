//go:build linux

package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// ownGroup returns the directory of this process's control group for memory.
func ownGroup() (dir string) {
	text, _ := os.ReadFile("/proc/self/cgroup") // limit reports a missing group
	for line := range strings.Lines(string(text)) {
		if _, group, ok := strings.Cut(strings.TrimSpace(line), ":memory:"); ok {
			return "/sys/fs/cgroup/memory" + group
		}
		if group, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			dir = "/sys/fs/cgroup" + group
		}
	}
	return dir
}

func (b *bench) groupOf(s *lab.Server) string {
	return filepath.Join(b.group, filepath.Base(b.dir)+"-"+s.Name)
}

// limit moves a server that has just started into a control group of its own, which bounds its memory and its
// part of the page cache. Its later starts are in that group too.
func (b *bench) limit(s *lab.Server) error {
	dir := b.groupOf(s)
	set := func(name string, n int64) error {
		return os.WriteFile(filepath.Join(dir, name), fmt.Append(nil, n), 0o600)
	}
	err := os.Mkdir(dir, 0o755)
	if err == nil {
		_, err = os.Stat(filepath.Join(dir, "memory.stat"))
	}
	if err == nil && set("memory.max", b.memory) != nil {
		err = set("memory.limit_in_bytes", b.memory) // version 1
	}
	if err == nil {
		err = set("cgroup.procs", int64(s.Pid()))
	}
	if err != nil {
		return fmt.Errorf("limit the memory of %s: %w; run as root, and with version 2 of control groups pass -cgroup /sys/fs/cgroup", s.Name, err)
	}
	s.Command = append([]string{"sh", "-c", `echo $$ > "$0"/cgroup.procs && exec "$@"`, dir}, s.Command...)
	return nil
}

// remove kills servers, and removes their groups and their data. Their logs stay.
func (b *bench) remove(servers ...*lab.Server) {
	for _, s := range servers {
		s.Kill()
		_, _, _ = os.Remove(b.groupOf(s)), os.Remove(b.diskGroupOf(s)), os.RemoveAll(s.Dir) // none may exist
	}
}

// ioOf returns the sum of a counter of /proc/PID/io.
func ioOf(field string, servers ...*lab.Server) (sum float64) {
	for _, s := range servers {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", s.Pid())) // the clients notice a server that has ended
		n, _ := strconv.ParseFloat(harness.Field(text, field), 64)
		sum += n
	}
	return sum
}

// cpuOf returns the processor time of servers, in microseconds.
func cpuOf(servers ...*lab.Server) float64 {
	used, _ := harness.CPUTime(servers) // the clients notice a server that has ended
	return float64(used.Since(nil).Microseconds())
}

// sizeOf returns the bytes of all files below a directory.
func sizeOf(dir string) (sum int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() { // files come and go
			sum += info.Size()
		}
		return nil
	})
	return sum
}

// rest waits until servers have finished their compactions, and returns the bytes that they have written.
func rest(ctx context.Context, servers ...*lab.Server) float64 {
	for {
		before := ioOf("write_bytes", servers...)
		if harness.Sleep(ctx, 2*time.Second) != nil || ioOf("write_bytes", servers...)-before < megabyte {
			return before
		}
	}
}
