//go:build linux

package harness

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kvstore/tests/lab"
)

// CPU is the processor time that processes have used since they started, by process id.
type CPU map[int]time.Duration

// CPUTime reads the processor time of servers. It includes their child processes that have ended: Redis rewrites its
// log in one.
func CPUTime(servers []*lab.Server) (CPU, error) {
	t := CPU{}
	for _, s := range servers {
		var used unix.Timespec
		clock := int32(^s.Pid()<<3 | 2) // as clock_getcpuclockid(3) makes it; /proc counts only hundredths
		if err := unix.ClockGettime(clock, &used); err != nil {
			return nil, fmt.Errorf("read the processor time of %s: %w; see %s", s.Name, err, s.Log())
		}
		t[s.Pid()] = time.Duration(used.Nano()) + childrenTime(string(contents(fmt.Sprintf("/proc/%d/stat", s.Pid()))))
	}
	return t, nil
}

// childrenTime returns cutime and cstime of a line of proc_pid_stat(5).
func childrenTime(stat string) (sum time.Duration) {
	const cutime, tick = 13, 10 * time.Millisecond // the index behind the name
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	for i := cutime; i < min(cutime+2, len(fields)); i++ {
		ticks, _ := strconv.Atoi(fields[i]) // the kernel writes numbers
		sum += time.Duration(ticks) * tick
	}
	return sum
}

// Since returns the time that the processes of t have used since before. The time of a process that
// has ended in between is unknown and does not count.
func (t CPU) Since(before CPU) (used time.Duration) {
	for pid, now := range t {
		used += now - before[pid]
	}
	return used
}

// Written returns the bytes that servers have sent to the disk since they started, with those of children
// that have ended.
func Written(servers []*lab.Server) (sum int64, err error) {
	for _, s := range servers {
		n, err := strconv.ParseInt(Field(contents(fmt.Sprintf("/proc/%d/io", s.Pid())), "write_bytes"), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("read the bytes that %s has written: %w", s.Name, err)
		}
		sum += n
	}
	return sum, nil
}

// HasChild reports whether a server runs a child process.
func HasChild(s *lab.Server) bool {
	children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", s.Pid()))
	return err == nil && len(bytes.TrimSpace(children)) > 0
}

// Memory returns the bytes of resident memory of a server, now (VmRSS) and at its peak (VmHWM).
func Memory(s *lab.Server) (now, peak int64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Pid()))
	if err == nil {
		now, peak = kilobytes(text, "VmRSS")<<10, kilobytes(text, "VmHWM")<<10
	}
	if err == nil && (now == 0 || peak == 0) {
		err = errors.New("no VmRSS and VmHWM")
	}
	if err != nil {
		return 0, 0, fmt.Errorf("read the memory of %s: %w", s.Name, err)
	}
	return now, peak, nil
}
