package harness

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// DescribeMachine prints the properties of the machine that figures depend on. dir is where the
// data will be, and rivals names the other programs with their versions. An unknown property is
// shown as such.
func DescribeMachine(ctx context.Context, w io.Writer, dir, rivals string) {
	cpu, memory := contents("/proc/cpuinfo"), contents("/proc/meminfo")
	fmt.Fprintf(w, "%s, %d cores, %.1f GiB, Linux %s, data %s\n", orUnknown(Field(cpu, "model name")), runtime.NumCPU(),
		float64(kilobytes(memory, "MemTotal"))/(1<<20), firstWord(contents("/proc/sys/kernel/osrelease")), fileSystem(dir))
	revision, _ := exec.CommandContext(ctx, "git", "describe", "--always").Output() // a source archive has no history
	// The pages that an earlier run has written do not change the program.
	if changes, _ := exec.CommandContext(ctx, "git", "diff", "--name-only", "HEAD", "--", ":/", ":/!*.md", ":/!*.svg").Output(); len(changes) > 0 {
		revision = []byte(firstWord(revision) + "-dirty")
	}
	fmt.Fprintf(w, "%s, kvstore %s, %s; load average at the start %s\n", runtime.Version(), firstWord(revision), rivals,
		firstWord(contents("/proc/loadavg")))
	before := contents("/proc/stat")
	if Sleep(ctx, time.Second) != nil {
		return
	}
	if share := busyShare(before, contents("/proc/stat")); share > idleBelow {
		fmt.Fprintf(w, "WARNING: other programs use %.0f %% of the processors, so do not quote these figures\n", 100*share)
	}
}

// AwaitIdle returns once the machine has been idle for some seconds, and its load average has fallen. Figures for the
// pages need that.
func AwaitIdle(ctx context.Context, progress io.Writer) error {
	const calm, patience = 5 * time.Second, 15 * time.Minute
	for began := time.Now(); time.Since(began) < patience; {
		before := contents("/proc/stat")
		if err := Sleep(ctx, calm); err != nil {
			return err
		}
		share := busyShare(before, contents("/proc/stat"))
		load, _ := strconv.ParseFloat(firstWord(contents("/proc/loadavg")), 64) // 0 where it is unknown
		if isIdle(share, load, runtime.NumCPU()) {
			return nil
		}
		fmt.Fprintf(progress, "# waiting for an idle machine: %.0f %% of the processors are busy, the load average is %.2f\n", 100*share, load)
	}
	return fmt.Errorf("-publish needs an idle machine, and this one has been busy for %v", patience)
}

func isIdle(busy, load float64, processors int) bool {
	return busy <= idleBelow && load <= float64(processors)/2
}

// idleBelow is the share of the processors' time that an idle machine uses at most.
const idleBelow = 0.1

// WatchHost returns a function that tells which share of the processors' time the host of a virtual machine has
// withheld since this call. An idle machine does not show that its host is busy.
func WatchHost() (withheld func() float64) {
	before := contents("/proc/stat")
	return func() float64 { return shareOf(before, contents("/proc/stat"), stolenColumn) }
}

// The columns of the first line of /proc/stat. Those from guestColumn on are counted twice.
const (
	userColumn = iota + 1
	niceColumn
	systemColumn
	_ // idle
	_ // waiting for a disk
	interruptColumn
	softInterruptColumn
	stolenColumn
	guestColumn
)

// busyShare returns the share of their time that the processors have worked between two reads of /proc/stat.
func busyShare(before, after []byte) float64 {
	return shareOf(before, after, userColumn, niceColumn, systemColumn, interruptColumn, softInterruptColumn, stolenColumn)
}

// shareOf returns the share of the processors' time that some columns have got between two reads of /proc/stat.
func shareOf(before, after []byte, columns ...int) float64 {
	var all, part float64
	for sign, text := range map[float64][]byte{-1: before, 1: after} {
		line, _, _ := strings.Cut(string(text), "\n")
		for i, word := range strings.Fields(line) {
			ticks, _ := strconv.ParseFloat(word, 64) // 0 for the name
			if i < guestColumn {
				all += sign * ticks
			}
			if slices.Contains(columns, i) {
				part += sign * ticks
			}
		}
	}
	return part / max(all, 1)
}

// RedisVersion returns for example "Redis 7.0.15".
func RedisVersion(ctx context.Context) string {
	out, _ := exec.CommandContext(ctx, "redis-server", "--version").Output() // without Redis the version is unknown
	return "Redis " + parseRedisVersion(string(out))
}

// parseRedisVersion finds 7.0.15 in "Redis server v=7.0.15 sha=00000000:0 malloc=...".
func parseRedisVersion(line string) string {
	_, rest, _ := strings.Cut(line, "v=")
	return firstWord([]byte(rest))
}

// Field returns the value of the first line "name: value" in a file of /proc or a reply to INFO.
func Field(text []byte, name string) string {
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// kilobytes returns the number of a line like "VmRSS:    5012 kB", or 0 without such a line.
func kilobytes(text []byte, name string) int64 {
	number, found := strings.CutSuffix(Field(text, name), " kB")
	n, err := strconv.ParseInt(number, 10, 64)
	if !found || err != nil {
		return 0
	}
	return n
}

func contents(name string) []byte {
	text, _ := os.ReadFile(name) // an empty text has no fields and no words
	return text
}

func firstWord(text []byte) string {
	word, _, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	return orUnknown(word)
}

func orUnknown(text string) string {
	if text == "" {
		return "unknown"
	}
	return text
}

// fileSystem tells a disk from memory, because in memory a sync costs nothing.
func fileSystem(dir string) string {
	const tmpfs = 0x01021994 // TMPFS_MAGIC of statfs(2)
	var s syscall.Statfs_t
	switch err := syscall.Statfs(dir, &s); {
	case err != nil:
		return "on an unknown file system"
	case s.Type == tmpfs:
		return "in memory (tmpfs): choose a disk with -dir"
	}
	return "on disk"
}
