//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// diskGroups is the root of the control groups, of version 1, that count and limit the reads from a disk.
const diskGroups = "/sys/fs/cgroup/blkio"

func (b *bench) diskGroupOf(s *lab.Server) string {
	return filepath.Join(diskGroups, filepath.Base(b.groupOf(s)))
}

// limitReads lets each server read so many times a second from the disk, and at most cloudBytes. Its reads are
// counted from then on.
func (b *bench) limitReads(perSecond int, servers ...*lab.Server) error {
	var stat unix.Stat_t
	err := unix.Stat(b.dir, &stat)
	for _, s := range servers {
		dir := b.diskGroupOf(s)
		if err == nil {
			err = os.MkdirAll(dir, 0o755)
		}
		for name, limit := range map[string]int{"read_iops_device": perSecond, "read_bps_device": cloudBytes} {
			if err == nil {
				rule := fmt.Appendf(nil, "%d:%d %d", unix.Major(stat.Dev), unix.Minor(stat.Dev), limit)
				err = os.WriteFile(filepath.Join(dir, "blkio.throttle."+name), rule, 0o600)
			}
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, "cgroup.procs"), fmt.Append(nil, s.Pid()), 0o600)
		}
	}
	if err != nil {
		return fmt.Errorf("limit the reads: %w; that needs root, version 1 of control groups, and -dir on a whole disk", err)
	}
	return nil
}

// readsOf returns the number of reads from the disk of servers since limitReads.
func (b *bench) readsOf(servers ...*lab.Server) (sum float64) {
	for _, s := range servers {
		text, _ := os.ReadFile(filepath.Join(b.diskGroupOf(s), "blkio.throttle.io_serviced")) // limitReads has made it
		for line := range strings.Lines(string(text)) {
			if _, count, ok := strings.Cut(strings.TrimSpace(line), " Read "); ok {
				n, _ := strconv.ParseFloat(count, 64)
				sum += n
			}
		}
	}
	return sum
}

// limitBytes keeps the reads and writes of a server together within a rate, until ctx ends. These control groups
// cannot limit writes through the page cache. So the clients wait while the server is above the rate.
func (d *dataset) limitBytes(ctx context.Context, perSecond float64, s *lab.Server) {
	const every, saved = 10 * time.Millisecond, 0.1 // saved is the seconds of an unused rate that count later
	defer d.isHeld.Store(false)
	moved := func() float64 { return ioOf("read_bytes", s) + ioOf("write_bytes", s) }
	for allowed, last := moved(), time.Now(); harness.Sleep(ctx, every) == nil; {
		now, bytes := time.Now(), moved()
		allowed, last = min(allowed+perSecond*now.Sub(last).Seconds(), bytes+perSecond*saved), now
		d.isHeld.Store(bytes > allowed)
	}
}
